/**
 * The client's `services.rebalance`, which asks the leader to redistribute a service's tasks across the nodes. With `wait`, it
 * polls until that has finished.
 */
import { SkeinError } from '../../base/errors.js'
import { pause } from '../../base/pause.js'
import { retryClassOf } from '../../base/retry.js'
import { isAlreadyRebalancing, type RebalancePlan, tasksText } from '../../model/tasks/rebalance.js'
import type { WaitingCall } from '../../protocol/contract/call.js'
import { signalOf } from '../../protocol/contract/call-options.js'
import type { Service } from '../../protocol/contract/service-state.js'
import { type ClientCalls, waitingCallOptions } from './calls.js'

const pollMs = 250
/** How long to keep polling without a fresh response, so that the wait survives an election or a manager's restart. */
const unansweredMaxMs = 60_000

/** The leader gives every move a deadline, so the wait needs none of its own. */
export async function rebalance({ call, clock }: ClientCalls, ref: string, o: WaitingCall | undefined): Promise<RebalancePlan> {
  const endMs = clock.now() + (o?.deadlineMs ?? Number.POSITIVE_INFINITY)
  const plan = await call('services.rebalance', { ref }, o, waitingCallOptions)
  if (o?.wait !== true || (plan.count === 0 && !isAlreadyRebalancing(plan))) return plan
  for (let respondedAtMs = clock.now(); ; await pause(clock, pollMs, o.signal)) {
    const service = await call('services.get', { ref }, signalOf(o)).catch((error: unknown) => {
      const mayWait = clock.now() < Math.min(endMs, respondedAtMs + unansweredMaxMs)
      if (!mayWait || o.signal?.aborted || retryClassOf(error) === undefined) throw error
    })
    if (service === undefined) continue
    const { state = 'done', moved = 0, reason } = service.rebalance ?? {}
    if (service.stale !== true) {
      respondedAtMs = clock.now()
      if (state === 'done') return plan
      if (state === 'stopped') throw unfinished(service, `has stopped after ${tasksText(moved)}: ${reason}`)
    }
    if (clock.now() >= Math.min(endMs, respondedAtMs + unansweredMaxMs))
      throw unfinished(service, `did not finish in time, and continues in the background; ${tasksText(moved)} moved so far`)
  }
}

function unfinished({ name, running, desired }: Service, message: string): SkeinError<'ERR_SKEIN_NOT_CONVERGED'> {
  return new SkeinError('ERR_SKEIN_NOT_CONVERGED', `${name}: the rebalance ${message}`, { service: name, running, desired })
}
