/**
 * The snapshot scenarios with which the grader tests a student's Raft. They only cause events; the simulation's checkers detect
 * violations.
 *
 * `d` is a `ScenarioDirector`, and `d.cast` has two rivals and enough voters for a majority. `install` elects a leader that all
 * follow. `submit` gives it commands, and `commit` also replicates them to the given followers. `deliver` delivers a request, and
 * `exchange` also its reply. `wake` and `sound` run a server's clock until it sends a request. `some` picks a random count, and
 * `round` counts the repetitions of a scenario.
 */
import type { GraderMessage } from '../actions.js'
import { addressedTo, type Scenario, type ScenarioDirector } from '../director.js'
import { replyWaitMs } from '../reactions.js'
import { applySome } from './mixed.js'
import { campaignPast, keepDelivering, learnFromReply } from './reactions.js'

export const snapshotScenarios: readonly Scenario[] = [
  {
    name: 'an old snapshot arrives after newer entries',
    play(d) {
      const { a, b, voters } = d.cast
      leaveBehind(d, d.round % 6 === 5 ? 24 : d.some(1, 3))
      d.commit(a, [b])
      const old = d.sim.messages.filter(isSnapshotRequest)
      d.commit(a, [b, ...voters.slice(1)], d.some(1, 2))
      if (d.round % 4 < 3) d.announceCommit(a, [b])
      if (d.round > 1 && d.chance(0.5)) d.snapshot(b)
      for (const request of old.slice(0, 1)) d.deliver(request)
      if (d.round > 1 && d.chance(0.5)) d.restart(b)
      d.elect(b, d.allBut(a))
    },
  },
  {
    name: 'a snapshot arrives after the follower has caught up by entries',
    play(d) {
      const { a, b, voters } = d.cast
      d.install(a)
      d.submit(a, d.some(1, 2))
      d.wake(a)
      const slow = d.requests(a, [b])
      d.replicate(a, voters)
      if (d.sim.commits.latest.number < d.sim.commands) d.wake(a)
      d.snapshot(a)
      const late = d.wake(a).filter(isSnapshotRequest)
      d.loseAll()
      for (const request of slow) d.exchange(request)
      d.loseAll()
      d.commit(a, [b, ...voters.slice(1)], d.some(1, 2))
      if (d.round % 4 < 3) d.announceCommit(a, [b])
      for (const request of late) d.deliver(request)
      d.elect(b, d.allBut(a))
    },
  },
  {
    name: "a snapshot covers only the beginning of a follower's log",
    play(d) {
      const { a, b, voters } = d.cast
      d.install(a)
      d.submit(a, d.some(1, 3))
      d.wake(a)
      const early = d.requests(a, voters)
      d.submit(a, d.some(1, 3))
      d.wake(a)
      for (const request of d.requests(a, [b])) d.deliver(request)
      for (const request of early) d.exchange(request)
      d.sound(a)
      d.snapshot(a)
      d.loseAll()
      for (const request of d.wake(a).filter(isSnapshotRequest)) d.deliver(request)
      if (d.round % 4 >= 2) d.restart(b)
      d.elect(b, d.allBut(a))
    },
  },
  {
    name: 'a follower crashes right after it has installed a snapshot',
    play(d) {
      const { a, b } = d.cast
      leaveBehind(d, d.some(1, 3))
      for (const request of d.wake(a).filter(isSnapshotRequest)) d.exchange(request, d.round % 4 < 2 ? 'reply' : 'store')
      if (d.round >= 8) d.heartbeat(a, [b])
      d.elect(b, d.allBut(a))
    },
  },
  {
    name: 'a snapshot replaces a diverged log',
    play(d) {
      const { a, b, voters } = d.cast
      d.install(a)
      d.submit(a, d.some(4, 8))
      d.elect(b, voters)
      d.commit(b, voters, d.some(1, 5))
      d.heartbeat(b, voters)
      for (const id of [b, ...voters]) d.snapshot(id)
      d.loseAll()
      d.heartbeat(b, [a])
      d.elect(a, voters)
    },
  },
  {
    name: 'a follower is far behind, and then all servers restart from snapshots',
    play(d) {
      leaveBehind(d, d.round < 2 ? 24 : d.some(1, 5))
      d.settle()
      for (const id of d.all) if (d.round === 0 || d.chance(0.7)) d.snapshot(id)
      for (const id of d.all) d.restart(id)
    },
  },
  {
    name: "a request begins before the follower's snapshot, and brings new entries",
    play(d) {
      const { a, b, voters } = d.cast
      d.install(a)
      d.commit(a, voters)
      // The follower's replies are lost, so the leader sends the same entries again.
      d.wake(a)
      for (const request of d.requests(a, [b])) d.deliver(request)
      d.wait(b, replyWaitMs)
      d.snapshot(b)
      d.loseAll()
      d.commit(a, [b, ...voters.slice(1)], d.some(1, 2))
      d.sound(a)
      d.elect(b, d.allBut(a))
    },
  },
  {
    name: 'a voter takes a snapshot, and restarts',
    play(d) {
      const { a, b, voters } = d.cast
      applySome(d)
      const [first, second] = [d.campaign(a), d.campaign(b)]
      for (const request of addressedTo(first, voters)) d.exchange(request)
      d.sound(a)
      for (const voter of voters) {
        d.snapshot(voter)
        d.restart(voter)
      }
      for (const request of addressedTo(second, voters)) d.exchange(request)
      d.sound(b)
    },
  },
  {
    name: 'a voter installs a snapshot, and restarts',
    play(d) {
      const { a, b, voters } = d.cast
      leaveBehind(d, d.some(1, 3))
      d.restart(a)
      d.forgetLeader(d.allBut(a))
      const [first, second] = [d.campaign(a), d.campaign(voters[0])]
      for (const request of first) d.exchange(request)
      d.sound(a)
      d.replicate(a, [b])
      d.restart(b)
      for (const request of second) d.exchange(request)
    },
  },
  {
    name: 'a deposed leader sends a snapshot',
    play(d) {
      const { a, b, voters } = d.cast
      leaveBehind(d, d.some(1, 3))
      const [stale] = addressedTo(d.wake(a), [b])
      d.forgetLeader([b, ...voters])
      for (const request of addressedTo(d.campaign(voters[0]), [b])) d.deliver(request)
      if (d.round < 8) learnFromReply(d, a, b)
      if (stale === undefined) return
      // `pester` repeats the stale request, which must not delay the receiver's election.
      d.perform({ kind: 'pester', message: stale.name })
      d.install(voters[0])
      d.commit(voters[0], d.allBut(voters[0]))
      d.install(b)
      // `disturb` delivers it to the new leader, which must not step down.
      d.perform({ kind: 'disturb', message: stale.name })
    },
  },
  {
    name: 'a follower receives nothing but snapshots',
    play(d) {
      const { a, b, voters } = d.cast
      // In some rounds, the first snapshot also brings a new term, or reaches a candidate or a leader.
      if (d.round % 3 === 1) d.campaign(b)
      if (d.round % 3 === 2) d.install(b)
      d.elect(a, voters)
      d.commit(a, voters, d.some(1, 3))
      d.sound(a)
      d.snapshot(a)
      const [request] = addressedTo(d.wake(a), [b])
      if (request === undefined || d.round < 6) return keepDelivering(d, request)
      d.deliver(request)
      d.examine(b)
    },
  },
  {
    name: 'the reply to a snapshot arrives after the leader has appended more',
    play(d) {
      const { a, b, voters } = d.cast
      leaveBehind(d, d.some(1, 3))
      const late = d
        .wake(a)
        .filter(isSnapshotRequest)
        .flatMap((request) => d.deliver(request))
      d.commit(a, voters, d.some(0, 2))
      d.sound(a)
      d.snapshot(a)
      d.submit(a)
      for (const reply of late) d.deliver(reply)
      d.sound(a)
      d.settle([a, b, ...voters.slice(1)])
    },
  },
  {
    name: 'a snapshot replaces a diverged log, and a candidate with that log asks for a vote',
    size: 5,
    play(d) {
      d.install(1)
      d.commit(1, [2], d.some(4, 6))
      d.elect(3, [4, 5])
      // A pre-vote would stop the candidate after the commit.
      d.forgetLeader([1, 4, 5])
      const early = campaignPast(d, 2, 3)
      d.commit(3, [4, 5])
      d.sound(3)
      d.snapshot(3)
      d.loseAll()
      d.heartbeat(3, [1])
      d.forgetLeader([1])
      for (const request of early) d.exchange(request)
    },
  },
]

function isSnapshotRequest({ rpc, replyTo }: GraderMessage): boolean {
  return rpc.kind === 'installSnapshot' && replyTo === undefined
}

/** The leader commits without `b`, and takes a snapshot. */
function leaveBehind(d: ScenarioDirector, commands: number): void {
  const { a, b, voters } = d.cast
  d.install(a)
  d.commit(a, voters, commands)
  const heartbeats = addressedTo(d.wake(a), [b])
  d.snapshot(a)
  // A leader that raises nextIndex as it sends (thesis §10.2.2) needs a rejection to learn that `b` is behind.
  for (const request of heartbeats)
    if (request.rpc.kind === 'appendEntries' && request.rpc.index > d.sim.checker.of(b).promisedIndex) d.exchange(request)
  d.loseAll()
}
