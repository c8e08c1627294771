import { SkeinError } from '../../base/errors.js'
import { defaultDrainTimeoutMs } from '../../model/tasks/rollout.js'
import { deadlineMsMax } from '../../protocol/contract/call.js'
import { headOf } from '../../protocol/contract/call-options.js'
import type { ControlCaller } from '../../protocol/contract/control.js'
import type { DrainCall, Node } from '../../protocol/contract/nodes.js'
import { readParams } from '../../protocol/contract/read-params.js'

/** Asks the leader to move all tasks off the node `ref` (a name or id), without waiting for that. */
export async function requestDrain(caller: ControlCaller, ref: string, o: DrainCall | undefined): Promise<Node> {
  const head = headOf('nodes.drain', o, ['wait', 'timeoutMs', 'moveVolumes', 'onProgress'])
  const params = readParams('nodes.availability', { ref, availability: 'drain' })
  const holdMs = holdMsOf(o ?? {})
  return await caller.call('nodes.availability', { ...params, ...(holdMs !== undefined && { holdMs }) }, head)
}

/** How long the drain lets tasks keep running that no other node can take. Undefined means that they are stopped at once. */
function holdMsOf({ wait, timeoutMs, deadlineMs = deadlineMsMax }: DrainCall): number | undefined {
  // Leave half of the caller's deadline for stopping the tasks.
  if (timeoutMs === undefined) return wait === true ? Math.min(defaultDrainTimeoutMs, Math.floor(deadlineMs / 2)) : undefined
  if (Number.isInteger(timeoutMs) && timeoutMs >= 0 && timeoutMs <= deadlineMsMax) return timeoutMs
  const message = `timeoutMs: expected a whole number of milliseconds from 0 to ${deadlineMsMax}, got ${timeoutMs}`
  throw new SkeinError('ERR_SKEIN_INVALID_OPTION', message, { option: 'timeoutMs', got: timeoutMs })
}
