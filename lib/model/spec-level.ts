/** Which specs releases 0.1.0 and 0.2.0 understand. The lists here are closed: every other field needs level 3. */
import type { ResolvedServiceSpec, ServiceSpec } from './service.js'

const firstTaskFields = [
  'driver',
  'command',
  'env',
  'workingDir',
  'stopSignal',
  'stopGraceMs',
  'selfFenceAfterMs',
  'secrets',
  'configs',
  'networks',
  'options',
]

/** The level that all managers must understand before this spec is stored. */
export function levelOfSpec(spec: ServiceSpec): number {
  const { task } = spec
  const isFirst =
    hasOnly(spec, ['name', 'labels', 'task', 'mode', 'placement', 'restart']) &&
    hasOnly(spec.mode, ['replicas']) &&
    hasOnly(spec.placement, ['constraints', 'spread', 'maxPerNode']) &&
    hasOnly(task, [...firstTaskFields, 'resources']) &&
    hasOnly(task.resources?.limit, ['cpus', 'memoryBytes']) &&
    [...(task.secrets ?? []), ...(task.configs ?? [])].every(
      (use) => typeof use === 'string' || hasOnly(use, ['secret', 'config', 'target']),
    )
  return isFirst ? 1 : 3
}

/** Whether a worker below level 3 would ignore a part of this task. */
export function hasLaterFields(task: ResolvedServiceSpec['task']): boolean {
  return !hasOnly(task, [...firstTaskFields, 'reserve', 'limit'])
}

function hasOnly(value: object | string | undefined, fields: readonly string[]): boolean {
  if (typeof value === 'string') return false
  return Object.entries(value ?? {}).every(([name, field]) => field === undefined || fields.includes(name))
}
