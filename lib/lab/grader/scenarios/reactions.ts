/**
 * Steps shared by the Raft grader's scenarios, which test whether a server adopts newer terms and resets its election timer. They
 * only cause events; the simulation's checkers detect violations.
 *
 * `d` drives the simulated servers. `campaign` starts an election and returns its undelivered requests, and `install` elects a
 * leader that all follow. `wake` runs a server's clock until it sends a request, and `exchange` delivers a request and its reply.
 * `d.cast` has two rivals and enough voters for a majority, and `d.round` counts a scenario's repetitions.
 */
import type { GraderMessage } from '../actions.js'
import { addressedTo, type ScenarioDirector } from '../director.js'
import { leaderStickinessTimeouts, momentMs } from '../reactions.js'

/** This many waits of `momentMs`, a sixteenth of the measured timeout, outlast any election timeout. */
export const momentsPerTimeout = 22

/** The request arrives again and again, and the receiver's election timer must not run out. */
export function keepDelivering(d: ScenarioDirector, request: GraderMessage | undefined): void {
  if (request === undefined) return
  for (let done = 0; done < momentsPerTimeout; done++) {
    d.deliver(request)
    d.wait(request.to, momentMs(d.sim.options))
  }
}

/** `id` sends its next request to `ahead`, whose reply has a newer term. Then `id` has to show its own term. */
export function learnFromReply(d: ScenarioDirector, id: number, ahead: number): void {
  const request = addressedTo(d.leads(id) ? d.wake(id) : d.campaign(id), [ahead]).at(-1)
  if (request === undefined) return
  d.exchange(request)
  if (d.round % 4 >= 2) d.redeliver(id, ({ rpc }) => rpc.term <= request.rpc.term)
  d.wait(id, 2 * d.sim.options.timeoutMs)
  d.campaign(id)
}

/** `id` campaigns until its term is past that of `other`. Returns its last requests for votes. */
export function campaignPast(d: ScenarioDirector, id: number, other: number): GraderMessage[] {
  const { checker } = d.sim
  let requests = d.campaign(id)
  for (let attempt = 0; attempt < 12 && checker.of(id).term <= checker.of(other).term; attempt++) requests = d.campaign(id)
  return requests
}

/**
 * A candidate with a newer term but an older log asks voters that have not heard from their leader for a long time. They must
 * adopt its term, and refuse their votes.
 */
export function rejectNewerCandidate(d: ScenarioDirector): void {
  const { a, b, voters } = d.cast
  d.install(a)
  // A pre-vote would stop the candidate after the commit.
  d.forgetLeader(d.allBut(a))
  const early = d.campaign(b)
  d.commit(a, voters)
  for (const voter of voters) d.wait(voter, leaderStickinessTimeouts * d.sim.options.timeoutMs)
  for (const request of addressedTo([...early, ...campaignPast(d, b, voters[0])], voters)) d.deliver(request)
}
