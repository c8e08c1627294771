/**
 * Tests `ManagerRediscovery`, with which a worker without a manager, or a manager without a leader, finds managers whose
 * addresses have changed. It resolves the DNS names in its join string again, and asks the nodes that it is still connected to.
 */
import t from 'tap'
import { SkeinError } from '../../../../lib/base/errors.js'
import { SeedResolver } from '../../../../lib/control/client/connection/seeds.js'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import type { LinkPool } from '../../../../lib/overlay/transport/index.js'
import { ManagerRediscovery } from '../../../../lib/peer/joining/rediscover-managers.js'
import type { ManagerAddress } from '../../../../lib/protocol/contract/peers/session.js'

/**
 * A `ManagerRediscovery` with fake DNS and links. `names` holds the addresses that its join string resolves to, if it has one. It
 * runs on a worker unless `manager` is given.
 */
function setUp(names: string[] | undefined, manager?: { leaderNode(): string | undefined }) {
  const clock = new ManualClock()
  // The node that listens at each address. A node named `strict` refuses this one as removed.
  const here = new Map<string, { readonly node: string; readonly role: 'manager' | 'worker' }>()
  const linked = new Set<string>()
  /** Former managers that are now linked as workers, each with the manager addresses that it reports. */
  const demoted = new Map<string, readonly string[]>()
  const follower = { reports: [] as string[] }
  const dialled: string[] = []
  const rejections: string[] = []
  let managers: readonly ManagerAddress[] = [{ node: 'ma', address: '10.0.0.1:7946' }]
  const pool = {
    link: (node: string) => {
      const role = demoted.has(node) ? 'worker' : 'manager'
      return linked.has(node) ? { identity: { role }, call: async () => demoted.get(node) ?? follower.reports } : undefined
    },
    dial: async (address: string) => {
      dialled.push(address)
      const identity = here.get(address)
      if (identity?.node === 'strict') throw new SkeinError('ERR_SKEIN_REMOVED', 'it was removed', { node: 'me' })
      if (identity === undefined) throw new SkeinError('ERR_SKEIN_UNREACHABLE', 'nobody', { address })
      return { identity }
    },
  } as unknown as LinkPool
  const rediscovery = new ManagerRediscovery({
    node: 'me',
    onRejected: ({ code }) => rejections.push(code),
    seeds: names && new SeedResolver(['managers.example:7946'], async () => [...names], clock),
    pool,
    clock,
    manager: () => manager,
    managers: () => managers,
    onManagers: (latest) => {
      managers = latest
    },
  })
  /** Advances the clock and lets the triggered work finish. */
  const pass = async (ms: number): Promise<void> => {
    for (let passed = 0; passed < ms; passed += 500) {
      clock.advance(500)
      for (let tick = 0; tick < 5; tick++) await new Promise((resolve) => setImmediate(resolve))
    }
  }
  return { rediscovery, clock, here, linked, rejections, demoted, follower, dialled, pass, managers: () => managers }
}

t.test('a worker that lost all known managers finds them by resolving its join string again', async (t) => {
  const names = ['10.0.0.1']
  const { rediscovery, here, linked, dialled, pass, managers } = setUp(names)
  linked.add('ma')
  rediscovery.start()
  await pass(60_000)
  t.same(dialled, [], 'while it has a manager it asks nobody')
  linked.delete('ma')
  await pass(16_000)
  t.same(dialled, ['10.0.0.1:7946'], 'nobody is there any more')
  names.splice(0, 1, '10.0.0.8', '10.0.0.9')
  here.set('10.0.0.8:7946', { node: 'wb', role: 'worker' }).set('10.0.0.9:7946', { node: 'ma', role: 'manager' })
  await pass(31_000)
  t.same(managers(), [{ node: 'ma', address: '10.0.0.9:7946' }], 'the manager, and not the worker that answered first')
  rediscovery.stop()
})

