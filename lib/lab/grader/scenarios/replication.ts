/**
 * The log replication scenarios with which the grader tests a student's Raft. They only cause events; the simulation's checkers
 * detect violations.
 *
 * `d` is a `ScenarioDirector`, and `d.cast` has two rivals and enough voters for a majority. `install` elects a leader that all
 * follow. `submit` gives it commands, and `commit` also replicates them to the given followers. `deliver` delivers a request, and
 * `exchange` also its reply. `wake` and `sound` run a server's clock until it sends a request. `some` picks a random count, and
 * `round` counts the repetitions of a scenario.
 */
import { pick } from '../../../base/random.js'
import type { GraderMessage } from '../actions.js'
import { addressedTo, type Scenario, type ScenarioDirector } from '../director.js'
import { leaderStickinessTimeouts } from '../reactions.js'
import { keepDelivering, rejectNewerCandidate } from './reactions.js'

/**
 * The number of unreplicated entries for each round of the Figure 8 scenario. If new leaders append a no-op, it needs more old
 * entries than one message carries. The largest number exceeds common batch limits.
 */
const backlogs = [1, 1, 5, 2, 20, 3, 130]

export const replicationScenarios: readonly Scenario[] = [
  {
    name: 'an old appendEntries arrives after newer ones',
    play(d) {
      const { a, voters } = d.cast
      d.install(a)
      const from = d.sim.messages.length
      if (d.round % 4 < 2) d.commit(a, voters, d.some(2, 4))
      else {
        d.submit(a, 3)
        for (const request of d.requests(a, voters).reverse()) d.exchange(request)
      }
      d.sound(a)
      for (const voter of voters) {
        const old = d.sim.messages.slice(from).filter(({ to, deliveries }) => to === voter && deliveries > 0)
        const request = d.round < 4 ? old.find(({ rpc }) => rpc.lastIndex > rpc.index) : pick(d.random, old)
        if (request !== undefined && d.round % 4 < 2) d.deliver(request)
      }
      d.elect(voters[0], d.allBut(a))
    },
  },
  {
    name: 'replies arrive after the leader has appended more',
    play(d) {
      const { a, voters } = d.cast
      d.install(a)
      d.commit(a, d.allBut(a), d.some(0, 1))
      d.submit(a, d.some(1, 2))
      d.wake(a)
      const late = d.requests(a, voters).flatMap((request) => d.deliver(request))
      d.submit(a, 4)
      if (d.round > 1) d.wake(a)
      for (const reply of [...late, ...late]) if (d.sim.violations.mistake === undefined) d.deliver(reply)
      d.sound(a)
      d.elect(voters[0], d.allBut(a))
    },
  },
  {
    name: 'a server that lacks a committed entry campaigns',
    play(d) {
      const { a, b, voters } = d.cast
      d.install(a)
      d.commit(a, d.allBut(a), d.some(0, 2))
      // A pre-vote would stop the candidate after the commit. So the last rounds let it pass its pre-vote before.
      if (d.round >= 10) for (const voter of voters) d.wait(voter, leaderStickinessTimeouts * d.sim.options.timeoutMs)
      const early = d.round >= 8 ? addressedTo(d.campaign(b), voters) : []
      d.commit(a, voters)
      d.sound(a)
      for (const request of early) d.exchange(request)
      d.elect(b, voters)
    },
  },
  {
    name: 'a server with a longer but older log campaigns',
    play(d) {
      const { a, b, voters } = d.cast
      d.install(a)
      d.commit(a, d.allBut(a), d.some(0, 1))
      d.submit(a, d.some(3, 6))
      d.elect(b, voters)
      // A pre-vote would stop the candidate after the commit.
      const early = d.round >= 8 ? addressedTo(deposeAndCampaign(d, a, b), voters) : []
      d.commit(b, voters)
      d.sound(b)
      for (const request of early) d.exchange(request)
      d.elect(a, voters)
      d.settle([a, ...voters])
    },
  },
  {
    name: 'an entry of an old term reaches a majority, as in Figure 8',
    play(d) {
      const { a, b, voters } = d.cast
      d.install(a)
      d.commit(a, d.allBut(a), d.some(0, 1))
      const first = d.sim.commands + 1
      d.submit(a, backlogs[d.round] ?? d.some(1, 4))
      d.elect(b, voters)
      d.submit(b)
      d.elect(a, voters)
      d.replicate(a, voters, first)
      d.sound(a)
      d.elect(b, voters)
    },
  },
  {
    name: 'replies from an earlier term reach a leader that was elected again',
    size: 5,
    play(d) {
      d.install(1)
      const from = d.sim.messages.length
      d.commit(1, [2], d.some(4, 6))
      const stale = d.sim.messages.slice(from).filter((message) => message.from === 2 && message.isAccepting)
      d.elect(3, [4, 5])
      d.commit(3, [1])
      d.elect(1, [4, 5])
      d.commit(1, [4], d.some(1, 4))
      for (const reply of d.round % 3 === 2 ? stale.reverse() : stale)
        if (d.sim.violations.mistake === undefined) d.deliver(reply)
      d.sound(1)
      d.elect(3, [2, 5])
    },
  },
  {
    name: 'a follower with a diverged log learns of commits',
    play(d) {
      const { a, b, voters } = d.cast
      d.install(a)
      d.commit(a, d.allBut(a), d.some(0, 2))
      d.wake(a)
      const sent = addressedTo(d.sim.messages, [b]).filter(({ rpc, replyTo }) => rpc.kind === 'appendEntries' && !replyTo)
      // A follower may treat a heartbeat and a request with entries differently.
      const earlier = sent.findLast(({ rpc }) => (d.round % 3 === 1 ? rpc.lastIndex > rpc.index : rpc.lastIndex === rpc.index))
      d.submit(a, d.some(2, 8))
      d.elect(b, voters)
      d.commit(b, voters, d.some(2, 8))
      d.loseAll()
      const request = addressedTo(d.wake(b), [a]).at(-1)
      if (request !== undefined && earlier !== undefined && d.round % 3 < 2) {
        // Deliver the new leader's leaderCommit with the earlier request's entries, which end before the follower's diverged
        // ones.
        d.perform({ kind: 'deliver', message: request.name, entriesOf: earlier.name })
        d.wait(a, Math.ceil(d.sim.options.timeoutMs / 2)) // it may apply entries from a timer
      }
      d.flow(b, [a], { only: ({ from }) => from === b })
    },
  },
  {
    name: 'a voter without a leader refuses a candidate of a newer term',
    play: rejectNewerCandidate,
  },
  {
    name: 'a follower hears its leader, whose requests do not fit its log',
    play(d) {
      const { a, b, voters } = d.cast
      d.install(a)
      d.commit(a, voters, d.some(1, 3))
      d.elect(voters[0], d.allBut(voters[0]))
      if (d.round % 4 >= 2) d.submit(voters[0])
      keepDelivering(d, addressedTo(d.wake(voters[0]), d.round < 8 ? [b] : [a])[0])
    },
  },
  {
    name: 'a follower receives an old leaderCommit, and then leads',
    play(d) {
      const { a, b } = d.cast
      d.install(a)
      d.commit(a, d.allBut(a))
      const old = addressedTo(d.wake(a), [b])
      d.commit(a, d.allBut(a), d.some(1, 3))
      d.announceCommit(a, [b])
      for (const request of old) d.deliver(request)
      d.elect(b, d.allBut(b))
    },
  },
  {
    name: "a request ends before a follower's diverged entries",
    play(d) {
      const { a, b, voters } = d.cast
      // The follower's log is repaired one request at a time. Half way through, it is made to reveal its log or apply entries.
      d.install(a)
      d.commit(a, d.allBut(a), d.some(0, 6))
      d.submit(a, d.some(3, 8))
      d.elect(b, voters)
      const early = addressedTo(d.wake(b), [a])
      d.commit(b, voters, d.some(1, 2))
      for (const request of [...early, ...addressedTo(d.wake(b), [a])]) d.deliver(request)
      d.forgetLeader(voters)
      d.campaign(a)
    },
  },
  {
    name: "copies of a refusal send the leader back to before a follower's diverged entries",
    play(d) {
      const { a, b, voters } = d.cast
      const [leader] = voters
      d.install(a)
      d.commit(a, d.allBut(a), d.some(6, 12))
      d.submit(a, d.some(2, 4))
      d.elect(b, voters)
      d.commit(b, voters)
      d.elect(leader, [b, ...voters.slice(1)])
      d.commit(leader, [b, ...voters.slice(1)])
      const rejections = addressedTo(d.wake(leader), [a]).flatMap((request) => d.deliver(request))
      for (let copies = d.some(8, 14); copies > 0; copies--) for (const rejection of rejections) d.deliver(rejection)
      d.loseAll()
      d.announceCommit(leader, [a])
    },
  },
]

/** The old leader learns of the new one's term, but of none of its entries. Returns its requests for votes. */
function deposeAndCampaign(d: ScenarioDirector, old: number, leader: number): GraderMessage[] {
  d.heartbeat(old, [leader])
  return d.campaign(old)
}
