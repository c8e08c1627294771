/**
 * Tests `SessionFinder`, which chooses the manager that carries a node's session: its registration with the leader, over which it
 * sends heartbeats and receives tasks. Each worker prefers one home manager, and holds a standby link (connection) to another for
 * failover.
 *
 * `isAway` means that the session goes through a manager other than the preferred one. It moves back after `settleMs` (30 s),
 * plus a random part of `spreadMs` (60 s).
 */
import t from 'tap'
import { SkeinError } from '../../../../lib/base/errors.js'
import { hashText } from '../../../../lib/base/hash.js'
import { seededRandom } from '../../../../lib/base/random.js'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import type { LinkEvent } from '../../../../lib/overlay/transport/index.js'
import { settleMs, spreadMs } from '../../../../lib/peer/session/rebalance.js'
import { type FoundSession, SessionFinder, type SessionFinderDeps } from '../../../../lib/peer/session/session-finder.js'
import type { ManagerAddress, SessionHello } from '../../../../lib/protocol/contract/peers/session.js'

const hello = {} as SessionHello
const managers: readonly ManagerAddress[] = ['ma', 'mb', 'mc'].map((node) => ({ node, address: `${node}:1` }))

/**
 * A `SessionFinder` over a fake pool, whose links come up as soon as they are requested. `lose` and `back` take a manager down
 * and up, `leads` sets the leader, and `hang` leaves calls without a response until `respond`.
 */
function worker(node: string, known = managers, clock = new ManualClock(), manager?: ReturnType<SessionFinderDeps['manager']>) {
  // For each manager, the purposes for which its link is held open, such as `session` or `standby`.
  const kept = new Map<string, Set<string>>()
  const dead = new Set<string>()
  /** Managers whose link is replaced during the next call. */
  const replaced = new Set<string>()
  const observers = new Set<(event: LinkEvent) => void>()
  const requests: string[] = []
  // Calls sent on the priority channel.
  const ahead: string[] = []
  const dials: string[] = []
  const streams: string[] = []
  // Managers whose links were reported as stuck.
  const doubted: string[] = []
  let leader: string | undefined = 'ma'
  let silent = false
  const finder = new SessionFinder({
    node,
    clock,
    random: seededRandom(hashText(node)),
    manager: () => manager,
    managers: () => known,
    pool: {
      keep: (to, _address, user = 'peer') => {
        if (!kept.has(to)) dials.push(to)
        kept.set(to, (kept.get(to) ?? new Set()).add(user))
      },
      release: (to, user) => {
        kept.get(to)?.delete(user)
        if (kept.get(to)?.size === 0) kept.delete(to)
      },
      suspect: (to) => void doubted.push(to),
      link: (to) => (kept.has(to) && !dead.has(to) ? ({} as never) : undefined),
      observe: (observer) => {
        observers.add(observer)
        return () => observers.delete(observer)
      },
      stream: async function* (to, _method, _params, { signal } = {}) {
        streams.push(to)
        yield { specs: [], set: [], remove: [], rest: { from: to } }
        await new Promise((resolve) => signal?.addEventListener('abort', resolve, { once: true }))
        throw new SkeinError('ERR_SKEIN_ABORTED', 'over', { what: 'stream' })
      },
      call: async (to, method, _params, { channel } = {}) => {
        requests.push(`${to} ${method}`)
        if (channel === 'session') ahead.push(`${to} ${method}`)
        if (silent) return await new Promise(() => undefined)
        if (replaced.delete(to)) throw new SkeinError('ERR_SKEIN_LINK_LOST', 'stuck', { node: to })
        if (dead.has(to)) throw new SkeinError('ERR_SKEIN_UNREACHABLE', 'gone', { address: to })
        if (leader === undefined) throw new SkeinError('ERR_SKEIN_NOT_LEADER', 'none', { leader: undefined })
        return { session: 's', heartbeatMs: 1_000, managers: known, ...(leader !== to && { leader }) }
      },
    },
  })
  const never = new AbortController().signal
  /** Skips the reconnect jitter and opens a session. */
  const open = async (): Promise<{ found: FoundSession; manager: string }> => {
    const connecting = finder.connect(never)
    clock.advance(100)
    const found = await connecting
    await found.api.open(node, hello)
    clock.advance(2_000)
    return { found, manager: requests.at(-1)?.split(' ')[0] as string }
  }
  return {
    clock,
    dials,
    requests,
    /** Calls sent on the priority channel. */
    ahead,
    streams,
    /** Managers whose links were reported as stuck. */
    doubted,
    observers,
    kept,
    open,
    back: (manager: string) => dead.delete(manager),
    replace: (manager: string) => replaced.add(manager),
    lose: (manager: string) => {
      dead.add(manager)
      for (const observer of [...observers]) observer({ type: 'down', node: manager, evidence: 'reset', reason: '' })
    },
    leads: (manager: string | undefined) => {
      leader = manager
    },
    hang: () => {
      silent = true
    },
    respond: () => {
      silent = false
    },
    /** The held links and their users. */
    links: () => Object.fromEntries([...kept].map(([to, users]) => [to, [...users].sort().join()])),
    finder,
  }
}

