/**
 * A program that applies seeded random writes of services with HTTP routes and ports (addresses) to a simulated cluster. After
 * each write it prints the outcome, every service's addresses, and `served`: the state of those that are passing between
 * services. related.test.ts compares this output with and without an optimisation of the conflict check.
 */
import { messageOf } from '../../../../../lib/base/errors.js'
import { seededRandom } from '../../../../../lib/base/random.js'
import { stackLabel } from '../../../../../lib/model/stacks/stack-label.js'
import { type Route, routeKey } from '../../../../../lib/model/traffic/http-route.js'
import type { Op } from '../../../../../lib/protocol/store/command.js'
import { ownedAddresses } from '../../../../../lib/protocol/store/resources/service/served-addresses.js'
import { TenantCluster } from '../../../../unit/protocol/store/tenant-cluster.js'

const tenantHosts = ['a.shop.test', 'b.shop.test', '*.shop.test']
const otherHosts = ['a.site.test', 'A.Site.test', 'b.site.test', '*.site.test', 'x.a.site.test', 'site.test', '*']

function randomOp({ tables }: TenantCluster, random: () => number): Op {
  const pick = <T>(...items: readonly T[]): T => items[Math.floor(random() * items.length)] as T
  const name = pick('a', 'b', 'c', 'd', 'tenant-a', 'tenant-b')
  const [id, isTenant] = [name.padEnd(12, '0'), name.startsWith('tenant')]
  const was = tables.service(id)
  // `routes.switch` gives a service the addresses that it waits for. `routes.release` makes it stop serving those that it has
  // dropped.
  if (was !== undefined && random() < 0.2) return { op: pick('routes.switch', 'routes.release', 'service.remove'), id }
  // Marks the current version as known to work.
  if (was !== undefined && random() < 0.25) return { op: 'service.proved', id, specVersion: was.specVersion }
  const routes = Array.from({ length: pick(0, 1, 1, 2, 3) }, (): Route => {
    const host = pick(...(isTenant ? tenantHosts : otherHosts))
    const tls = !host.includes('*') && random() < 0.3 ? ({ tls: 'acme' } as const) : {}
    return { ...(host !== '*' && { host }), path: pick('/', '/api', '/api/v1'), port: 80, ...tls }
  })
  const published = pick(0, isTenant ? 8000 : 9000)
  const ports =
    random() < 0.3
      ? [{ target: 81, published, mode: isTenant || published === 0 ? 'ingress' : pick('ingress', 'host') } as const]
      : []
  const spec = { name, labels: { [stackLabel]: pick('one', 'one', 'two') }, task: { image: pick('v1', 'v2') }, routes, ports }
  // A handover lets addresses pass between services. `keeps` lists those that this service goes on serving even if its new spec
  // drops them.
  const handover =
    random() < 0.5 ? { handover: { keeps: pick([], tables.spec(id, was?.specVersion ?? 0)?.routes ?? []).map(routeKey) } } : {}
  if (was !== undefined) return { op: 'service.update', id, spec, ...handover }
  return { op: 'service.create', id, spec, ...handover, ...(isTenant && { namespace: 'shop' }) }
}

for (let seed = 1; seed <= 30; seed++) {
  const random = seededRandom(seed)
  // One namespace with its own hosts and ports, in a cluster at feature level 6 to 9.
  const cluster = new TenantCluster({ shop: { hosts: ['*.shop.test'], ports: ['8000-8002'] } }, 6 + (seed % 4))
  const { tables } = cluster
  for (let step = 0; step < 60; step++) {
    let outcome = 'ok'
    try {
      cluster.apply(randomOp(cluster, random))
    } catch (error) {
      outcome = messageOf(error)
    }
    const services = [...tables.services()].map((each) => [
      each.id,
      each.served,
      ownedAddresses(tables, each).map(({ key }) => key),
    ])
    console.log(JSON.stringify({ seed, step, outcome, services }))
  }
}
