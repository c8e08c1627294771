import { isDeepStrictEqual } from 'node:util'
import { warnOfUnknownOptions } from '../../../base/values/unknown-options.js'
import type { ServiceMode } from '../../../model/spec/mode.js'
import { resolveDependency } from '../../../model/spec/order.js'
import { resolveServiceSpec } from '../../../model/spec/resolve-service.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import { stackLabel } from '../../../model/stacks/stack-label.js'
import { chosenReplicas } from '../../../model/traffic/handover.js'

/** The label that says which stack a service belongs to; Docker's, so that tools that know it keep working. */
export const namespaceLabel = stackLabel

/** What a deploy does, in the order it is to be done. */
export interface DeployPlan<Current> {
  /** The specs of the services that do not exist yet. */
  readonly create: readonly ServiceSpec[]
  /** Each service that differs from the stack, with its new spec. */
  readonly update: readonly { readonly current: Current; readonly spec: ServiceSpec }[]
  /** The services that have their spec already. */
  readonly unchanged: readonly Current[]
  /** Services of the stack its file no longer names; empty without `prune`. */
  readonly remove: readonly Current[]
  /** Services outside the stack that have a name the file needs. These block the deploy. */
  readonly taken: readonly Current[]
}

/**
 * Compares a stack's current services with the desired ones. Specs are compared after resolving, so explicit defaults and the
 * order of unordered lists make no difference. If the file omits `replicas`, the current count stays.
 * @advanced Use `stacks.plan` to see what a deploy would change, and `stacks.deploy` to apply it.
 * @param current The cluster's services, at least those of the stack.
 */
export function deployPlan<Current extends { readonly name: string; readonly spec: ServiceSpec }>(
  current: readonly Current[],
  desired: {
    readonly name: string
    readonly services: readonly ServiceSpec[]
    /** Services in the file whose profiles are not active. They are left unchanged. */
    readonly leftOut?: readonly string[] | undefined
  },
  options: { readonly prune?: boolean | undefined } = {},
): DeployPlan<Current> {
  warnOfUnknownOptions('deployPlan', options, ['prune'])
  const { prune = false } = options
  const create: ServiceSpec[] = []
  const update: { current: Current; spec: ServiceSpec }[] = []
  const unchanged: Current[] = []
  const taken: Current[] = []
  const byName = new Map(current.map((service) => [service.name, service]))
  for (const inputSpec of desired.services) {
    const existing = byName.get(inputSpec.name)
    const spec = existing === undefined ? inputSpec : withCurrentDefaults(existing.spec, inputSpec)
    if (existing === undefined) create.push(spec)
    else if (!belongsTo(existing, desired.name)) taken.push(existing)
    else if (meanTheSame(existing.spec, spec)) unchanged.push(existing)
    else update.push({ current: existing, spec })
  }
  return { create, update, unchanged, remove: prune ? orphansOf(current, desired) : [], taken }
}

/** The stack's services that its files no longer name. @internal */
export function orphansOf<Current extends { readonly name: string; readonly spec: ServiceSpec }>(
  current: readonly Current[],
  desired: Parameters<typeof deployPlan>[1],
): readonly Current[] {
  const names = new Set([...desired.services.map(({ name }) => name), ...(desired.leftOut ?? [])])
  return current.filter((service) => belongsTo(service, desired.name) && !names.has(service.name))
}

/** Most services of a deploy are written as they were, and need not be resolved. */
function meanTheSame(a: ServiceSpec, b: ServiceSpec): boolean {
  return isDeepStrictEqual(a, b) || isDeepStrictEqual(meaningOf(a), meaningOf(b))
}

/** The values to compare. A resolved spec omits a service's policies and dependencies, so they are added. */
function meaningOf(spec: ServiceSpec): readonly unknown[] {
  const { update = {}, rollback = {}, availability, dependsOn = [], preDeploy, priority = 0 } = spec
  const dependencies = dependsOn.map(resolveDependency).sort((a, b) => (a.service < b.service ? -1 : 1))
  return [
    resolveServiceSpec(spec).resolved,
    update,
    rollback,
    availability,
    dependencies,
    preDeploy,
    priority,
    spec.backup,
    spec.backupModes,
    spec.autoscale,
    spec.endpointMode ?? 'vip',
    spec.group,
  ]
}

/** The desired spec, with the current replica count and suspension if the file gives none, and the current order of unordered lists. */
function withCurrentDefaults(current: ServiceSpec, desired: ServiceSpec): ServiceSpec {
  const replicas = desired.autoscale === undefined ? chosenReplicas(current) : undefined
  const { task, placement, mode = replicas === undefined ? undefined : { replicas } } = desired
  const networks = inOrderOf(current.task.networks, task.networks)
  const secrets = inOrderOf(current.task.secrets, task.secrets)
  const configs = inOrderOf(current.task.configs, task.configs)
  const constraints = inOrderOf(current.placement?.constraints, placement?.constraints)
  return {
    ...desired,
    task: { ...task, ...(networks && { networks }), ...(secrets && { secrets }), ...(configs && { configs }) },
    ...(mode && { mode: keepingSuspension(current, mode) }),
    ...(placement && { placement: { ...placement, ...(constraints && { constraints }) } }),
  }
}

function keepingSuspension(current: ServiceSpec, mode: ServiceMode): ServiceMode {
  if (!current.mode?.schedule?.suspended || typeof mode === 'string' || mode.schedule === undefined) return mode
  return { ...mode, schedule: { suspended: true, ...mode.schedule } }
}

/** Returns `current` if both lists have the same items, because a changed order would replace the tasks. */
function inOrderOf<Item>(
  current: readonly Item[] | undefined,
  desired: readonly Item[] | undefined,
): readonly Item[] | undefined {
  const sorted = (items: readonly Item[]): readonly string[] => items.map((item) => JSON.stringify(item)).sort()
  return current !== undefined && desired !== undefined && isDeepStrictEqual(sorted(current), sorted(desired)) ? current : desired
}

function belongsTo(service: { readonly spec: ServiceSpec }, stack: string): boolean {
  return service.spec.labels?.[namespaceLabel] === stack
}