t.test('a worker holds its session link and a standby link to the leader or the next manager', async (t) => {
  for (let at = 0; at < 20; at++) {
    const { open, links } = worker(`worker${at}`)
    const { manager } = await open()
    const standby = Object.keys(links()).find((each) => each !== manager) as string
    t.equal(Object.keys(links()).length, 2)
    if (manager !== 'ma') t.equal(standby, 'ma', 'the leader reaches every worker')
    t.same(links(), { [manager]: 'session', [standby]: 'standby' })
  }
})

t.test('workers spread over the managers, and losing a manager moves only its workers', async (t) => {
  const sessions = new Map<string, number>()
  for (let at = 0; at < 300; at++) {
    const all = await worker(`worker${at}`).open()
    const rest = await worker(`worker${at}`, managers.slice(0, 2)).open()
    sessions.set(all.manager, (sessions.get(all.manager) ?? 0) + 1)
    if (all.manager !== 'mc') t.equal(rest.manager, all.manager)
  }
  for (const count of sessions.values()) t.ok(count > 70 && count < 130, String(count))
})

t.test('only heartbeats use the priority channel', async (t) => {
  const { open, ahead } = worker('worker1')
  const { found, manager } = await open()
  await found.api.report('worker1', 's', [])
  await found.api.beat('worker1', 's')
  t.same(ahead, [`${manager} session.beat`])
})

t.test('a worker that loses its manager fails over without dialling, then opens a new standby link', async (t) => {
  for (let at = 0; at < 20; at++) {
    const { open, links, lose, leads, dials } = worker(`worker${at}`)
    const { found, manager } = await open()
    const standby = Object.keys(links()).find((each) => each !== manager) as string
    leads(standby)
    const dialled = dials.length
    lose(manager)
    t.equal(found.closed.aborted, true)
    const next = await open()
    t.equal(next.manager, standby)
    t.equal(dials.length, dialled + 1, 'only for the new standby')
    const third = managers.find(({ node }) => node !== manager && node !== standby)?.node as string
    const rest = Object.keys(links()).filter((each) => each !== standby)
    t.equal(rest.length, 1)
    t.ok(rest[0] === third || rest[0] === manager)
  }
})

t.test('a leader change moves only the standby link, not the session', async (t) => {
  const { open, links, leads } = worker('worker1')
  const { manager } = await open()
  const other = managers.find(({ node }) => node !== manager && node !== 'ma')?.node ?? 'mb'
  leads(other)
  const next = await open()
  t.equal(next.manager, manager)
  t.same(links(), { [manager]: 'session', [other]: 'standby' })
})

