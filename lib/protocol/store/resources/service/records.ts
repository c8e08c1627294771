/** Adds, replaces and deletes a service's record and its specs, for the operations that every manager applies. Deterministic. */

import { isDeepStrictEqual } from 'node:util'
import { SkeinError } from '../../../../base/errors.js'
import { supports } from '../../../../model/capabilities.js'
import type { AutoscaleRecord } from '../../../../model/spec/autoscale.js'
import type { ResolvedServiceSpec, Service, ServiceSpec } from '../../../../model/spec/service.js'
import { haveSameProgram } from '../../../../model/spec/spec-change.js'
import { modeOfService } from '../../../../model/stacks/stack-mode.js'
import { isReverted, type RollbackCause } from '../../../../model/tasks/rollout.js'
import { isSkipped, runsOnce } from '../../../../model/tasks/short-runs.js'
import { inNamespace } from '../../../../model/tenants/namespace.js'
import type { StoreDraft } from '../../draft.js'
import type { StoreView } from '../../view.js'
import { checkNamespace } from '../namespace/queries.js'
import { forgetRemoved, keepRemoved } from '../retained-service/ops.js'
import { leaveStack } from '../stack/ops.js'
import { leftSlots, recordLeftSlots } from '../volume/left-slots.js'
import { withCount } from './autoscale.js'
import { forgetSpecIfUnused } from './forget-spec.js'
import { slotKey, specKey } from './keys.js'
import { withRollout } from './rollout-ops.js'
import { settleServed } from './served-ops.js'

export function addService(
  draft: StoreDraft,
  id: string,
  spec: ServiceSpec,
  resolved: ResolvedServiceSpec,
  count?: AutoscaleRecord,
): void {
  const { namespace } = resolved.task
  checkNamespace(draft.tables, namespace)
  // A removed service's id is taken for as long as its tasks remain.
  if (draft.tables.service(id) !== undefined || draft.tables.taskCountOfService(id) > 0) {
    throw new SkeinError('ERR_SKEIN_ALREADY_EXISTS', `service id ${id} exists already`, { kind: 'service', name: id })
  }
  if (draft.tables.serviceByName(spec.name, namespace) !== undefined) {
    const message = `service ${spec.name} exists already; update it, or choose another name`
    throw new SkeinError('ERR_SKEIN_ALREADY_EXISTS', message, { kind: 'service', name: spec.name })
  }
  const reusesContainers = modeOfService(spec) === 'compose' && supports(draft.tables.cluster, 'containerReuse')
  const record: Service = {
    id,
    spec,
    previous: undefined,
    specVersion: 1,
    createdAtMs: draft.atMs,
    updatedAtMs: draft.atMs,
    version: draft.version,
    restartedVersion: undefined,
    ensured: undefined,
    scheduledAtMs: undefined,
    preDeployedVersion: undefined,
    ...inNamespace(namespace),
    ...leftSlots(draft.tables, resolved, id),
    ...(reusesContainers && { keepsFailingContainers: true }),
  }
  draft.write({ kind: 'service', key: id, record: withCount(record, count) })
  draft.write({ kind: 'spec', key: specKey(id, 1), record: resolved })
  forgetRemoved(draft, record)
}

export function replaceSpec(
  draft: StoreDraft,
  was: Service,
  spec: ServiceSpec,
  resolved: ResolvedServiceSpec,
  specVersion: number,
  rollback: RollbackCause | undefined,
  count?: AutoscaleRecord,
): void {
  const { id } = was
  const same = spec.task.image === was.spec.task.image && inheritedImageVolumes(was, specVersion)
  const record: Service = {
    ...resetDependencyCheckIfChanged(draft.tables, was, spec, resolved),
    ...same,
    ...(rollback === undefined && returnsToFinishedRun(draft.tables, was, spec, resolved) && { restartedVersion: specVersion }),
    ...(staysSkipped(draft.tables, was, resolved) && { reverted: { specVersion, isSkipped: true } }),
    spec,
    previous: was.spec,
    specVersion,
    updatedAtMs: draft.atMs,
    version: draft.version,
  }
  // For a new spec version, `withRollout` starts a rolling update, and adds the old version to those `kept` for rollbacks.
  draft.write({ kind: 'service', key: id, record: withCount(withRollout(draft, was, record, rollback, resolved), count) })
  draft.write({ kind: 'spec', key: specKey(id, specVersion), record: resolved })
  forgetSpecsOf(draft, was)
}

/** A new placement or restart policy repeats no finished work, whether it has run or was skipped. */
function staysSkipped(view: StoreView, was: Service, resolved: ResolvedServiceSpec): boolean {
  const old = supports(view.cluster, 'releaseMarks') && isSkipped(was) && view.spec(was.id, was.specVersion)
  return Boolean(old && resolved.restart.when !== 'any' && !resolved.mode.schedule && haveSameProgram(old, resolved))
}

