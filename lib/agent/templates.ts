import { hostname, machine, platform } from 'node:os'
import type { AssignedTask } from '../contract/peers/session.js'
import { isContainer } from '../model/driver-abilities.js'
import { fillTask, fillTemplates, type TaskFacts } from '../model/task-templates.js'

/** The task's spec, with templates such as `{{.Task.Slot}}` expanded. */
export function filledSpec({ id, service, serviceName, slot, spec }: AssignedTask, node: string): AssignedTask['spec'] {
  const facts: TaskFacts = {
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
  const filled = fillTask(spec, (text) => fillTemplates(text, facts))
  return spec.payload === undefined ? filled : { ...filled, env: { ...filled.env, SKEIN_PAYLOAD: spec.payload } }
}
