/**
 * The crash scenarios with which the grader tests that a student's Raft persists its term, vote and log. They only cause events;
 * the simulation's checkers detect violations.
 *
 * `d.cast` has two rivals and enough voters for a majority, and `d.round` counts a scenario's repetitions.
 * `exchange(request, 'reply')` delivers a request and its reply, and crashes the receiver right after it replies. `campaign`
 * starts an election and returns its undelivered requests, and `install` elects a leader that all follow. `wake` and `sound` run
 * a server's clock until it sends a request. `examine` restarts a server, and makes it reveal its term, vote and log.
 */
import { addressedTo, type Scenario, type ScenarioDirector } from '../director.js'
import { rejectNewerCandidate } from './reactions.js'

export const persistenceScenarios: readonly Scenario[] = [
  {
    name: 'a voter crashes right after its reply',
    play(d) {
      const { a, b, voters } = d.cast
      const knowsTerm = d.round % 4 >= 2
      if (knowsTerm) for (const id of [a, b]) d.campaign(id)
      const [first, second] = [d.campaign(a), d.campaign(b)]
      // The voters learn of the term from a rejection, so that the vote is the only change to store.
      if (knowsTerm) for (const voter of voters) for (const request of addressedTo(d.campaign(voter), [a])) d.exchange(request)
      for (const request of addressedTo(first, voters)) d.exchange(request, 'reply')
      d.sound(a)
      for (const request of addressedTo(second, voters)) d.exchange(request)
      d.sound(b)
    },
  },
  {
    name: 'a new leader crashes, and a rival of the same term asks for its vote',
    play(d) {
      const { a, b, voters } = d.cast
      const [first, second] = [d.campaign(a), d.campaign(b)]
      for (const request of addressedTo(first, voters)) d.exchange(request)
      if (!d.leads(a)) d.wake(a)
      d.restart(a)
      for (const request of second) d.exchange(request)
      d.sound(b)
    },
  },
  {
    name: 'a follower crashes right after its reply',
    play(d) {
      const { a, b, voters } = d.cast
      if (d.round % 4 >= 2) {
        // The new entry replaces one, so the length of the log stays the same.
        d.install(voters[0])
        d.submit(voters[0])
        d.elect(a, [b, ...d.all.slice(3)])
        if (d.round >= 8) {
          // The new entry may be a no-op, whose loss a later entry would fix.
          for (const request of d.requests(a, voters)) d.exchange(request, 'reply')
          d.heartbeat(a, voters)
        }
      } else d.install(a)
      d.submit(a)
      for (const voter of voters) replicateWithCrashes(d, a, voter)
      d.sound(a)
      d.elect(voters[0], d.allBut(a))
    },
  },
  {
    name: 'the leader crashes right after it commits',
    play(d) {
      const { a, b, voters } = d.cast
      d.install(a)
      d.submit(a)
      if (d.round % 4 < 2) d.replicate(a, voters)
      else {
        const replies = d.requests(a, voters).flatMap((request) => d.deliver(request))
        for (const reply of replies) d.deliver(reply, reply === replies.at(-1) ? 'apply' : undefined)
      }
      if (d.sim.commits.latest.number === 0) d.wake(a)
      d.restart(a)
      d.elect(a, [b, ...d.all.slice(4)])
    },
  },
  {
    name: 'a follower restarts, and hears from a deposed leader',
    size: 5,
    play(d) {
      d.install(1)
      d.submit(1)
      d.wake(1)
      const stale = d.requests(1, [5])
      d.elect(2, [3, 4])
      d.wake(2)
      for (const request of d.requests(2, [5])) d.exchange(request, 'reply')
      for (const request of stale) d.exchange(request)
    },
  },
  {
    name: 'all servers restart',
    play(d) {
      d.install(1)
      d.commit(1, d.allBut(1), d.some(1, 4))
      d.heartbeat(1, d.allBut(1))
      for (const id of d.all) d.restart(id)
    },
  },
  {
    name: 'a voter refuses a candidate of a newer term, and restarts',
    play(d) {
      rejectNewerCandidate(d)
      d.examine(d.cast.voters[0])
    },
  },
]

/** The follower crashes after each reply, until it has acknowledged the latest command. */
function replicateWithCrashes(d: ScenarioDirector, leader: number, follower: number): void {
  for (let attempt = 0; attempt < 12 && !d.has(follower, leader, d.sim.commands); attempt++) {
    const [request] = d.requests(leader, [follower])
    if (request === undefined) d.wake(leader)
    else d.exchange(request, 'reply')
  }
}
