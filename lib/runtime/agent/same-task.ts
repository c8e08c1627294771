/**
 * Lets the agent check that a task that it already has is the same as the one now assigned under its id. A manager whose disk was
 * restored from an earlier snapshot reuses task ids. Pure.
 */

import { resolvedTaskFields } from '../../model/spec/resolved-fields.js'
import { comparisonOf } from '../../model/spec/spec-change.js'
import { isTerminal, type TaskState } from '../../model/tasks/task.js'
import type { AssignedTask } from '../../protocol/contract/peers/session.js'

/** Compares two task specs by the fields whose change makes a deploy replace the task. */
const isSameProgram = comparisonOf({ level: 1, change: 'replace', fields: resolvedTaskFields }, ['replace'])

export function isAsAssigned(present: AssignedTask, assigned: AssignedTask): boolean {
  // The parts of the spec that the leader has filled in from labels: `env.NAME`, `mounts` or `hostname`.
  const { labelled = [] } = assigned
  return isSameProgram(comparablePart(present, labelled), comparablePart(assigned, labelled))
}

/** Whether a task can serve as the one that a restored manager has created under its id. */
export function canContinue(present: AssignedTask, state: TaskState, isStopping: boolean, assigned: AssignedTask): boolean {
  // For a run of a scheduled job, the time at which it was due.
  const time = present.spec.env.SKEIN_SCHEDULED_FOR
  if (time !== assigned.spec.env.SKEIN_SCHEDULED_FOR || !isAsAssigned(present, assigned)) return false
  // Only a scheduled time proves that the completed work is the work that is asked for now.
  return isTerminal(state) ? state === 'complete' && time !== undefined : !isStopping
}

/** Leaves out what the leader fills in from records that may change while the task runs: labels, networks and a job's runs. */
function comparablePart({ spec }: AssignedTask, labelled: readonly string[]): unknown {
  const { SKEIN_SCHEDULED_FOR: _, ...env } = spec.env
  const lasting = {
    ...spec,
    env: Object.fromEntries(Object.entries(env).filter(([name]) => !labelled.includes(`env.${name}`))),
    networks: spec.networks.map(({ id, routed }) => ({ id, routed })),
    ...(labelled.includes('mounts') && { mounts: undefined }),
    ...(labelled.includes('hostname') && { container: { ...spec.container, hostname: undefined } }),
  }
  // An unset field is missing, undefined or null, depending on whether it came from this process, a link or the disk.
  return JSON.parse(JSON.stringify(lasting, (_key, value: unknown) => value ?? undefined))
}
