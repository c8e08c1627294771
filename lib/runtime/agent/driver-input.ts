/** Converts the leader's assignment of a task into a driver's input, with templates, ports, secrets and configs filled in. */
import type { AssignedTask } from '../../protocol/contract/peers/session.js'
import type { Assigned } from '../drivers/driver.js'
import { withOwnPorts, withServiceVariables } from './task-traffic.js'
import { filledSpec } from './templates.js'

/** `workingDir` is where the task's own files are unpacked. */
export type TaskPayloads = Pick<Assigned, 'secrets' | 'configs'> & { readonly workingDir?: string | undefined }

/**
 * Builds the argument of a driver's `prepare`. `isHeld` marks a task that is prepared early and must not start yet. `genericIds`
 * are its GPUs or other counted resources. `hasSlotVolumes` means that its replica (slot) has volumes of its own.
 */
export function assignedOf(
  task: AssignedTask,
  node: string,
  { secrets, configs, workingDir }: TaskPayloads = { secrets: new Map(), configs: new Map() },
): Assigned {
  const { id, service, serviceName, slot } = task
  const spec = withServiceVariables(withOwnPorts(filledSpec(task, node), task.ownPorts), task.serviceVariables)
  return {
    id,
    service,
    serviceName,
    slot: String(slot),
    spec: workingDir === undefined ? spec : { ...spec, workingDir },
    secrets,
    configs,
    ...(task.genericIds && { genericIds: task.genericIds }),
    ...(task.desired === 'ready' && { isHeld: true }),
    ...(task.hasSlotVolumes && { hasSlotVolumes: true }),
  }
}
