/**
 * Tests the member health that the autopilot acts on: when the leader last received a message from each member (`heardAtMs`), and
 * since when that member's log has been up to date. The autopilot runs on the Raft leader and replaces dead voters with learners.
 */
import * as fc from 'fast-check'
import t from 'tap'
import {
  type AutopilotView,
  type LeaderObservation,
  MemberHealthTracker,
  planAutopilot,
  resolveAutopilotOptions,
} from '../../../../lib/raft/autopilot/index.js'
import type { ConfState, RaftId } from '../../../../lib/raft/core/index.js'
import { changeSimply } from '../../../../lib/raft/core/membership.js'

const conf = (voters: readonly RaftId[], learners: readonly RaftId[] = []): ConfState => ({
  voters,
  votersOutgoing: [],
  learners,
  learnersNext: [],
  autoLeave: false,
})

interface ObservationFields {
  readonly term?: number
  readonly conf?: ConfState
  readonly commitIndex?: number
  /** By member id, the last log index that it has acknowledged. */
  readonly match?: Readonly<Record<number, number>>
  /** By member id, when the leader last received a message from it. */
  readonly heard?: Readonly<Record<number, number>>
}

const observation = ({
  term = 1,
  conf: now = conf([1, 2], [3]),
  commitIndex = 100,
  match = {},
  heard = {},
}: ObservationFields): LeaderObservation => ({
  self: 1,
  term,
  conf: now,
  commitIndex,
  progress: new Map(Object.entries(match).map(([id, index]) => [Number(id), { match: index }])),
  heardAtMs: (id) => heard[id],
})

/** A member is caught up within 10 entries of the commit index. A gap of more than 1 s between updates is a stall of the leader. */
const newTracker = () => new MemberHealthTracker({ lagEntriesMax: 10, lateMs: 1_000 })
const healthOf = (view: AutopilotView, id: RaftId) => view.members.get(id)

t.test('a new leader ignores silence from before its term', async (t) => {
  const health = newTracker()
  t.equal(healthOf(health.update(observation({ heard: { 2: 5 } }), 90_000), 2)?.heardAtMs, 90_000)
  t.equal(healthOf(health.update(observation({ heard: { 2: 5 } }), 90_500), 2)?.heardAtMs, 90_000)
  t.equal(healthOf(health.update(observation({ heard: { 2: 90_400 } }), 90_500), 2)?.heardAtMs, 90_400)
  t.equal(healthOf(health.update(observation({ term: 2, heard: { 2: 90_400 } }), 90_900), 2)?.heardAtMs, 90_900, 'another term')
})

t.test('after a stall, silence is measured from the end of the stall', async (t) => {
  const health = newTracker()
  health.update(observation({ heard: { 2: 100 } }), 100)
  t.equal(healthOf(health.update(observation({ heard: { 2: 100 } }), 60_000), 2)?.heardAtMs, 60_000)
})

t.test('the silence of a new member is measured from when it was added', async (t) => {
  const health = newTracker()
  for (let nowMs = 0; nowMs <= 100_000; nowMs += 1_000) health.update(observation({ conf: conf([1]) }), nowMs)
  t.equal(healthOf(health.update(observation({ conf: conf([1, 4]) }), 101_000), 4)?.heardAtMs, 101_000)
})

t.test('lagging resets the caught-up time, and a member that acknowledged nothing is not caught up', async (t) => {
  const health = newTracker()
  const since = (match: number, nowMs: number, commitIndex = 100) =>
    healthOf(health.update(observation({ match: { 3: match }, commitIndex }), nowMs), 3)?.caughtUpSinceMs
  t.equal(since(50, 0), undefined)
  t.equal(since(90, 100), 100)
  t.equal(since(95, 200, 105), 100)
  t.equal(since(95, 300, 106), undefined, 'it fell behind')
  t.equal(since(106, 400, 106), 400)
  t.equal(since(0, 500, 5), undefined, 'it has acknowledged nothing, although its lag is small')
})

// A run of ten simulated minutes: peers die for ever or for a while, newcomers are added as learners, and every step is carried out.
const electionMs = 1_000
const options = resolveAutopilotOptions({ voters: 3, stableMs: 5_000, deadMs: 20_000 }, electionMs)
/** The membership change for each step, in etcd's notation: add as voter, add as learner, remove. */
const typeOf = { promote: 'v', demote: 'l', remove: 'r' } as const

interface Behaviour {
  /** The time from which it is silent, and until when. */
  readonly silentFromMs: number
  readonly silentForMs: number
}

const behaviour = fc.record({
  silentFromMs: fc.integer({ min: 0, max: 500_000 }),
  silentForMs: fc.oneof(fc.integer({ min: 1_000, max: 40_000 }), fc.constant(Number.POSITIVE_INFINITY)),
})

t.test('no step loses the quorum, and dead voters are replaced while learners remain', async (t) => {
  let replaced = 0
  await fc.assert(
    fc.property(fc.array(behaviour, { minLength: 4, maxLength: 6 }), (behaviours) => {
      // Peer 1 is the leader and never fails. Peers 2 and 3 are voters, and the others are learners.
      const behaviourOf = (id: RaftId): Behaviour | undefined => behaviours[id - 2]
      const isUp = (id: RaftId, nowMs: number): boolean => {
        const own = behaviourOf(id)
        return own === undefined || nowMs < own.silentFromMs || nowMs >= own.silentFromMs + own.silentForMs
      }
      let now = conf(
        [1, 2, 3],
        behaviours.slice(2).map((_, i) => i + 4),
      )
      const removed = new Set<RaftId>()
      const health = new MemberHealthTracker({ lagEntriesMax: 10, lateMs: 1_000 })
      const heard: Record<number, number> = {}
      for (let nowMs = 0; nowMs <= 600_000; nowMs += 250) {
        const members = [...now.voters, ...now.learners]
        for (const id of members) if (isUp(id, nowMs)) heard[id] = nowMs
        const up = (conf: ConfState): boolean => conf.voters.filter((id) => isUp(id, nowMs)).length * 2 > conf.voters.length
        const match = Object.fromEntries(members.map((id) => [id, isUp(id, nowMs) ? 100 : 50]))
        const view = health.update(observation({ conf: now, match, heard }), nowMs)
        if (!up(now)) continue // a leader without a quorum changes nothing, and steps down
        const { step } = planAutopilot(view, nowMs, options)
        if (step === undefined) continue
        const next = changeSimply(now, [{ type: typeOf[step.act], nodeId: step.id }])
        // A member that went silent less than an election timeout ago still counts as healthy.
        const presumedAlive = next.voters.filter((id) => isUp(id, nowMs) || nowMs - (heard[id] ?? 0) <= electionMs)
        if (presumedAlive.length * 2 <= next.voters.length || removed.has(step.id)) return false
        if (step.act === 'remove') removed.add(step.id)
        now = next
      }
      replaced += removed.size
      const living = now.voters.filter((id) => isUp(id, 600_000)).length
      const waiting = now.learners.filter((id) => isUp(id, 600_000) && isUp(id, 590_000)).length
      // In the end there is at most one extra voter. Three voters must be alive, unless the quorum is lost or no live learner is
      // left.
      return now.voters.length <= 4 && (living * 2 <= now.voters.length || living >= 3 || waiting === 0)
    }),
    { numRuns: 300 },
  )
  t.ok(replaced > 50, 'some were replaced')
})
