/**
 * Validates a service spec that was built from a Compose file with the cluster's own rules (the "model"), and reports each error
 * at the key and line that it came from.
 */
import { isSkeinError, type SkeinError } from '../../../../base/errors.js'
import { resolveServiceSpec } from '../../../../model/spec/resolve-service.js'
import type { ServiceSpec } from '../../../../model/spec/service.js'
import { problemOf } from '../../../../model/spec-error.js'
import type { Note, Place } from '../../../../model/stacks/note.js'
import { pathTo } from '../../../../model/validate.js'
import { type Diagnostics, recordError } from '../diagnostics.js'
import type { YamlField } from '../fields.js'
import { fieldAt } from '../readers.js'
import { entryOf } from '../source/source.js'
import { deployPaths } from './deploy-section.js'
import { plainTaskPaths } from './task-keys.js'

const nameCharsMax = 63

/** Maps a prefix of a spec path to the stack file key that it came from. */
const keyOfSpecPath: readonly (readonly [string, string])[] = [
  // Several keys reserve generic resources, so their parent is named.
  ['task.resources.reserve.generic', 'deploy.resources.reservations'],
  ['task.image', 'image'],
  ['task.mounts', 'volumes'],
  ['task.health.command', 'healthcheck.test'],
  ['task.health.http', 'healthcheck.x-skein-http'],
  ['task.health.tcp', 'healthcheck.x-skein-tcp'],
  ['task.ready.command', 'x-skein-ready.test'],
  ['task.health', 'healthcheck'],
  ['task.container.aliases', 'networks'],
  ['task.container.dns.servers', 'dns'],
  ['task.container.dns.search', 'dns_search'],
  ['task.container.dns.options', 'dns_opt'],
  ['task.container.cdiDevices', 'devices'],
  ['task.container.pidMode', 'pid'],
  ['task.container.ipcMode', 'ipc'],
  ['task.container.groups', 'group_add'],
  ['task.container.hosts', 'extra_hosts'],
  ['task.container.securityOptions', 'security_opt'],
  ['task.container.shmBytes', 'shm_size'],
  ['task.container.', ''],
  ['task.command', 'command'],
  ['task.driver', 'x-skein-driver'],
  ['task.env', 'environment'],
  ['task.secrets', 'secrets'],
  ['task.configs', 'configs'],
  ['task.networks', 'networks'],
  ...deployPaths,
  ...plainTaskPaths,
  ['task.files', 'x-skein-files'],
  ['task.workingDir', 'working_dir'],
  ['ports', 'ports'],
  ['routes', 'x-skein-routes'],
  ['drainMs', 'x-skein-drain'],
  ['dependsOn', 'depends_on'],
  ['preDeploy', 'x-skein-pre-deploy'],
  ['backupModes', 'x-skein-backup.volumes'],
  ['backup', 'x-skein-backup'],
  ['autoscale', 'x-skein-autoscale'],
]

/**
 * Collects all of the model's errors for a spec. The model reports one error at a time, so this removes the faulty part and
 * validates again until nothing new appears.
 * @param named Problems that were already reported. Errors at the same paths are not reported again.
 */
export function checkSpec(spec: ServiceSpec, service: YamlField, diagnostics: Diagnostics, named: readonly Note[]): void {
  const leftOut = new Set<string>()
  let rest: ServiceSpec = spec
  for (;;) {
    const error = rejectionOf(rest)
    if (error === undefined) return
    const specPath = error.detail.path
    const [part = '', key = ''] = specPath.split(/[.[]/)
    if (leftOut.has(`${part}.${key}`)) return
    leftOut.add(`${part}.${key}`)
    rest = without(rest, part, key)
    const keyPath = inDeployIfThere(inSnapshotsIfThere(specPath, service), service)
    const path = keyPath === '' ? service.path : pathTo(service.path, keyPath)
    const why = reasonOf(error, spec)
    if (named.some((each) => path.startsWith(each.path) || each.path.startsWith(path))) continue
    diagnostics.problems.push({ path, line: fieldAt(service, ...keyPath.split(/[.[]/)).line, why })
  }
}

/** The snapshot schedule has two keys, of which `x-skein-snapshots` wins. */
function inSnapshotsIfThere(specPath: string, service: YamlField): string {
  const isThere = /^backup\b/.test(specPath) && entryOf(service.source, 'x-skein-snapshots') !== undefined
  return isThere ? keyPathOf(specPath).replace('x-skein-backup', 'x-skein-snapshots') : keyPathOf(specPath)
}

/** `x-skein-autoscale` may be under `deploy`, or directly under the service. */
function inDeployIfThere(keyPath: string, service: YamlField): string {
  const key = 'x-skein-autoscale'
  return keyPath.startsWith(key) &&
    entryOf(fieldAt(service, 'deploy').source, key) !== undefined &&
    entryOf(service.source, key) === undefined
    ? `deploy.${keyPath}`
    : keyPath
}

function reasonOf(error: SkeinError<'ERR_SKEIN_INVALID_SPEC'>, { name }: ServiceSpec): string {
  if (error.detail.path === 'name' && name.length > nameCharsMax)
    return `with the stack's name it is called ${name}, which has ${name.length} characters, at most ${nameCharsMax}; deploy under a shorter stack name, or shorten the service's name`
  return problemOf(error)
}

function rejectionOf(spec: ServiceSpec): SkeinError<'ERR_SKEIN_INVALID_SPEC'> | undefined {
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
  else if (key === 'image') parts[part] = { ...spec.task, image: 'image' }
  else if (!['task', 'labels', 'placement', 'restart'].includes(part)) parts[part] = undefined
  else if (typeof inner === 'object' && inner !== null) parts[part] = { ...inner, [key]: undefined }
  return parts as unknown as ServiceSpec // the same object without one part
}

export function keyPathOf(specPath: string): string {
  const [prefix, keyPath] = keyOfSpecPath.find(([beginning]) => specPath.startsWith(beginning)) ?? [specPath, '']
  const rest = specPath.slice(prefix.length)
  if (prefix === 'task.env' || prefix === 'labels') return keyPath + rest // the user chose these keys
  if (prefix === 'backupModes') return keyPath // a list in the spec, but a map in the file
  // `startPeriodMs` is `start_period`.
  return keyPath + rest.replace(/Ms$/, '').replace(/(?<=[a-z])[A-Z]/g, (letter) => `_${letter.toLowerCase()}`)
}

/** Runs one of the cluster's validations locally, so that the error can name the file and line. */
export function validateWithModel<Value>(location: Place, check: () => Value, diagnostics: Diagnostics): Value | undefined {
  try {
    return check()
  } catch (error) {
    if (!isSkeinError(error, 'ERR_SKEIN_INVALID_SPEC') && !isSkeinError(error, 'ERR_SKEIN_TOO_LARGE')) throw error
    return recordError(location, error.message, diagnostics)
  }
}
