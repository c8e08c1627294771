/**
 * Builds the spec that a rollback restores: the earlier version, plus the lasting changes since then. Those are settings, such as
 * a scale or a new route, that were changed independently of the task template. A rescue is a rollback after a failure. A guard
 * is a route's access rule, which a rollback must not remove unnoticed.
 */

import { SkeinError } from '../../../base/errors.js'
import { rejectCycle } from '../../../model/spec/checks/check-order.js'
import type { ResolvedServiceSpec, Service, ServiceSpec } from '../../../model/spec/service.js'
import { changedSettings, haveSameTemplate } from '../../../model/spec/spec-settings.js'
import type { RollbackCause } from '../../../model/tasks/rollout.js'
import { claimsOf } from '../../../model/traffic/handover.js'
import { claimsOfTask, portsCollide } from '../../../model/traffic/port.js'
import { guardingReturned, keepingGuards } from '../../../model/traffic/route-guards.js'
import { admitService } from '../../../protocol/store/resources/namespace/admit.js'
import { countAfterWrite, keepingCount, withReplicas } from '../../../protocol/store/resources/service/autoscale.js'
import { claimPorts } from '../../../protocol/store/resources/service/published-ports.js'
import { resolveIn } from '../../../protocol/store/resources/service/resolve-in.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { type CarriedSetting, carrySettings } from './carry-settings.js'
import { withPresentSecrets } from './present-secrets.js'

type Cause = RollbackCause & { readonly revertAccessRules?: boolean | undefined }

export interface RestoredSpec {
  readonly spec: ServiceSpec
  /** Why the store would refuse the spec. */
  readonly rejection?: SkeinError
}

/** Each try validates a whole spec on the leader. A field with more changes is kept or undone as a whole. */
const singleTriesMax = 100

/**
 * `cause.to` is the version to restore. A change's `path` is field, item and option, such as
 * `['routes', 'example.com/', 'allow']`. With `madeVersion`, the change added or removed ports of the tasks, and so began a
 * version of its own.
 */
export function restoredSpec(view: StoreView, service: Service, cause: Cause): RestoredSpec {
  const changes = changesSince(view, service, cause.to)
  // Where only added or removed ports set the versions apart, those ports are what the rollback undoes.
  if (differsInVersion(view, service, cause.to)) {
    const restored = restoredWith(view, service, cause, changes)
    if (cause.failure === undefined || !bindsUntriedPort(view.spec(service.id, cause.to), restored)) return restored
  }
  // A later option must not bring back the route or port whose addition is undone.
  const undone = new Set(changes.flatMap(({ path, madeVersion }) => (madeVersion ? path.join(' ') : [])))
  const others = changes.filter(({ path, madeVersion }) => !madeVersion && !undone.has(path.slice(0, 2).join(' ')))
  return restoredWith(view, service, cause, others)
}

/**
 * True if the restored spec binds a host port that the good version did not. That port may be why the tasks could not be placed,
 * and would then fail the rollback too.
 */
function bindsUntriedPort(good: ResolvedServiceSpec | undefined, { spec, rejection }: RestoredSpec): boolean {
  if (good === undefined || rejection !== undefined) return false
  const tried = claimsOfTask(good.task)
  return claimsOf(spec).bound.some((claim) => !tried.some((other) => portsCollide(claim, other)))
}

function restoredWith(view: StoreView, service: Service, cause: Cause, changes: readonly CarriedSetting[]): RestoredSpec {
  const { id, spec: present, kept } = service
  const isRescue = cause.failure !== undefined
  const stored = view.spec(id, cause.to)?.source ?? present
  // A rescue returns to the tasks that still run. The new value of a secret may be what has failed.
  const source = isRescue ? stored : withPresentSecrets(view, service.namespace, stored)
  const guarded = (some: readonly CarriedSetting[]) =>
    checked(view, service, cause, keepingGuards(present.routes, carrySettings(source, some), source))
  // An access rule is removed only on request, and only if the history shows that the rule came with a version.
  const mayOpen = cause.revertAccessRules && kept?.find(({ specVersion }) => specVersion === cause.to)?.isTracked
  const fullSpec = mayOpen
    ? checked(view, service, cause, guardingReturned(present, carrySettings(source, changes), source))
    : guarded(changes)
  if (fullSpec.rejection === undefined || (!isRescue && fullSpec.rejection.code === 'ERR_SKEIN_OVER_QUOTA')) return fullSpec
  // The version's own routes, ports or dependencies may be impossible by now. A rescue then leaves the present ones.
  const fallbacks = isRescue ? [[], ['routes'], ['ports'], ['dependsOn'], ['routes', 'ports', 'dependsOn']] : [[]]
  for (const fields of fallbacks) {
    const found = withWhatFits(changes, (some) => guarded([...some, ...currentSettings(service, fields)]))
    if (found !== undefined) return found
  }
  return fullSpec
}

