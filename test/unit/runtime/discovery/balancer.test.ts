/**
 * Tests how a node's load balancer picks a task from the catalog of reachable tasks. By default it takes the less busy of two
 * random tasks. `count` adjusts a task's open connections, `avoid(id, ms)` penalises it until that time, and `near` names the
 * preferred node.
 */
import t from 'tap'
import { seededRandom } from '../../../../lib/base/random.js'
import { emptyCatalog } from '../../../../lib/model/traffic/catalog.js'
import { Balancer, type BalancerRequest, Catalog, findPort } from '../../../../lib/runtime/discovery/index.js'

/**
 * Each letter of `ids` is one task, on a node of the same name. `picks` returns successive choices, and `used` the distinct tasks
 * among 100 of them.
 */
function balancerOver(ids: string) {
  const catalog = new Catalog()
  catalog.apply({ ...emptyCatalog, tasks: [...ids].map((id) => ({ id, service: 'web', node: id, address: '', state: 'ready' })) })
  const balancer = new Balancer(catalog, seededRandom(1))
  const picks = (count: number, choice: Partial<BalancerRequest> = {}, nowMs = 0): string =>
    Array.from(
      { length: count },
      (_, at) => balancer.pick({ service: 'web', source: `10.0.0.${at}`, ...choice }, nowMs)?.id,
    ).join('')
  return { balancer, picks, used: (nowMs = 0) => [...new Set(picks(100, {}, nowMs))].sort().join('') }
}

t.test('by default the busiest task is never picked', async (t) => {
  const { balancer, used } = balancerOver('abc')
  balancer.count('b', 1)
  t.equal(used(), 'ac')
  balancer.count('b', -1)
  t.equal(used(), 'abc')
})

t.test('round robin takes each task in turn', async (t) => {
  t.equal(balancerOver('abc').picks(7, { balance: 'round-robin' }), 'abcabca')
})

t.test('by source, all nodes agree, and losing a task moves only its own clients', async (t) => {
  const picks = (ids: string): string => balancerOver(ids).picks(240, { balance: 'source' })
  t.equal(picks('abc'), picks('cab'))
  t.match(picks('ab'), new RegExp(`^${picks('abc').replaceAll('c', '[ab]')}$`))
  for (const id of 'abc') t.ok(picks('abc').split(id).length > 55)
})

t.test('failed tasks and unresponsive nodes are the last resort, and a withdrawn task is never picked', async (t) => {
  const { balancer, used } = balancerOver('abc')
  balancer.avoid('b', 10)
  balancer.silentNodes = new Set('c')
  for (const id of 'abc') {
    t.equal(used(), id)
    balancer.withdraw(id)
  }
  t.equal(used(), '')
})

t.test('a failed task returns after the longest of its penalties', async (t) => {
  const { balancer, used } = balancerOver('ab')
  balancer.avoid('b', 10)
  balancer.avoid('b', 5)
  t.strictSame([used(9), used(10)], ['a', 'ab'])
})

t.test('a task of an earlier version finds its own number for a port', async (t) => {
  const protocol = 'tcp'
  const [http, admin] = [
    { protocol, name: 'http', target: 80 },
    { protocol, target: 81 },
  ] as const
  // `findPort` searches a task's ports for a port of the current service: by name, then by target. If the service has no other
  // port of the protocol (`isOnly`), the task's only port matches too.
  t.equal(findPort([http, admin], { protocol, name: 'http', target: 81 }), http)
  t.equal(findPort([http, admin], { protocol, name: 'admin', target: 81 }), admin)
  t.equal(findPort([http], { protocol, target: 8080, isOnly: true }), http)
  t.equal(findPort([http], { protocol, target: 8080 }), undefined)
  t.equal(findPort([http], { protocol: 'udp', target: 80, isOnly: true }), undefined)
})

t.test('a near task comes first, unless another is named, or it has failed or drains', async (t) => {
  const { balancer, picks } = balancerOver('abc')
  const near = { near: 'b', balance: 'round-robin' } as const
  t.equal(picks(4, near), 'bbbb')
  t.equal(picks(2, { ...near, prefer: 'c' }), 'cc')
  t.equal(picks(3, { ...near, near: 'x' }), 'abc')
  t.equal(picks(30, { ...near, balance: 'source' }), picks(30, { balance: 'source' }))
  // The set holds the tasks that were already tried.
  t.match(balancer.pick({ service: 'web', ...near }, 0, new Set('b'))?.id, /[ac]/)
  balancer.avoid('b', 10)
  t.match(picks(4, near), /^(ac|ca)+$/)
  t.equal(picks(2, near, 10), 'bb')
  balancer.withdraw('b')
  t.match(picks(4, near, 10), /^(ac|ca)+$/)
})

t.test('a canary on another node keeps its share of requests', async (t) => {
  const catalog = new Catalog()
  const task = (id: string) => ({ id, service: 'web', node: id, address: '', state: 'ready' as const })
  const services = [{ id: 'web', name: 'web', ports: [], canary: { percent: 25 } }]
  catalog.apply({ ...emptyCatalog, services, tasks: [task('a'), task('b'), { ...task('c'), canary: 'current' }] } as never)
  const balancer = new Balancer(catalog, seededRandom(1))
  const picks = Array.from({ length: 8 }, () => balancer.pick({ service: 'web', near: 'a' }, 0)?.id)
  t.equal(picks.sort().join(''), 'aaaaaacc')
})
