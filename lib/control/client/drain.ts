import { isSkeinError, SkeinError } from '../../base/errors.js'
import { defaultDrainTimeoutMs } from '../../model/tasks/rollout.js'
import { deadlineMsMax } from '../../protocol/contract/call.js'
import { headOf } from '../../protocol/contract/call-options.js'
import type { ControlCaller } from '../../protocol/contract/control.js'
import type { DrainCall, Node, Nodes } from '../../protocol/contract/nodes.js'
import { readParams } from '../../protocol/contract/read-params.js'

/** Asks the leader to move all tasks off the node `ref` (a name or id), without waiting for that. */
export async function requestDrain(caller: ControlCaller, ref: string, o: DrainCall | undefined): Promise<Node> {
  const head = headOf('nodes.drain', o, ['wait', 'timeoutMs', 'moveVolumes', 'onProgress', 'force'])
  const params = readParams(
    'nodes.availability',
    { ref, availability: 'drain', ...(o?.force !== undefined && { force: o.force }) },
    'nodes.drain',
  )
  const holdMs = holdMsOf(o ?? {})
  return await forcing({ ...params, ...(holdMs !== undefined && { holdMs }) }, (sent) =>
    caller.call('nodes.availability', sent, head),
  )
}

/** Changes a node's labels, which evicts the tasks whose constraints it then fails. */
export async function requestLabels(caller: ControlCaller, ...[ref, labels, o]: Parameters<Nodes['label']>): Promise<Node> {
  const head = headOf('nodes.label', o, ['force'])
  const params = readParams('nodes.label', { ref, labels, ...(o?.force !== undefined && { force: o.force }) })
  return await forcing(params, (sent) => caller.call('nodes.label', sent, head))
}

/** A manager of 0.10.0 does not know `force`, and refuses nothing that it allows. */
export async function forcing<Params extends { readonly force?: boolean | undefined }, Result>(
  { force, ...params }: Params,
  send: (params: Omit<Params, 'force'>) => Promise<Result>,
): Promise<Result> {
  if (force === undefined || force === false) return await send(params)
  return await send({ ...params, force }).catch((error: unknown) => {
    if (isSkeinError(error, 'ERR_SKEIN_INVALID_OPTION') && error.detail.option === 'force') return send(params)
    throw error
  })
}

/** How long the drain lets tasks keep running that no other node can take. Undefined means that they are stopped at once. */
function holdMsOf({ wait, timeoutMs, deadlineMs = deadlineMsMax }: DrainCall): number | undefined {
  // Leave half of the caller's deadline for stopping the tasks.
  if (timeoutMs === undefined) return wait === true ? Math.min(defaultDrainTimeoutMs, Math.floor(deadlineMs / 2)) : undefined
  if (Number.isInteger(timeoutMs) && timeoutMs >= 0 && timeoutMs <= deadlineMsMax) return timeoutMs
  const message = `timeoutMs: expected a whole number of milliseconds from 0 to ${deadlineMsMax}, got ${timeoutMs}`
  throw new SkeinError('ERR_SKEIN_INVALID_OPTION', message, { option: 'timeoutMs', got: timeoutMs })
}
