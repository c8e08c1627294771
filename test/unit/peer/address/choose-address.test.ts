/**
 * Tests how a peer chooses its advertised address when the host's addresses change. `findAddress` takes the original, current and
 * bound addresses, the host's interfaces and the other managers' addresses. Its result `asks-routes` calls for a route lookup,
 * and `nowhere` means that no address is usable.
 */
import t from 'tap'
import type { InterfaceAddress } from '../../../../lib/overlay/transport/index.js'
import { AddressDebouncer, chooseByRoute, findAddress, namedAddress } from '../../../../lib/peer/address/choose-address.js'

const lo: InterfaceAddress = { address: '127.0.0.1', family: 'IPv4', internal: true }
const v4 = (address: string): InterfaceAddress => ({ address, family: 'IPv4', internal: false })
const bridge = { ...v4('172.17.0.1'), isEngineBridge: true }
const bound = '0.0.0.0:7946'
const advertised = '10.0.0.1:7946'
const others = ['10.0.0.7:7946']

t.test('the address is kept while the machine has it, even if others appear', async (t) => {
  t.same(findAddress(advertised, advertised, bound, [lo, v4('10.0.9.9'), v4('10.0.0.1')], others), {
    state: 'found',
    address: advertised,
  })
})

t.test('the original address is used again when it returns', async (t) => {
  const replacement = '203.0.113.9:7946'
  t.same(findAddress(advertised, replacement, bound, [lo, v4('203.0.113.9'), v4('10.0.0.1')], others), {
    state: 'found',
    address: advertised,
  })
  t.same(findAddress(advertised, replacement, bound, [lo, v4('203.0.113.9')], others), { state: 'found', address: replacement })
})

t.test('a lost address is replaced by the one that routes to the other managers', async (t) => {
  const now = [lo, bridge, v4('10.0.0.2')]
  t.same(findAddress(advertised, advertised, bound, now, [...others, '127.0.0.1:1', 'a.example:7946', '']), {
    state: 'asks-routes',
    to: ['10.0.0.7'],
  })
  t.same(chooseByRoute([undefined, '10.0.0.2'], bound, now), { state: 'found', address: '10.0.0.2:7946' })
  t.same(chooseByRoute([undefined], bound, [lo, bridge]), { state: 'nowhere' }, 'a container bridge is not used')
  t.same(chooseByRoute(['127.0.0.1'], bound, now), { state: 'nowhere' })
  t.same(
    findAddress(advertised, advertised, bound, now.slice(2), []),
    { state: 'found', address: '10.0.0.2:7946' },
    'without other managers, no route lookup is needed',
  )
})

t.test("a lone manager does not move to an engine's bridge", async (t) => {
  t.same(findAddress(advertised, advertised, bound, [lo, bridge], []), { state: 'nowhere' })
  t.same(findAddress(advertised, advertised, bound, [lo, bridge, v4('10.0.0.2')], []), {
    state: 'found',
    address: '10.0.0.2:7946',
  })
  const v6 = { address: '2001:db8::1', family: 'IPv6', internal: false }
  t.same(findAddress(advertised, advertised, '[::]:7946', [lo, bridge, v6], []), {
    state: 'found',
    address: '[2001:db8::1]:7946',
  })
})

t.test('a machine can lose all addresses, but a loopback-only machine keeps loopback', async (t) => {
  t.same(findAddress(advertised, advertised, bound, [lo, v4('169.254.3.4')], others), { state: 'nowhere' })
  t.same(findAddress('127.0.0.1:7946', '127.0.0.1:7946', bound, [lo], []), { state: 'found', address: '127.0.0.1:7946' })
  t.same(findAddress('127.0.0.1:7946', '127.0.0.1:7946', bound, [lo, v4('10.0.0.1')], []), {
    state: 'found',
    address: advertised,
  })
})

t.test('a new address is adopted when it is seen twice in a row', async (t) => {
  const core = new AddressDebouncer('a:1')
  for (const [atMs, address] of ['a:1', 'b:1', 'a:1', 'b:1', undefined, 'b:1'].entries())
    t.equal(core.check(atMs, address), undefined, `${atMs}`)
  t.same(core.check(6, 'b:1'), { type: 'moved', address: 'b:1' })
  t.equal(core.advertised, 'b:1')
  t.equal(core.check(7, 'b:1'), undefined)
})

t.test('a flapping address changes the advertised address at most every 30 s', async (t) => {
  const core = new AddressDebouncer('a:1')
  const moves: number[] = []
  for (let second = 0; second < 120; second++) {
    const address = second % 10 < 5 ? 'b:1' : 'a:1'
    if (core.check(second * 1000, address)?.type === 'moved') moves.push(second)
  }
  t.ok(moves.length > 1 && moves.length <= 4, moves.join())
  t.ok(moves.every((second, at) => at === 0 || second - (moves[at - 1] as number) >= 30))
})

t.test('a lost address is reported once for each outage', async (t) => {
  const core = new AddressDebouncer('a:1')
  const types = [undefined, undefined, undefined, undefined, 'a:1', undefined, undefined].map((each) => core.check(0, each)?.type)
  t.same(types, [undefined, 'lost', undefined, undefined, undefined, undefined, 'lost'])
  t.equal(core.advertised, 'a:1', 'the old one is kept')
})

t.test(
  'a bootstrapping manager takes its address from a join string that lists its host exactly once, and another host',
  async (t) => {
    const machine = [lo, bridge, v4('10.0.0.1')]
    t.equal(namedAddress([...others, advertised], machine), advertised)
    for (const named of [
      others,
      [advertised],
      [advertised, '127.0.0.1:7001'],
      ['127.0.0.1:7001', ...others],
      [advertised, '10.0.0.1:7947', ...others],
    ])
      t.equal(namedAddress(named, machine), undefined, named.join())
  },
)