t.test('a worker whose only manager was demoted asks that node and tries its join string', async (t) => {
  const moved = { node: 'mb', address: '10.0.0.2:7946' }
  for (const names of [undefined, ['10.0.0.1', '10.0.0.2']]) {
    const { rediscovery, here, linked, demoted, dialled, pass, managers } = setUp(names)
    linked.add('ma')
    demoted.set('ma', names === undefined ? [moved.address] : [])
    here.set(moved.address, { node: moved.node, role: 'manager' })
    rediscovery.start()
    await pass(4_000)
    t.same(dialled, [moved.address])
    t.same(managers().at(-1), moved)
    rediscovery.stop()
  }
})

t.test('the search ends when a manager is found or rediscovery stops', async (t) => {
  const names = ['10.0.0.1', '10.0.0.2', '10.0.0.3']
  const { rediscovery, clock, here, linked, dialled, pass, managers } = setUp(names)
  here.set('10.0.0.2:7946', { node: 'mb', role: 'manager' })
  const originalGet = here.get.bind(here)
  here.get = (address) => {
    const found = originalGet(address)
    if (found !== undefined) linked.add(found.node) // as a real pool does after a dial
    return found
  }
  rediscovery.start()
  await pass(4_000)
  t.same(dialled, ['10.0.0.1:7946', '10.0.0.2:7946'])
  t.same(
    managers().map(({ node }) => node),
    ['ma', 'mb'],
  )
  linked.clear()
  rediscovery.stop()
  await pass(60_000)
  t.equal(dialled.length, 2)
  t.equal(clock.pending, 0)
})

t.test('a manager dials its join string only while it has no leader, and leaves existing links alone', async (t) => {
  let leader: string | undefined
  const { rediscovery, here, linked, dialled, pass, managers } = setUp(['10.0.0.1', '10.0.0.8', '10.0.0.9'], {
    leaderNode: () => leader,
  })
  const known = managers()
  linked.add('ma')
  here.set('10.0.0.8:7946', { node: 'mb', role: 'manager' }).set('10.0.0.9:7946', { node: 'mc', role: 'manager' })
  rediscovery.start()
  await pass(4_000)
  t.same(dialled, ['10.0.0.8:7946', '10.0.0.9:7946'], 'one of them is not enough to elect')
  t.equal(managers(), known, 'a manager takes addresses from its own records')
  leader = 'mb'
  await pass(60_000)
  t.equal(dialled.length, 2)
  rediscovery.stop()
})

t.test('an address that turns out to belong to an already linked manager is dialled only once', async (t) => {
  const { rediscovery, here, linked, dialled, pass } = setUp(['10.0.0.8'], { leaderNode: () => undefined })
  here.set('10.0.0.8:7946', { node: 'ma', role: 'manager' })
  linked.add('ma')
  rediscovery.start()
  await pass(60_000)
  rediscovery.stop()
  t.same(dialled, ['10.0.0.8:7946'])
})

t.test('a removed node learns of its removal from any current manager', async (t) => {
  const { rediscovery, here, pass, rejections } = setUp(['10.0.0.8'])
  here.set('10.0.0.8:7946', { node: 'strict', role: 'manager' })
  rediscovery.start()
  await pass(4_000)
  rediscovery.stop()
  t.same(rejections, ['ERR_SKEIN_REMOVED'])
})

t.test('a manager without a leader soon learns from a follower where the leader has moved', async (t) => {
  const { rediscovery, here, linked, dialled, pass, follower } = setUp(undefined, { leaderNode: () => undefined })
  linked.add('ma')
  rediscovery.start()
  await pass(4_000)
  here.set('10.0.0.2:7946', { node: 'mb', role: 'manager' })
  follower.reports = ['10.0.0.1:7946', '10.0.0.2:7946']
  await pass(2_000)
  rediscovery.stop()
  t.same(dialled, ['10.0.0.2:7946'])
})
