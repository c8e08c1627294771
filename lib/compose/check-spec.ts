import { isSkeinError, type SkeinError } from '../base/errors.js'
import { resolveServiceSpec } from '../model/resolve-service.js'
import type { ServiceSpec } from '../model/service.js'
import type { Field } from './fields.js'
import { type Findings, type Note, pathTo } from './notes.js'
import { entryOf, type Source, type SourceEntry } from './source.js'

/** Maps a prefix of a spec path to the stack file key that it came from. */
const keyOfSpecPath: readonly (readonly [string, string])[] = [
  ['task.resources.reserve.cpus', 'deploy.resources.reservations.cpus'],
  ['task.resources.reserve.memoryBytes', 'deploy.resources.reservations.memory'],
  ['task.resources.limit.cpus', 'deploy.resources.limits.cpus'],
  ['task.resources.limit.memoryBytes', 'deploy.resources.limits.memory'],
  ['task.command', 'command'],
  ['task.driver', 'x-skein-driver'],
  ['task.env', 'environment'],
  ['task.secrets', 'secrets'],
  ['task.configs', 'configs'],
  ['task.networks', 'networks'],
  ['task.selfFenceAfterMs', 'x-skein-self-fence-after'],
  ['task.stopGraceMs', 'stop_grace_period'],
  ['task.stopSignal', 'stop_signal'],
  ['task.workingDir', 'working_dir'],
  ['mode.replicas', 'deploy.replicas'],
  ['labels', 'deploy.labels'],
  ['placement.constraints', 'deploy.placement.constraints'],
  ['placement.maxPerNode', 'deploy.placement.max_replicas_per_node'],
  ['placement.spread', 'deploy.placement.preferences'],
  ['restart.attemptsMax', 'deploy.restart_policy.max_attempts'],
  ['restart.delayMs', 'deploy.restart_policy.delay'],
  ['restart.when', 'deploy.restart_policy.condition'],
  ['restart.windowMs', 'deploy.restart_policy.window'],
]

/**
 * Collects all of the model's errors for a spec. The model reports one error at a time, so this removes the faulty part and
 * validates again until nothing new appears.
 * @param named Problems that were already reported. Errors at the same paths are not reported again.
 */
export function checkSpec(spec: ServiceSpec, service: Field, findings: Findings, named: readonly Note[]): void {
  const leftOut = new Set<string>()
  let rest: ServiceSpec = spec
  for (;;) {
    const error = refusalOf(rest)
    if (error === undefined) return
    const specPath = error.detail.path
    const [part = '', key = ''] = specPath.split(/[.[]/)
    if (leftOut.has(`${part}.${key}`)) return
    leftOut.add(`${part}.${key}`)
    rest = without(rest, part, key)
    const [prefix, keyPath] = keyOfSpecPath.find(([beginning]) => specPath.startsWith(beginning)) ?? [specPath, '']
    const path = keyPath === '' ? service.path : `${pathTo(service.path, keyPath)}${specPath.slice(prefix.length)}`
    const why = error.message.startsWith(`${specPath}: `) ? error.message.slice(specPath.length + 2) : error.message
    if (named.some((each) => path.startsWith(each.path) || each.path.startsWith(path))) continue
    findings.problems.push({ path, line: lineAt(service.source, keyPath) ?? service.line, why })
  }
}

function refusalOf(spec: ServiceSpec): SkeinError<'ERR_SKEIN_INVALID_SPEC'> | undefined {
  try {
    resolveServiceSpec(spec)
    return undefined
  } catch (error) {
    if (isSkeinError(error, 'ERR_SKEIN_INVALID_SPEC')) return error
    throw error
  }
}

function without(spec: ServiceSpec, part: string, key: string): ServiceSpec {
  const parts: Record<string, unknown> = { ...spec }
  const inner = parts[part]
  if (part === 'name') parts[part] = 'name'
  else if (typeof inner === 'object' && inner !== null) parts[part] = { ...inner, [key]: undefined }
  return parts as unknown as ServiceSpec // the same object without one part
}

function lineAt(source: Source, path: string): number | undefined {
  let line: number | undefined
  let here: Source | undefined = source
  for (const key of path.split('.')) {
    const entry: SourceEntry | undefined = here && entryOf(here, key)
    if (entry === undefined) return line
    line = entry.line
    here = entry.value
  }
  return line
}