t.test('an unresponsive manager is skipped, and the link to the next one is checked', async (t) => {
  const { open, hang, respond, finder, clock, doubted } = worker('worker2')
  const { found, manager } = await open()
  t.same(doubted, [])
  hang()
  void found.api.beat('worker2', 's').catch(() => undefined)
  const connecting = finder.connect(new AbortController().signal)
  clock.advance(100)
  await connecting
  respond()
  t.equal(doubted.length, 1)
  t.not(doubted[0], manager)
  const next = await open()
  t.not(next.manager, manager)
})

t.test('a manager whose stuck link was replaced meanwhile is asked again, over the new one', async (t) => {
  const { open, hang, respond, finder, clock, doubted, replace } = worker('worker2')
  const { found } = await open()
  hang()
  void found.api.beat('worker2', 's').catch(() => undefined)
  const connecting = finder.connect(new AbortController().signal)
  clock.advance(100)
  const { api } = await connecting
  respond()
  const [next = ''] = doubted
  replace(next)
  await t.rejects(api.open('worker2', hello), { code: 'ERR_SKEIN_LINK_LOST' })
  t.equal((await open()).manager, next)
})

t.test('managers that know no leader are asked in turn, again and again, until one does', async (t) => {
  const { open, leads } = worker('worker3')
  leads(undefined)
  for (let attempt = 0; attempt < 7; attempt++) await t.rejects(open(), { code: 'ERR_SKEIN_NOT_LEADER' })
  leads('mb')
  await t.resolves(open())
  await t.rejects(worker('worker4', []).open(), { code: 'ERR_SKEIN_UNREACHABLE' })
})

t.test('a session that is over leaves no listener and no timer behind', async (t) => {
  const { finder, clock, observers } = worker('worker5')
  const over = new AbortController()
  const found = await finder.connect(over.signal)
  await found.api.open('worker5', hello)
  over.abort()
  t.equal(observers.size, 0)
  t.equal(clock.pending, 0)
})

/** Lets pending promises settle. */
const tick = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))

async function pass(clock: ManualClock, ms: number): Promise<void> {
  for (let passed = 0; passed < ms; passed += 250) {
    clock.advance(250)
    await tick()
  }
}

t.test('a worker returns to its home manager over a stable link, keeping its session', async (t) => {
  const { open, lose, back, links, leads, requests, streams, clock, finder } = worker('worker1')
  const { manager: preferred } = await open()
  const away = Object.keys(links()).find((each) => each !== preferred) as string
  leads(away)
  lose(preferred)
  const { found, manager } = await open()
  t.equal(manager, away)
  const reported: unknown[] = []
  const over = new AbortController()
  const reading = (async () => {
    for await (const each of found.api.assignments('worker1', 's', over.signal)) reported.push(each)
  })()
  reading.catch(() => undefined)
  await pass(clock, settleMs + spreadMs + 20_000)
  t.notMatch(links()[preferred], /session/, 'while it is gone nothing moves')
  back(preferred)
  const opened = requests.filter((each) => each.endsWith('session.open')).length
  await pass(clock, settleMs + spreadMs + 20_000)
  t.match(links()[preferred], /session/)
  t.notMatch(links()[away], /session/)
  t.equal(found.closed.aborted, false)
  t.equal(requests.filter((each) => each.endsWith('session.open')).length, opened, 'no second session')
  await found.api.beat('worker1', 's')
  t.equal(requests.at(-1), `${preferred} session.beat`)
  t.same(streams, [away, preferred])
  t.same(
    reported,
    [away, preferred].map((from) => ({ from, set: [], remove: [] })),
  )
  lose(preferred)
  t.equal(found.closed.aborted, true, 'and now it ends with that link')
  over.abort()
  await t.rejects(reading)
  t.equal(clock.pending, 0)
  t.ok(finder)
})

