/**
 * Tests two optimisations of the check for conflicting addresses (routes and ports) when a service is written. Each service's
 * addresses are cached, and only related ones are compared: all ports, and the routes that match one of the service's hosts.
 *
 * `writer.js` prints the outcomes of seeded random writes. `mutantArguments` gives Node flags that patch `relatedAddresses` to
 * return the addresses of all other services, which serves as the reference.
 */
import { execFileSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import { cachedPerService } from '../../../../../lib/protocol/store/resources/service/service-cache.js'
import { mutantArguments } from '../../../../support/mutant.js'
import { TenantCluster } from '../../../../unit/protocol/store/tenant-cluster.js'

function runWriter(flags: readonly string[]): readonly string[] {
  const program = fileURLToPath(new URL('writer.js', import.meta.url))
  return execFileSync(process.execPath, [...flags, program], { encoding: 'utf8', maxBuffer: 1e8 }).split('\n')
}

t.test('comparing only related addresses gives the same results as comparing all', async (t) => {
  const file = 'protocol/store/resources/service/served-addresses'
  const all = runWriter(mutantArguments({ file, returns: ['relatedAddresses', 'addressesOfOtherServices(view, id)'] }))
  const related = runWriter([])
  const first = all.findIndex((line, at) => line !== related[at])
  t.equal(related[first], all[first])
  // A service waits for an address that another still serves. An address is held if its service has dropped it but still serves
  // it, and yielded if a successor has taken it. An interim certificate is used until ACME has issued the new one.
  const situations = {
    'a taken route': /route \S+ is taken/,
    'a taken port': /port \S+ is taken/,
    'a wait for a wildcard': /"address":"[ab]\.[^"]*","from":"\*\./,
    'a wait for another namespace': /shop\.test[^"]*","from":"\*\//,
    'a held address': /"held"/,
    'a yielded address': /"yielded"/,
    'an interim certificate': /"certificates"/,
  }
  for (const [name, pattern] of Object.entries(situations))
    t.ok(
      all.some((line) => pattern.test(line)),
      `the seeds cover ${name}`,
    )
})

t.test('a cached value is renewed when only the spec is replaced', async (t) => {
  const cluster = new TenantCluster({})
  const id = cluster.write('default/web')
  const service = cluster.tables.service(id)!
  let calls = 0
  const cached = cachedPerService(() => ++calls)
  const views = [cluster.tables, cluster.tables, { spec: () => ({ ...cluster.resolved(id) }) }]
  t.same(
    views.map((view) => cached(view, service)),
    [1, 1, 2],
  )
})
