import { hostname } from 'node:os'
import type { AssignedTask } from '../api/session.js'
import { fillTemplates, type TaskFacts } from '../model/task-templates.js'

/** The task's environment variables, with templates such as `{{.Task.Slot}}` expanded. */
export function filledEnv(
  { id, service, serviceName, slot, spec }: AssignedTask,
  node: string,
): Readonly<Record<string, string>> {
  const facts: TaskFacts = {
    'Service.ID': service,
    'Service.Name': serviceName,
    'Node.ID': node,
    'Node.Hostname': hostname(),
    'Task.ID': id,
    'Task.Name': `${serviceName}.${slot}`,
    'Task.Slot': String(slot),
  }
  return Object.fromEntries(Object.entries(spec.env).map(([name, value]) => [name, fillTemplates(value, facts)]))
}
