/**
 * Validates a user's service spec and "resolves" it: fills in its defaults, and looks up the ids of its secrets, configs and
 * networks. The `specFields` table has each field's schema and default. A payload is a secret or a config.
 */

import type { FileAccess, PayloadKind, PayloadRef } from '../data/payload.js'
import { abilitiesOf, driverOf, isContainer } from '../nodes/driver-abilities.js'
import { inNamespace } from '../tenants/namespace.js'
import type { Scoped } from '../tenants/scope.js'
import { secretsOfRoutes } from '../traffic/http-route.js'
import { certificateFileName, certificateRefId } from '../traffic/mounted-certificate.js'
import { defaultNetwork, type NetworkRef } from '../traffic/network.js'
import { resolvePorts } from '../traffic/resolve-ports.js'
import { resolveRoutes } from '../traffic/resolve-routes.js'
import { checkSchema, invalidSpecError, optional, plainData } from '../validate.js'
import { minReplicasAwake } from './autoscale.js'
import { checkAutoscale } from './checks/check-autoscale.js'
import { checkBackup } from './checks/check-backup.js'
import { checkBackupModes } from './checks/check-backup-modes.js'
import { checkContainerTask } from './checks/check-container.js'
import { checkFiles } from './checks/check-files.js'
import { checkHealth } from './checks/check-health.js'
import { checkMounts, checkScopedMounts } from './checks/check-mounts.js'
import { checkOrder } from './checks/check-order.js'
import { checkPlacement } from './checks/check-placement.js'
import { rejectContradictoryRollout, rejectImpossibleCanary } from './checks/check-rollout.js'
import { parseConstraints, parseSpread } from './constraints.js'
import { checkMode, jobRestart, resolveMode } from './resolve-mode.js'
import { cpuNanosOf } from './resources.js'
import type { CertificateUse, ConfigUse, ResolvedServiceSpec, SecretUse, ServiceSpec, TaskTemplate } from './service.js'
import { schemaOf, withDefaults } from './spec-field.js'
import { specFields } from './spec-fields.js'
import { fileName, filePath, labelsSchema, nameSchema, proxyLabelsSchema } from './spec-values.js'

const specSchema = schemaOf(specFields)
/**
 * The top-level fields that are copied into the resolved spec: `drainMs`, which proxies read from it, and those whose change
 * replaces the tasks or starts a new spec version, because resolved specs are compared to decide that.
 */
const copiedFields = new Set(
  Object.entries(specFields).flatMap(([name, { change }]) =>
    name === 'drainMs' || change === 'replace' || change === 'version' ? name : [],
  ),
)

/** Finds the id of what a spec names, or throws. */
export type IdFinder = (kind: PayloadKind | 'network', name: string) => string

/** Specs passed to `markChecked`. They must not be modified afterwards. */
const checked = new WeakSet<object>()

/** Lets later steps of the same request skip validation of this spec, which is slow for large maps. */
export function markChecked(spec: ServiceSpec): ServiceSpec {
  checked.add(spec)
  return spec
}

/**
 * Checks a service spec and fills in its defaults. `spec` is what was given, cleaned of undefined keys; both are new objects.
 * @param idOf Finds the id of a secret, config or network by name, or throws. By default the name is used as the id.
 * @throws {SkeinError} ERR_SKEIN_INVALID_SPEC with the key path, and what `idOf` throws
 * @see Docker Swarm's service spec and its limits
 */
export function resolveServiceSpec(
  value: unknown,
  idOf: IdFinder = (_kind, name) => name,
  namespace?: string,
): { readonly spec: ServiceSpec; readonly resolved: ResolvedServiceSpec } {
  const spec = checkSpec(value)
  const resolved = resolveRoutes(resolvePorts(fillDefaults(spec, idOf, namespace), spec.ports), spec.routes)
  for (const name of secretsOfRoutes(spec.routes)) idOf('secret', name)
  requireCommand(resolved)
  rejectLimitBelowReserve(resolved)
  checkScopedMounts(resolved.task)
  checkHealth(spec, resolved.task.ports ?? [])
  checkBackup(spec, resolved)
  checkBackupModes(spec, resolved)
  checkAutoscale(spec, resolved)
  parseConstraints(resolved.placement.constraints)
  parseSpread(resolved.placement.spread)
  rejectContradictoryRollout(spec)
  rejectImpossibleCanary(spec, resolved)
  return { spec, resolved }
}