/** False if only lasting changes lie between the kept version and the present spec. */
export function differsInVersion(view: StoreView, service: Service, to: number): boolean {
  const { id, spec } = service
  const source = view.spec(id, to)?.source ?? spec
  return (
    !haveSameTemplate(source, spec) || changedSettings(carrySettings(source, changesSince(view, service, to)), spec).length > 0
  )
}

/** Oldest first. A change has the value with which its version ended, whatever later versions have made of it. */
function changesSince(view: StoreView, service: Service, to: number): readonly CarriedSetting[] {
  const { id, spec, kept = [], lasting = [], scaledVersion = 0 } = service
  const changes = lasting
    .filter(({ specVersion }) => specVersion > to)
    .sort((a, b) => a.specVersion - b.specVersion)
    .map((change) => {
      const version = kept.find(({ specVersion }) => specVersion >= change.specVersion)
      return { ...change, from: (version && view.spec(id, version.specVersion)?.source) ?? spec }
    })
  if (scaledVersion <= to && !changes.some(isScale)) return changes
  // Keep the current scale, which reflects the current load, and the `availability` that fits it.
  return [...changes.filter((change) => !isScale(change)), ...currentSettings(service, ['mode', 'autoscale', 'availability'])]
}

function isScale({ path: [field], madeVersion }: CarriedSetting): boolean {
  return !madeVersion && (field === 'mode' || field === 'autoscale')
}

function currentSettings({ spec, specVersion }: Service, fields: readonly string[]): readonly CarriedSetting[] {
  return fields.map((field) => ({ path: [field], specVersion, from: spec }))
}

/** Leaves out the changes that the version cannot take, such as an `autoscale` that needs a later reservation. */
function withWhatFits(
  changes: readonly CarriedSetting[],
  attempt: (some: readonly CarriedSetting[]) => RestoredSpec,
): RestoredSpec | undefined {
  const ofFields = (...fields: readonly unknown[]) => changes.filter(({ path }) => fields.includes(path[0]))
  const byField = [...new Set(changes.map(({ path }) => path[0]))].map((field) => ofFields(field))
  const singles = byField.flatMap((group) => (group.length > singleTriesMax ? [] : group.map((change) => [change])))
  let taken = new Set<CarriedSetting>()
  let found: RestoredSpec | undefined
  // Related fields come first, because one may be valid only with the other.
  for (const group of [[], ofFields('ports', 'routes'), ofFields('mode', 'autoscale', 'availability'), ...byField, ...singles]) {
    if (found !== undefined && group.every((change) => taken.has(change))) continue
    const more = new Set([...taken, ...group])
    const tried = attempt(changes.filter((change) => more.has(change)))
    if (tried.rejection === undefined) [taken, found] = [more, tried]
  }
  return found
}

/** Checks what the store will check, because the leader would repeat a refused rollback forever. */
export function checked(
  view: StoreView,
  service: Service,
  { failure }: Partial<RollbackCause>,
  inputSpec: ServiceSpec,
): RestoredSpec {
  const { id, namespace } = service
  const spec = keepingCount(service, inputSpec)
  const count = countAfterWrite(view, service, spec, { isNewVersion: true, atMs: 0 })
  try {
    const resolved = withReplicas(resolveIn(view, namespace, spec).resolved, count?.replicas)
    rejectCycle(spec, (name) => view.serviceByName(name, namespace)?.spec)
    admitService(view, { id, spec, resolved, isRescue: failure !== undefined })
    claimPorts(view, id, resolved, 'rollback')
    return { spec }
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error
    return { spec, rejection: error }
  }
}