t.test('after a rolling restart of the managers, workers rebalance within two minutes, a few at a time', async (t) => {
  const count = 300
  const clock = new ManualClock()
  const workers = Array.from({ length: count }, (_, at) => worker(`worker${at}`, managers, clock))
  const sessions = new Map<number, FoundSession>()
  /** Retries after a refusal, as an agent does. */
  const connect = async (which: readonly number[]): Promise<void> => {
    const connecting = which.map(async (at) => {
      const found = await (workers[at] as ReturnType<typeof worker>).finder.connect(new AbortController().signal)
      const isOpen = await found.api.open(`worker${at}`, hello).then(
        () => true,
        () => false,
      )
      if (isOpen) sessions.set(at, found)
      return isOpen ? [] : [at]
    })
    clock.advance(100)
    const rejected = (await Promise.all(connecting)).flat()
    if (rejected.length > 0) await connect(rejected)
  }
  await connect([...workers.keys()])
  const managerOf = (at: number): string => {
    const links = Object.entries((workers[at] as ReturnType<typeof worker>).links())
    return links.find(([, users]) => users.includes('session'))?.[0] as string
  }
  const shares = (): number[] => managers.map(({ node }) => [...sessions.keys()].filter((at) => managerOf(at) === node).length)
  const atFirst = shares()
  for (const { node } of managers) {
    for (const each of workers) {
      each.leads(node === 'ma' ? 'mb' : 'ma')
      each.lose(node)
    }
    await connect([...sessions].flatMap(([at, { closed }]) => (closed.aborted ? [at] : [])))
    clock.advance(1_000)
    for (const each of workers) each.back(node)
  }
  t.ok(Math.max(...shares()) > 1.5 * Math.max(...atFirst), `uneven at first: ${shares().join()}`)
  const perSecond: number[] = []
  let before = Array.from({ length: count }, (_, at) => managerOf(at))
  for (let second = 0; second < 120; second++) {
    await pass(clock, 1_000)
    const now = Array.from({ length: count }, (_, at) => managerOf(at))
    perSecond.push(now.filter((each, at) => each !== before[at]).length)
    before = now
  }
  t.same(shares(), atFirst, 'the original distribution is restored')
  t.ok(
    perSecond.slice(0, settleMs / 1_000).every((moves) => moves === 0),
    'no worker moves before settleMs has passed',
  )
  t.ok(Math.max(...perSecond) <= 15, `at most ${Math.max(...perSecond)} a second`)
  t.ok(
    [...sessions.values()].every(({ closed }) => !closed.aborted),
    'the moves closed no session',
  )
})

t.test('an answer that arrives after a lost link or a stop starts no timers', async (t) => {
  const { finder, clock, lose, requests } = worker('worker1')
  const over = new AbortController()
  const connecting = finder.connect(over.signal)
  clock.advance(100)
  const { api, closed } = await connecting
  const opening = api.open('worker1', hello)
  lose(requests[0]?.split(' ')[0] as string)
  t.equal(closed.aborted, true)
  await opening
  t.equal(clock.pending, 0, 'no timer is left that nobody would cancel')
  t.equal(finder.isAway, false)

  over.abort()
  const other = worker('worker1')
  const late = other.finder.connect(over.signal)
  other.clock.advance(100)
  const found = await late
  t.equal(found.closed.aborted, true)
  await found.api.open('worker1', hello)
  t.equal(other.clock.pending, 0)
})

/** Manager `mc`, which follows `ma` and is linked to all other managers. */
function follower() {
  let leader: string | undefined = 'ma'
  const observers = new Set<() => void>()
  const manager = {
    leading: false,
    leaderWithin: async () => leader,
    isStopped: () => false,
    leaderNode: () => leader,
    managers: () => managers,
    raft: {
      observe: (observer: () => void) => {
        observers.add(observer)
        return () => observers.delete(observer)
      },
    },
  } as unknown as NonNullable<ReturnType<SessionFinderDeps['manager']>>
  const self = worker('mc', managers, new ManualClock(), manager)
  for (const { node } of managers) if (node !== 'mc') self.kept.set(node, new Set(['mesh']))
  return {
    ...self,
    /** Sets the leader that the manager's Raft knows. */
    knows: (next: string | undefined) => {
      leader = next
      for (const observer of [...observers]) observer()
    },
  }
}

