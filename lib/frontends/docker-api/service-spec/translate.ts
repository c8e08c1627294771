/**
 * Translates a service spec between Docker and skein, with one converter per field from `dockerFields`. A converter's `show`
 * reads Docker's value from a skein spec, and its `apply` writes a client's value into one. The spec that a client sent is stored
 * in the service's `note`, so that it can be returned in the same notation. Pure.
 */
import { isDeepStrictEqual } from 'node:util'
import { isSkeinError } from '../../../base/errors.js'
import { isOnNodeDisk } from '../../../model/data/volume.js'
import { resolveMode } from '../../../model/spec/resolve-mode.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import { specFields } from '../../../model/spec/spec-fields.js'
import { isCommon } from '../../../model/spec/spec-promises.js'
import type { Service } from '../../../protocol/contract/service-state.js'
import { type DockerField, fieldReporter, toNanos, valueAt, withValue } from './field.js'
import { dockerFields } from './fields.js'
import { noteOf, noteText } from './note.js'
import { swarmDefaultUpdateConfig } from './policy-fields.js'
import { withIsolationPreserved } from './preserve-isolation.js'
import { withMountsPreserved } from './preserve-mounts.js'
import { type DockerSpec, readDockerSpec } from './shape.js'

/** A stored spec, with the count that its autoscaler has chosen. */
export type StoredServiceSpec = Pick<Service, 'spec' | 'desired'>

/** Shows each field as it was sent, unless skein's spec has since come to mean something else. */
export function toDocker(stored: StoredServiceSpec): DockerSpec {
  const spec = withCount(stored)
  const { sent } = noteOf(spec)
  const stillHolds = (field: DockerField): boolean => {
    try {
      return alreadySatisfies(field, spec, valueAt(sent, field.path))
    } catch (error) {
      if (isSkeinError(error, 'ERR_SKEIN_INVALID_SPEC')) return false
      throw error
    }
  }
  const changed = dockerFields.filter((field) => field.path === 'Mode' || !stillHolds(field))
  return readDockerSpec(changed.reduce((translated, { path, show }) => withValue(translated, path, show(spec)), sent))
}

export interface SpecTranslation {
  readonly spec: ServiceSpec
  /** One line for each thing that skein does differently from Swarm. */
  readonly warnings: readonly string[]
}

/**
 * Builds the spec for a new service, or for an update of `stored`. An update touches only the fields whose meaning changes.
 * @param isEcho The client is sending back a spec that it read. Swarm raises the version even if nothing changes, and such
 * clients wait for that. A client that resends its own spec, as `docker stack deploy` does, changes nothing.
 * @param mustWrite Raises the version for an unchanged spec even without `isEcho`.
 * @param isRouted The service joins a routed network.
 * @throws {SkeinError} ERR_SKEIN_INVALID_SPEC for a setting that skein can neither enforce nor safely ignore
 */
export function toSkein(
  sent: DockerSpec,
  stored?: StoredServiceSpec,
  { isEcho = false, mustWrite = false, isRouted = false } = {},
): SpecTranslation {
  const was = stored && withCount(stored)
  const warnings: string[] = []
  let spec: ServiceSpec = was ?? { name: '', task: {} }
  if (isRouted && sent.EndpointSpec?.Mode === 'dnsrr') spec = { ...spec, endpointMode: 'dnsrr' }
  for (const field of dockerFields) {
    const value = valueAt(sent, field.path)
    const next = field.apply(spec, value, fieldReporter(field.path, warnings))
    // An earlier row may have changed this row's default, as the monitor of updates does for rollbacks.
    if (was === undefined || !alreadySatisfies(field, isEcho ? was : spec, value)) spec = next
  }
  if (was !== undefined)
    spec = withMountsPreserved(was, spec, { ...fieldReporter('TaskTemplate.ContainerSpec.Mounts', warnings), isEcho })
  if (was !== undefined && !isEcho) spec = withIsolationPreserved(was, spec, warnings)
  warnings.push(...sharedVolumeWarnings(spec))
  // `echoes` is a counter in the note. Raising it makes an otherwise unchanged spec differ, so that the service gets a new
  // version.
  const { echoes } = noteOf(spec)
  const withNote = (count: number): ServiceSpec => ({
    ...(spec.autoscale === undefined ? spec : withValue(spec, 'mode', undefined)),
    note: noteText({ sent, echoes: count }),
  })
  return {
    spec: withNote((isEcho || mustWrite) && isDeepStrictEqual(withNote(echoes), stored?.spec) ? echoes + 1 : echoes),
    warnings,
  }
}

function withCount({ spec, desired }: StoredServiceSpec): ServiceSpec {
  return spec.autoscale === undefined ? spec : { ...spec, mode: { replicas: desired } }
}

/** True if the spec already is what this value of the field asks for. */
function alreadySatisfies(
  { path, show, apply, isSet, meaningOf = (item) => item }: DockerField,
  spec: ServiceSpec,
  value: unknown,
): boolean {
  const [now, then] = [show(spec), show(apply(spec, value, fieldReporter(path)))]
  return isDeepStrictEqual(now, then) || (isSet === true && isDeepStrictEqual(sorted(now, meaningOf), sorted(then, meaningOf)))
}

function sorted(items: unknown, meaningOf: (item: unknown) => unknown): readonly string[] {
  const withSortedKeys = (_key: string, value: unknown): unknown =>
    value?.constructor === Object ? Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1))) : value
  return ((items ?? []) as readonly unknown[]).map((item) => JSON.stringify(meaningOf(item), withSortedKeys)).sort()
}

/** Swarm gives each node a volume of its own. skein keeps the tasks with their data. */
function sharedVolumeWarnings({ name, mode, task: { mounts = [] } }: ServiceSpec): readonly string[] {
  if (resolveMode(mode).replicas < 2) return []
  return mounts.flatMap((mount) => {
    if (mount.type !== 'volume' || mount.source === undefined || mount.shared || !isOnNodeDisk(mount)) return []
    const { source } = mount
    // A volume whose name has a template for the task or the node is not shared.
    if (!isCommon(mount)) return []
    return `the replicas of ${name} share the volume ${source}, so all run on the node that has its data; for a volume each, name it ${source}-{{.Task.Slot}}`
  })
}

/** Adds what Swarm adds for `insertDefaults`. */
export function withDefaults(spec: DockerSpec): DockerSpec {
  const { TaskTemplate: template = {}, UpdateConfig, RollbackConfig, EndpointSpec = {} } = spec
  const ContainerSpec = {
    StopGracePeriod: toNanos(specFields.task.fields.stopGraceMs.default),
    DNSConfig: {},
    ...template.ContainerSpec,
  }
  const RestartPolicy = { Delay: toNanos(specFields.restart.fields.delayMs.default), ...template.RestartPolicy }
  return readDockerSpec({
    ...spec,
    TaskTemplate: { Resources: {}, Placement: {}, ...template, ContainerSpec, RestartPolicy },
    UpdateConfig: { ...swarmDefaultUpdateConfig, ...UpdateConfig },
    RollbackConfig: { ...swarmDefaultUpdateConfig, ...RollbackConfig },
    EndpointSpec,
  })
}
