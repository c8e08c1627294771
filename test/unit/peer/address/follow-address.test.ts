/**
 * Tests `followAddress`, which polls the host's network interfaces and announces a running peer's new address. `sourceTo` fakes a
 * route lookup: it returns the local address that would be used to reach a host.
 */
import t from 'tap'
import { silentLogger } from '../../../../lib/base/logger.js'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import { type AddressDeps, followAddress } from '../../../../lib/peer/address/follow-address.js'

/** Follows the address of one of two managers. Tests change `machine.address`, and advance the clock with `pass`. */
function setUp(more: Partial<AddressDeps> = {}) {
  const clock = new ManualClock()
  const stopping = new AbortController()
  const [advertised, warned]: [string[], string[]] = [[], []]
  const machine = { address: '10.0.0.1' as string | undefined }
  followAddress({
    node: 'ma',
    bound: '0.0.0.0:7946',
    advertise: undefined,
    advertised: '10.0.0.1:7946',
    clock,
    logger: { ...silentLogger, warn: (_fields, message) => void warned.push(message) },
    signal: stopping.signal,
    interfaces: () => {
      const outside = machine.address === undefined ? [] : [{ address: machine.address, family: 'IPv4', internal: false }]
      return [...outside, { address: '172.17.0.1', family: 'IPv4', internal: false }]
    },
    sourceTo: async (host) => (host === '10.0.0.2' ? machine.address : undefined),
    managers: () => [
      { node: 'ma', address: '10.0.0.1:7946' },
      { node: 'mb', address: '10.0.0.2:7946' },
    ],
    moved: async (address) => void advertised.push(address),
    ...more,
  })
  const pass = async (ms: number): Promise<void> => {
    for (let passed = 0; passed < ms; passed += 1_000) {
      clock.advance(1_000)
      for (let tick = 0; tick < 3; tick++) await new Promise((resolve) => setImmediate(resolve))
    }
  }
  return { clock, stopping, machine, advertised, warned, pass }
}

t.test('a running peer announces a new address once, within seconds', async (t) => {
  const { machine, advertised, warned, pass } = setUp()
  await pass(10_000)
  t.same(advertised, [])
  machine.address = '10.0.0.9'
  await pass(5_000)
  t.same(advertised, ['10.0.0.9:7946'])
  await pass(60_000)
  t.same([advertised.length, warned.length], [1, 0])
})

t.test('a temporary loss of the address only warns once; a stopped peer stops polling', async (t) => {
  const { clock, stopping, machine, advertised, warned, pass } = setUp()
  machine.address = undefined
  await pass(60_000)
  t.same([advertised.length, warned.length], [0, 1])
  machine.address = '10.0.0.9'
  await pass(5_000)
  t.same(advertised, ['10.0.0.9:7946'])
  stopping.abort()
  t.equal(clock.pending, 0)
})

t.test('a failure to save the new address logs a warning', async (t) => {
  const { machine, warned, pass } = setUp({ moved: () => Promise.reject(new Error('disk full')) })
  machine.address = '10.0.0.9'
  await pass(5_000)
  t.equal(warned.length, 1)
})

t.test('a peer with a fixed address does not poll', async (t) => {
  for (const fixed of [{ advertise: 'a.example:7946' }, { bound: '10.0.0.1:7946' }, { bound: '' }])
    t.equal(setUp(fixed).clock.pending, 0, JSON.stringify(fixed))
})

/** A host that started on its uplink, 192.168.1.10. Its VPN comes up later. */
function lateVpn(manager: string, more: Partial<AddressDeps> = {}) {
  const vpn = { isUp: false }
  const addresses = () => ['192.168.1.10', ...(vpn.isUp ? ['10.0.0.1'] : [])]
  const made = setUp({
    advertised: '192.168.1.10:7946',
    interfaces: () => addresses().map((address) => ({ address, family: 'IPv4', internal: false })),
    sourceTo: async (host) => (vpn.isUp && host.startsWith('10.') ? '10.0.0.1' : '192.168.1.10'),
    managers: () => [{ node: 'mb', address: manager }],
    ...more,
  })
  return { ...made, vpn }
}

t.test('a peer that started before its VPN moves to the address that reaches its managers, and stays', async (t) => {
  // `awaited` is the address of the peer's previous run, which the host lacked at startup.
  const cases = [
    ['the manager is reached through the VPN', lateVpn('10.0.0.2:7946'), ['10.0.0.1:7946']],
    [
      'the manager is not on the VPN yet, but the previous address returns',
      lateVpn('192.168.2.10:7946', { awaited: '10.0.0.1:7946' }),
      ['10.0.0.1:7946'],
    ],
    ['the VPN leads to no manager', lateVpn('203.0.113.2:7946'), []],
  ] as const
  for (const [what, { vpn, advertised, pass }, expected] of cases) {
    await pass(4_000)
    vpn.isUp = true
    await pass(70_000)
    t.same(advertised, expected, what)
  }
})