function checkSpec(value: unknown): ServiceSpec {
  if (typeof value === 'object' && value !== null && checked.has(value)) return value as ServiceSpec
  const plain = plainData(value, '')
  checkSchema(specSchema, plain, '')
  // Checked key by key above; the cast only drops valibot's "or undefined", which plainData has removed.
  const spec = plain as ServiceSpec
  checkMode(spec)
  checkOrder(spec)
  checkPlacement(spec)
  checkSchema(optional(isContainer(spec.task) ? proxyLabelsSchema : labelsSchema), spec.labels, 'labels')
  checkSecretTargets(spec)
  checkContainerTask(spec.task)
  checkMounts(spec.task)
  checkFiles(spec.task)
  return spec
}

/** A secret's target may be a path only in a container, which has its own file system. Otherwise it must be a file name. */
function checkSecretTargets({ task }: ServiceSpec): void {
  for (const field of ['secrets', 'certificates'] as const)
    for (const [index, use] of (task[field] ?? []).entries()) {
      if (typeof use === 'string' || use.target === undefined) continue
      const schema = isContainer(task) ? filePath : fileName
      checkSchema(schema, use.target, `task.${field}[${index}].target`)
    }
}

/** Names of services. @throws {SkeinError} ERR_SKEIN_INVALID_SPEC */
export function checkName(value: unknown, path = 'name'): string {
  return checkSchema(nameSchema, value, path)
}

function fillDefaults(spec: ServiceSpec, idOf: IdFinder, namespace: string | undefined): ResolvedServiceSpec {
  const { name, labels, task, mode, placement = {}, restart = {} } = withDefaults(specFields, spec)
  return {
    // Readers take every other field from the spec as the user gave it.
    ...(Object.fromEntries(Object.entries(spec).filter(([key]) => copiedFields.has(key))) as Pick<ServiceSpec, 'drainMs'>),
    name,
    labels,
    task: { ...resolveTask(task, idOf, namespace), ...scopeFields(idOf, namespace) },
    // The store replaces the count of an existing service by its present count.
    mode: spec.autoscale === undefined ? resolveMode(mode) : { replicas: minReplicasAwake(spec) },
    placement: withDefaults(specFields.placement.fields, placement),
    restart: { ...withDefaults(specFields.restart.fields, restart), ...(mode?.job && jobRestart(restart)) },
  }
}

/** A namespace has the id of its network `default`. */
function scopeFields(idOf: IdFinder, namespace: string | undefined): Scoped | undefined {
  const named = inNamespace(namespace)
  return named && { ...named, namespaceId: idOf('network', defaultNetwork.name) }
}

/** A field that is not named here reaches the worker as it was given. */
function resolveTask(task: TaskTemplate, idOf: IdFinder, namespace: string | undefined): ResolvedServiceSpec['task'] {
  const rows = specFields.task.fields
  const {
    localImage,
    mounts = [],
    resources,
    secrets = [],
    certificates = [],
    configs = [],
    networks = [],
    ...rest
  } = withDefaults(rows, task)
  const { cpus: reservedCpus, ...reserve } = withDefaults(rows.resources.fields.reserve.fields, resources?.reserve ?? {})
  const { cpus, ...limit } = withDefaults(rows.resources.fields.limit.fields, resources?.limit ?? {})
  return {
    ...rest,
    driver: driverOf(task),
    // `localImage` pins an image that no registry serves. Drop the pin if it was made for another image.
    ...(localImage && localImage.name === task.image && { localImage }),
    ...(mounts.length > 0 && { mounts }),
    ...(isContainer(task) && task.stopSignal === undefined && { usesImageStopSignal: true }),
    reserve: { cpuNanos: cpuNanosOf(reservedCpus), ...reserve },
    limit: { cpuNanos: cpus === undefined ? undefined : cpuNanosOf(cpus), ...limit },
    secrets: payloadRefs(
      'secret',
      [...secrets.map(useOf), ...certificates.map((use, at) => certificateUseOf(use, at, namespace))],
      idOf,
    ),
    configs: payloadRefs('config', configs.map(useOf), idOf),
    networks: networkRefs(networks, idOf),
  }
}