t.test('a manager cut off from only the leader routes its session through another manager, and later returns', async (t) => {
  const { open, knows, lose, back, clock, finder, links, requests } = follower()
  const direct = await open()
  t.equal(direct.manager, 'ma')
  lose('ma')
  knows(undefined)
  t.equal(direct.found.closed.aborted, true)
  const { found, manager } = await open()
  t.equal(manager, 'mb')
  t.equal(finder.isAway, true)

  for (let flap = 0; flap < 5; flap++) {
    back('ma')
    knows('ma')
    await pass(clock, settleMs / 2)
    lose('ma')
    knows(undefined)
    await pass(clock, settleMs / 2)
  }
  t.equal(found.closed.aborted, false, 'a leader that comes and goes moves nothing')
  t.equal(finder.moves, 0)

  back('ma')
  knows('ma')
  await pass(clock, settleMs + spreadMs + 20_000)
  await found.api.beat('mc', 's')
  t.equal(requests.at(-1), 'ma session.beat')
  t.equal(found.closed.aborted, false, 'the same session')
  t.equal(finder.isAway, false)
  knows(undefined)
  t.equal(found.closed.aborted, true, 'and now it ends with the leader')
  await open()
  t.match(links(), { ma: 'mesh', mb: 'mesh,session' }, 'only the link in use is held for the session')
  knows('mc')
  t.equal(clock.pending, 0)
})

t.test('a manager has no session if no reachable manager knows a leader', async (t) => {
  const { open, knows, lose, leads, requests } = follower()
  knows(undefined)
  leads(undefined)
  for (let tries = 0; tries < 3; tries++) await t.rejects(open(), { code: 'ERR_SKEIN_NOT_LEADER' })
  t.ok(requests.length > 0)
  for (const node of ['ma', 'mb']) lose(node)
  const before = requests.length
  await t.rejects(open(), { code: 'ERR_SKEIN_NOT_LEADER' })
  t.equal(requests.length, before)
})

t.test('a manager that learns of a leader while asking another manager switches at once', async (t) => {
  const { finder, knows, hang, open, respond } = follower()
  knows(undefined)
  const found = await finder.connect(new AbortController().signal)
  hang()
  void found.api.open('mc', hello).catch(() => undefined)
  knows('ma')
  t.equal(found.closed.aborted, true)
  respond()
  t.equal((await open()).manager, 'ma')
})

t.test('a standby link to a demoted manager is replaced', async (t) => {
  const known = [...managers]
  const { open, links, finder, clock } = worker('worker1', known)
  const { manager } = await open()
  const standby = Object.keys(links()).find((each) => each !== manager) as string
  const third = managers.find(({ node }) => node !== manager && node !== standby)?.node as string
  known.splice(
    known.findIndex(({ node }) => node === standby),
    1,
  )
  finder.onManagersChanged()
  clock.advance(2_000)
  t.same(links(), { [manager]: 'session', [third]: 'standby' })
})

t.test('refusing a manager is not fatal, but being refused by one is', async (t) => {
  const { open, observers } = worker('worker1')
  // Simulates a connection attempt that fails because `node` has been removed from the cluster.
  const removed = (node: string, dialledManager: string): void => {
    const error = new SkeinError('ERR_SKEIN_REMOVED', `${node} was removed`, { node })
    for (const observer of [...observers])
      observer({ type: 'missed', node: dialledManager, address: '', evidence: 'local', error })
  }
  removed('ma', (await open()).manager)
  removed('mb', (await open()).manager)
  removed('worker1', (await open()).manager)
  await t.rejects(open(), { code: 'ERR_SKEIN_REMOVED' })
})