/**
 * True if a service that runs once was rolled back, and now returns to the template of a slot's last, completed task.
 * It must run again, because its work may have been undone, for example by restoring the database.
 */
function returnsToFinishedRun(view: StoreView, was: Service, spec: ServiceSpec, resolved: ResolvedServiceSpec): boolean {
  const hasTemplate = (specVersion: number): boolean => {
    const own = view.spec(was.id, specVersion)
    return own !== undefined && haveSameProgram(own, resolved)
  }
  const wasRolledBack = was.rollout?.rollback !== undefined || isReverted(was)
  const isOneShot = runsOnce(spec) || (supports(view.cluster, 'releaseMarks') && isSkipped(was))
  if (!supports(view.cluster, 'rerunAfterRollback') || !wasRolledBack || !isOneShot || hasTemplate(was.specVersion)) return false
  return [...view.tasksOfService(was.id)].some(
    ({ observed, specVersion, slot, generation }) =>
      observed === 'complete' &&
      hasTemplate(specVersion) &&
      [...view.tasksOfSlot(was.id, slot)].every((task) => task.generation <= generation),
  )
}

/** Clears `hasPassed` if the task template or `dependsOn` has changed, so that the service waits for its dependencies again. */
function resetDependencyCheckIfChanged(
  view: StoreView,
  was: Service,
  { dependsOn }: ServiceSpec,
  resolved: ResolvedServiceSpec,
): Service {
  const { hasPassed, ...rest } = was
  const old = hasPassed && view.spec(was.id, was.specVersion)
  return old && haveSameProgram(old, resolved) && isDeepStrictEqual(dependsOn, was.spec.dependsOn) ? was : rest
}

/**
 * Carries `imageVolumesVersion`, the last version known to have data in its image's VOLUME, over to the new version. If that
 * version keeps the existing tasks, no node reports the VOLUME again.
 */
export function inheritedImageVolumes(was: Service, specVersion: number): Pick<Service, 'imageVolumesVersion'> {
  return was.imageVolumesVersion === was.specVersion ? { imageVolumesVersion: specVersion } : {}
}

export function retireService(draft: StoreDraft, { id }: { readonly id: string }): void {
  const was = serviceOf(draft, id)
  /** Record which replicas had which volumes, in case the service is created again. */
  recordLeftSlots(draft, was)
  draft.write({ kind: 'service', key: id, record: undefined })
  keepRemoved(draft, was)
  leaveStack(draft, was)
  forgetSpecsOf(draft, was)
  forgetSlotsIfUnused(draft, id)
  // Services that wait for this one's routes or ports can take them now.
  if ((was.spec.routes ?? was.spec.ports ?? was.served) !== undefined) settleServed(draft)
}

/** Deletes the specs that only this outdated record referred to. */
export function forgetSpecsOf(draft: StoreDraft, was: Service): void {
  for (const { specVersion } of [was, ...(was.kept ?? [])]) forgetSpecIfUnused(draft, was.id, specVersion)
}

/** Deletes the counters that number the successive tasks of each slot (replica), once the service and all its tasks are gone. */
export function forgetSlotsIfUnused(draft: StoreDraft, service: string): void {
  const { tables } = draft
  if (tables.service(service) !== undefined || tables.taskCountOfService(service) > 0) return
  const slots = tables.forgetSlots(service)
  draft.onUndo(() => {
    for (const { slot, lastGeneration } of slots)
      tables.write({ kind: 'slot', key: slotKey(service, slot), record: lastGeneration })
  })
}

export function serviceOf(draft: StoreDraft, id: string): Service {
  const service = draft.tables.service(id)
  if (service !== undefined) return service
  throw new SkeinError('ERR_SKEIN_NOT_FOUND', `service ${id}: there is none; see the list of services`, {
    kind: 'service',
    ref: id,
  })
}

export function serviceVersionConflictError(
  { id, spec, version }: Service,
  expected: number,
): SkeinError<'ERR_SKEIN_VERSION_CONFLICT'> {
  const message = `service ${spec.name}: changed since version ${expected}, now at ${version}; read it again`
  return new SkeinError('ERR_SKEIN_VERSION_CONFLICT', message, { expected, current: { id, version } })
}

export function cannotRenameError({ spec }: Service, name: string): SkeinError<'ERR_SKEIN_PRECONDITION'> {
  const message = `service ${spec.name} cannot be renamed to ${name}; create a new one and remove this one`
  return new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'rename', reason: 'not-applicable' })
}
