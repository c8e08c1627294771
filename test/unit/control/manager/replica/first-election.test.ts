/**
 * Tests `FirstElection`, which makes a starting manager campaign for leadership without waiting for Raft's election timeout. It
 * waits 2 ticks (200 ms here) once all voters are connected, or 7 ticks with only a majority. To avoid a split vote, it waits
 * another 40 ms for each connected voter with a lower Raft id.
 */
import t from 'tap'
import { FirstElection } from '../../../../../lib/control/manager/replica/first-election.js'
import { ManualClock } from '../../../../../lib/lab/testing/manual-clock.js'

/**
 * A manager with this Raft id and a fake Raft. `link(...ids)` connects it to others, and `requests` collects the times at which
 * it campaigns.
 */
function started(id: number, voters = [1, 2, 3]) {
  const clock = new ManualClock({ wallStartMs: 0 })
  const state = { id, leader: 0, term: 7, role: 'follower' as string, conf: { voters } }
  const requests: number[] = []
  const linked = new Set([id])
  const raft = { status: () => state, campaign: () => void requests.push(clock.now()) }
  const election = new FirstElection({ clock, tickMs: 100, raft: raft as never, reachable: () => linked })
  const link = (...ids: readonly number[]): void => {
    for (const each of ids) linked.add(each)
    election.check()
  }
  return { clock, state, requests, link, linked, election }
}

t.test('managers that start together ask for votes in turn, as soon as all are linked', (t) => {
  for (const [id, atMs] of [
    [1, 1_200],
    [2, 1_240],
    [3, 1_280],
  ] as const) {
    const { clock, requests, link } = started(id)
    link()
    clock.advance(1_000)
    link(1, 2, 3)
    clock.advance(5_000)
    link()
    clock.advance(5_000)
    t.strictSame(requests, [atMs], `raft id ${id}, once`)
  }
  t.end()
})

t.test('if one manager is missing, the others campaign after a delay', (t) => {
  const { clock, requests, link } = started(2)
  link(3)
  clock.advance(600)
  t.strictSame(requests, [])
  clock.advance(5_000)
  t.strictSame(requests, [700])
  const late = started(2)
  late.link(3)
  late.clock.advance(300)
  late.link(1)
  late.clock.advance(5_000)
  t.strictSame(late.requests, [540], 'the wait is shortened when the missing manager connects')
  t.end()
})

t.test('a manager does not campaign with a leader, without a majority or a vote, or in a newer term', (t) => {
  const rows: [string, (of: ReturnType<typeof started>) => void][] = [
    ['a leader is known', ({ state }) => Object.assign(state, { leader: 2 })],
    ['another manager has started an election', ({ state }) => Object.assign(state, { term: 8 })],
    ['it is already a candidate', ({ state }) => Object.assign(state, { role: 'candidate' })],
    ['its links are gone', ({ linked, election }) => [linked.clear(), election.check()]],
    ['it is stopped', ({ election }) => election.stop()],
  ]
  for (const [what, happens] of rows) {
    const it = started(1)
    it.link(2)
    happens(it)
    it.clock.advance(5_000)
    t.strictSame(it.requests, [], what)
  }
  const learner = started(4)
  learner.link(1, 2, 3)
  learner.clock.advance(5_000)
  t.strictSame(learner.requests, [], 'it has no vote')
  t.end()
})
