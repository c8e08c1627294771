import { hostname, machine, platform } from 'node:os'
import { isContainer } from '../../model/nodes/driver-abilities.js'
import { genericVariables } from '../../model/nodes/generic.js'
import { fillTask, fillTemplates, type TemplateValues } from '../../model/tasks/task-templates.js'
import type { AssignedTask } from '../../protocol/contract/peers/session.js'

/**
 * The task's spec, with templates such as `{{.Task.Slot}}` expanded. Its environment also gets the spec's `payload`, and the ids
 * of the generic resources, such as GPUs, that the task has reserved.
 */
export function filledSpec(task: AssignedTask, node: string): AssignedTask['spec'] {
  const { id, service, serviceName, slot, spec, genericIds } = task
  const values: TemplateValues = {
    'Service.ID': service,
    'Service.Name': serviceName,
    'Node.ID': node,
    'Node.Hostname': hostname(),
    'Node.Platform.Architecture': machine(),
    'Node.Platform.OS': platform(),
    'Task.ID': id,
    // As in Swarm, a container's task name is also the container's name.
    'Task.Name': isContainer(spec) ? `${serviceName}.${slot}.${id}` : `${serviceName}.${slot}`,
    'Task.Slot': String(slot),
  }
  const filled = fillTask(spec, (text) => fillTemplates(text, values))
  if (spec.payload === undefined && genericIds === undefined) return filled
  const ids = genericIds && genericVariables(genericIds, { isContainer: isContainer(spec) })
  return { ...filled, env: { ...filled.env, ...ids, ...(spec.payload !== undefined && { SKEIN_PAYLOAD: spec.payload }) } }
}