/** A certificate brings its `id`, and its `path` in the spec. */
type PayloadUse = FileAccess & { readonly name: string; readonly target?: string; readonly id?: string; readonly path?: string }

function certificateUseOf(input: string | CertificateUse, index: number, namespace: string | undefined): PayloadUse {
  const { host, ...file } = typeof input === 'string' ? { host: input } : input
  return {
    ...file,
    name: certificateFileName(host),
    id: certificateRefId({ namespace, host }),
    path: `task.certificates[${index}]`,
  }
}

function useOf(input: string | SecretUse | ConfigUse): PayloadUse {
  if (typeof input === 'string') return { name: input }
  const { secret, config, ...rest }: Partial<SecretUse & ConfigUse> = input
  return { ...rest, name: secret ?? (config as string) }
}

function payloadRefs(kind: PayloadKind, uses: readonly PayloadUse[], idOf: IdFinder): readonly PayloadRef[] {
  const taken = new Set<string>()
  return uses.map(({ name, id, path, target: input = name, ...access }, index) => {
    const target = input.replace(kind === 'secret' ? /^\/run\/secrets\// : /^\//, '')
    const conflicting = [...taken].find(
      (each) => each === target || each.startsWith(`${target}/`) || target.startsWith(`${each}/`),
    )
    if (conflicting !== undefined) {
      const message = `another ${kind} is found under ${conflicting} already; give this one a target of its own`
      throw invalidSpecError(path ?? `task.${kind}s[${index}]`, message, target)
    }
    taken.add(target)
    return { id: id ?? idOf(kind, name), target, ...access }
  })
}

function networkRefs(names: readonly string[], idOf: IdFinder): readonly NetworkRef[] {
  if (names.length === 0) return [{ id: idOf('network', defaultNetwork.name), name: defaultNetwork.name }]
  return names.map((name, index) => {
    if (names.indexOf(name) < index) throw invalidSpecError(`task.networks[${index}]`, 'is named twice; name it once', name)
    return { id: idOf('network', name), name }
  })
}

/** The built-in drivers without images run a command; another driver may find what to run in `options`. */
function requireCommand({ task }: ResolvedServiceSpec): void {
  const needsCommand = !abilitiesOf(task.driver).images
  if (task.command.length === 0 && needsCommand) {
    throw invalidSpecError(
      'task.command',
      `is missing; name what the ${task.driver} driver shall run, as a list: ["node", "server.js"]`,
      undefined,
    )
  }
  if (task.command[0]?.trim() === '')
    throw invalidSpecError('task.command[0]', 'expected a file or function to run, got an empty text', '')
}

function rejectLimitBelowReserve({ task: { reserve, limit } }: ResolvedServiceSpec): void {
  if (limit.cpuNanos !== undefined && limit.cpuNanos < reserve.cpuNanos) {
    throw invalidSpecError(
      'task.resources.limit.cpus',
      'is below resources.reserve.cpus; raise the limit or lower the reserve',
      limit.cpuNanos / 1e9,
    )
  }
  if (limit.memoryBytes !== undefined && limit.memoryBytes < reserve.memoryBytes) {
    const message = 'is below resources.reserve.memoryBytes; raise the limit or lower the reserve'
    throw invalidSpecError('task.resources.limit.memoryBytes', message, limit.memoryBytes)
  }
}
