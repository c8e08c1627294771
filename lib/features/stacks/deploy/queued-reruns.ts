/**
 * A stack rollback reruns migration jobs, but does not stop a migration that is still running, so the rerun is queued behind it.
 * The client waits a limited time for such reruns to begin, and then only warns.
 */

import { pause } from '../../../base/pause.js'
import type { Workflow } from '../../../control/client/workflow.js'
import type { Service } from '../../../protocol/contract/service-state.js'

/** The same limit as for other waits that make no progress. */
const progressTimeoutMs = 60_000
const pollMs = 250

/** Whether the service waits for an earlier run of a migration to finish. `gate` describes what keeps a service from starting. */
export function isQueued({ gate }: Service): boolean {
  return gate?.previousRunOf !== undefined
}

/** Resolves with the names of the services that still wait, and warns of each. */
export async function awaitPreviousRuns(flow: Workflow, services: readonly Service[]): Promise<readonly string[]> {
  const { clock, cluster } = flow
  // Part of the caller's time is left for the reruns themselves.
  const endMs = clock.now() + Math.min(progressTimeoutMs, (flow.remainingMs ?? Infinity) / 2)
  let queued = services.filter(isQueued)
  for (const { name, why } of queued) flow.note('rollout', `the services are restored; ${name} ${why}`)
  while (queued.length > 0 && clock.now() < endMs) {
    await pause(clock, pollMs, flow.call.signal)
    flow.throwIfAborted()
    // Treat a failed read as no change, so that the wait survives a leader election.
    queued = (await Promise.all(queued.map((each) => cluster.services.get(each.id, flow.call).catch(() => each)))).filter(
      isQueued,
    )
  }
  for (const { name, why } of queued) flow.warn('rollout', `${name} has not run again yet: it ${why}`)
  return queued.map(({ name }) => name)
}
