/**
 * The election scenarios with which the grader tests a student's Raft. They only cause events; the simulation's checkers detect
 * violations.
 *
 * `d.cast` has two rivals and enough voters for a majority, and `d.round` counts a scenario's repetitions. `campaign` starts an
 * election and returns its undelivered requests, and `install` elects a leader that all follow. `deliver` delivers a request, and
 * `exchange` also its reply. `wake` and `sound` run a server's clock until it sends a request. `pester` checks that a repeated
 * message does not delay an election, and `disturb` that an old one does not depose a leader.
 */
import { addressedTo, type Scenario } from '../director.js'
import { leaderStickinessTimeouts, momentMs } from '../reactions.js'
import { campaignPast, keepDelivering, learnFromReply, momentsPerTimeout } from './reactions.js'

export const healthyStart: Scenario = { name: 'the servers start on a healthy network', play: () => undefined }

export const electionScenarios: readonly Scenario[] = [
  healthyStart,
  {
    name: 'two candidates ask the same voters in one term',
    play(d) {
      const { a, b, voters } = d.cast
      const [first, second] = [d.campaign(a), d.campaign(b)]
      for (const request of addressedTo(first, voters)) d.exchange(request)
      if (d.round > 1) d.heartbeat(a, d.chance(0.5) ? voters : [])
      for (const request of addressedTo(second, d.round % 4 === 2 ? [a] : voters)) d.exchange(request)
      d.sound(b)
    },
  },
  {
    name: 'votes arrive one election late',
    play(d) {
      const { a, b, voters } = d.cast
      const late = addressedTo(d.campaign(a), voters).flatMap((request) => d.deliver(request))
      d.campaign(a)
      d.elect(b, voters)
      for (const reply of late) d.deliver(reply)
      d.sound(a)
    },
  },
  {
    name: 'one vote arrives twice',
    size: 5,
    play(d) {
      const [first, second] = [d.campaign(1), d.campaign(2)]
      for (const request of addressedTo(second, [4, 5])) d.exchange(request)
      for (const request of addressedTo(first, [3])) {
        const replies = d.deliver(request)
        for (const reply of [...replies, ...(d.round % 2 === 0 ? replies : d.deliver(request))]) d.deliver(reply)
      }
      d.sound(1)
    },
  },
  {
    name: 'a deposed leader keeps sending heartbeats',
    play(d) {
      const { a, b, voters } = d.cast
      d.install(a)
      const [heartbeat] = addressedTo(d.wake(a), voters)
      d.elect(b, voters)
      if (heartbeat !== undefined) d.perform({ kind: 'pester', message: heartbeat.name })
    },
  },
  {
    name: 'a candidate that cannot win keeps asking',
    play(d) {
      const { a, b, voters } = d.cast
      const [hopeless] = addressedTo(d.campaign(b), voters)
      if (d.round % 4 >= 2) d.campaign(a)
      for (const request of addressedTo(d.campaign(a), voters)) d.deliver(request)
      if (hopeless === undefined) return
      const [rejection] = d.deliver(hopeless)
      d.perform({ kind: 'pester', message: hopeless.name })
      if (rejection !== undefined) d.perform({ kind: 'pester', message: rejection.name })
    },
  },
  {
    name: 'the leader is cut off, and returns',
    play(d) {
      d.install(1)
      // `settle` gives the other servers a healthy network, on which they must elect a leader.
      d.settle(d.allBut(1).slice(-d.sim.checker.majority))
    },
  },
  {
    name: 'a leader or a candidate learns of a newer term from a reply',
    play(d) {
      const { a, b } = d.cast
      d.campaign(b)
      if (d.round % 3 !== 1) d.install(a)
      // Let enough time pass that the followers no longer refuse a pre-vote because of their leader.
      d.forgetLeader(d.allBut(a))
      for (let ahead = 0; ahead < 3; ahead++) campaignPast(d, b, a)
      learnFromReply(d, a, b)
    },
  },
  {
    name: 'a server grants one vote after another, some of them twice',
    play(d) {
      const { a, b } = d.cast
      const { options } = d.sim
      const [own] = d.round % 4 >= 2 ? addressedTo(d.campaign(b), [a]) : []
      // Each wait is shorter than an election timeout, but together they outlast one. So every vote must reset the timer.
      for (let done = 0; done < momentsPerTimeout; done++) {
        const [request] = addressedTo(campaignPast(d, a, b), [b])
        if (request === undefined) return
        if (own !== undefined) {
          // The voter learns of the term long before, in case a newer term resets its timer too.
          d.exchange(own)
          d.wait(b, d.some(0, options.timeoutMs))
        }
        d.deliver(request)
        if (done === 0) d.deliver(request)
        d.wait(b, momentMs(options))
      }
    },
  },
  {
    name: 'a candidate loses, and hears the winner',
    play(d) {
      const { a, b, voters } = d.cast
      const [first] = [d.campaign(a), d.campaign(b)]
      for (const request of addressedTo(first, voters)) d.exchange(request)
      // Repeat the winner's heartbeat for longer than an election timeout. The receiver must not start an election.
      keepDelivering(d, addressedTo(d.wake(a), d.round % 4 < 2 ? [b] : voters)[0])
      for (const request of addressedTo(first, [b])) d.deliver(request)
    },
  },
  {
    name: 'a new leader gets no replies, and a rival of the same term asks for its vote',
    play(d) {
      const { a, b, voters } = d.cast
      const [first, second] = [d.campaign(a), d.campaign(b)]
      for (const request of addressedTo(first, voters)) d.exchange(request)
      // The leader may step down at any of these moments (thesis §6.2), and soon campaigns again.
      for (let done = 0; done < 4 * leaderStickinessTimeouts; done++) {
        d.wait(a, Math.ceil(d.sim.options.timeoutMs / 4))
        for (const request of second) d.exchange(request)
      }
      d.sound(b)
    },
  },
  {
    name: 'old messages reach a leader',
    play(d) {
      const { a, b, voters } = d.cast
      for (const request of d.campaign(a)) d.deliver(request)
      d.install(b)
      d.wake(b)
      d.forgetLeader(voters)
      const [first] = [d.campaign(a), d.campaign(voters[0])]
      for (const request of first) d.exchange(request)
      d.install(a)
      for (const { name } of addressedTo(d.sim.messages, [a]).slice(0, 24)) d.perform({ kind: 'disturb', message: name })
    },
  },
]
