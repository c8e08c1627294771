/**
 * The Raft log operations that create, update, restart and remove services. Every manager applies them to its own tables, so they
 * must be deterministic.
 *
 * A service's `version` is the log index of its last change, and detects conflicting updates. Its `specVersion` numbers the specs
 * that tasks are made from. A `handover` lets a write declare routes and ports that another service of the stack still has.
 */

import { isDeepStrictEqual } from 'node:util'
import { SkeinError } from '../../../../base/errors.js'
import {
  anything,
  array,
  boolean,
  natural,
  object,
  oneOf,
  optional,
  type Reader,
  record,
  string,
} from '../../../../base/wire/decode.js'
import { levelFor, supports } from '../../../../model/capabilities.js'
import { blobsOfTask } from '../../../../model/data/blob.js'
import type { PayloadKind } from '../../../../model/data/payload.js'
import type { AutoscaleRecord } from '../../../../model/spec/autoscale.js'
import { mergeEnsureRecords } from '../../../../model/spec/ensure.js'
import { type IdFinder, resolveServiceSpec } from '../../../../model/spec/resolve-service.js'
import type { ResolvedServiceSpec, Service, ServiceSpec } from '../../../../model/spec/service.js'
import { haveSameProgram, haveSameVersion } from '../../../../model/spec/spec-change.js'
import { newestFieldOf } from '../../../../model/spec/spec-level.js'
import { modeOfService } from '../../../../model/stacks/stack-mode.js'
import { isReverted, type RollbackCause } from '../../../../model/tasks/rollout.js'
import { runsOnce } from '../../../../model/tasks/short-runs.js'
import { taskStateRank } from '../../../../model/tasks/task.js'
import { inNamespace } from '../../../../model/tenants/namespace.js'
import { secretsOfRoutes } from '../../../../model/traffic/http-route.js'
import type { StoreDraft } from '../../draft.js'
import { type LevelRequirement, operation } from '../../operation.js'
import type { StoreView } from '../../view.js'
import { useBlobs } from '../blob/ops.js'
import { admitService, applyIsolation } from '../namespace/admit.js'
import { checkNamespace, needOfNamespace } from '../namespace/queries.js'
import { forgetRemoved, keepRemoved } from '../retained-service/ops.js'
import { joinStack, leaveStack } from '../stack/ops.js'
import { leftSlots, recordLeftSlots } from '../volume/left-slots.js'
import { countAfterWrite, withCount, withReplicas } from './autoscale.js'
import { forgetSpecIfUnused } from './forget-spec.js'
import { unpackSpec } from './forms.js'
import { slotKey, specKey } from './keys.js'
import { claimPorts } from './published-ports.js'
import { withRollout } from './rollout-ops.js'
import { settleServed, writeAndUpdateServed } from './served-ops.js'

// Apply validates the spec, with better error messages than the decoder could give.
const spec = anything as Reader<ServiceSpec>

/** The leader has validated this spec. Check only that the fields which apply reads are present. */
const decidedSpec: Reader<ServiceSpec> = (value, path) => {
  const { name, task } = record(anything)(value, path)
  string(name, `${path}.name`)
  record(anything)(task, `${path}.task`)
  return value as ServiceSpec
}

const rollback = optional(object({ to: natural, failure: optional(string), failedTask: optional(string) }))
const handover = optional(object({ keeps: array(string) }))

/**
 * `level` is the feature level that all managers must support. The function after an operation's body raises it for newer fields.
 */
export const serviceOps = {
  'service.create': operation(
    { level: 1, fields: { id: string, spec, namespace: optional(string), handover } },
    (draft, { id, spec: inputSpec, namespace }) => {
      const { spec, resolved } = resolveIn(draft.tables, namespace, inputSpec)
      addService(draft, id, spec, resolved)
    },
    (op) => levelForHandover(op) ?? needOfNamespace(op) ?? levelForSpec(op.spec),
  ),
  /** Only a changed task, placement or restart policy is a new spec version; scaling and labels are not. */
  'service.update': operation(
    { level: 1, fields: { id: string, spec, ifVersion: optional(natural), rollback, handover } },
    (draft, { id, spec: inputSpec, ifVersion, rollback }) => {
      const was = serviceOf(draft, id)
      if (ifVersion !== undefined && ifVersion !== was.version) throw serviceVersionConflictError(was, ifVersion)
      const { spec, resolved } = resolveIn(draft.tables, was.namespace, inputSpec)
      if (spec.name !== was.spec.name) throw cannotRenameError(was, spec.name)
      if (rollback === undefined && isDeepStrictEqual(spec, was.spec)) return
      const old = draft.tables.spec(id, was.specVersion)
      const isSame = rollback === undefined && old !== undefined && haveSameVersion(old, resolved)
      replaceSpec(draft, was, spec, resolved, isSame ? was.specVersion : was.specVersion + 1, rollback)
    },
    (op) => levelForHandover(op) ?? levelForSpec(op.spec),
  ),
  /**
   * Starts a new spec version with an unchanged spec. This resets restart attempts, which are counted per spec version.
   * - `failed`: slots that are exhausted or in a restart delay start again at once. Running tasks stay. Deploy, update and scale
   *   request this by adding `retryFailedOps(view, id)` (lib/control/orchestrator) after `service.update` in the same command.
   * - `all`: a rolling update replaces every task, including completed tasks. `services.restart` requests this.
   */
  'service.restart': operation({ level: 2, fields: { id: string, tasks: oneOf('failed', 'all') } }, (draft, { id, tasks }) => {
    const was = serviceOf(draft, id)
    const specVersion = was.specVersion + 1
    const restartedVersion = tasks === 'all' ? specVersion : was.restartedVersion
    const record: Service = {
      ...was,
      ...inheritedImageVolumes(was, specVersion),
      specVersion,
      restartedVersion,
      updatedAtMs: draft.atMs,
      version: draft.version,
    }
    const resolved = draft.tables.spec(id, was.specVersion)
    const count = countAfterWrite(draft.tables, was, was.spec, { isNewVersion: tasks === 'all', atMs: draft.atMs })
    draft.write({
      kind: 'service',
      key: id,
      record: withCount(tasks === 'all' ? withRollout(draft, was, record) : record, count),
    })
    draft.write({ kind: 'spec', key: specKey(id, specVersion), record: resolved && withReplicas(resolved, count?.replicas) })
    forgetSpecsOf(draft, was)
  }),
  /** Rejects its whole command if the service has changed. */
  'service.expect': operation(
    { level: levelFor('conditionalRestarts'), fields: { id: string, ifVersion: natural } },
    (draft, { id, ifVersion }) => {
      const was = serviceOf(draft, id)
      if (ifVersion !== was.version) throw serviceVersionConflictError(was, ifVersion)
    },
  ),
  /** Gives the service's next tasks new containers. Running tasks stay. */
  'service.discardContainers': operation({ level: levelFor('containerReuse'), fields: { id: string } }, (draft, { id }) => {
    const was = serviceOf(draft, id)
    const dated = supports(draft.tables.cluster, 'restartsInPlace') && { discardedAtMs: draft.atMs }
    const record = { ...was, discards: (was.discards ?? 0) + 1, updatedAtMs: draft.atMs, ...dated }
    draft.write({ kind: 'service', key: id, record })
  }),
  /**
   * Replaces `service.create` (no `was`) and `service.update` in the log from level 2 on. The leader has validated the spec.
   * Apply checks only what depends on the tables, so managers of different releases agree even if their validation differs.
   */
  'service.write': operation(
    {
      level: 2,
      fields: {
        id: string,
        spec: decidedSpec,
        /** `packSpec` of the spec with every default filled in. */
        resolved: anything,
        /** Version of the record that this replaces. */
        was: optional(natural),
        /** Starts a new spec version, because the task template, placement or restart policy changed. */
        isNewSpec: boolean,
        rollback,
        handover,
      },
    },
    (draft, op) => {
      const { id, spec, resolved: packed, was: version, isNewSpec, rollback, handover } = op
      // The replica count of an autoscaled service. Undefined for any other.
      const count = countAfterWrite(draft.tables, draft.tables.service(id), spec, { isNewVersion: isNewSpec, atMs: draft.atMs })
      // A service in Compose mode is constrained to its stack's current node.
      const wanted = joinStack(draft, withReplicas(unpackSpec(packed, spec), count?.replicas))
      // Check the namespace's isolation rules and quotas. The automatic rollback of a failed update (`isRescue`) may exceed a
      // quota.
      admitService(draft.tables, { id, spec, resolved: wanted, isRescue: rollback?.failure !== undefined, atMs: draft.atMs })
      const resolved = claimPorts(draft.tables, id, wanted, handover ? 'handover' : rollback && 'rollback')
      rejectMissing(draft, resolved)
      useBlobs(draft, blobsOfTask(resolved.task), resolved.task.namespace)
      // Store the spec, and record which of its routes and ports the service serves now and which it must wait for.
      writeAndUpdateServed(draft, { id, resolved, handover, isRollback: rollback !== undefined }, () => {
        if (version === undefined) return addService(draft, id, spec, resolved, count)
        const was = serviceOf(draft, id)
        if (version !== was.version) throw serviceVersionConflictError(was, version)
        replaceSpec(draft, was, spec, resolved, isNewSpec ? was.specVersion + 1 : was.specVersion, rollback, count)
      })
    },
    (op) => levelForHandover(op) ?? levelForSpec(op.spec),
  ),
  /**
   * One of the service's routes has a new ACME certificate.
   * Secrets cannot be watched. This change of the service makes the leader send its routes again, with the new certificate.
   */
  'service.certified': operation({ level: 3, fields: { id: string } }, (draft, { id }) => {
    const was = draft.tables.service(id)
    if (was !== undefined) draft.write({ kind: 'service', key: id, record: { ...was, certifiedVersion: draft.version } })
  }),
  /** Deletes the record at once and sets the desired state of the service's tasks to `remove`. */
  'service.remove': operation({ level: 1, fields: { id: string } }, (draft, { id }) => {
    retireService(draft, { id })
    for (const task of [...draft.tables.tasksOfService(id)]) {
      if (taskStateRank(task.desired) >= taskStateRank('remove')) continue
      draft.write({ kind: 'task', key: task.handle, record: { ...task, desired: 'remove', version: draft.version } })
    }
  }),
  /** Deletes the record of a service with very many tasks. The leader then removes the tasks in several commands. */
  'service.retire': operation({ level: 3, fields: { id: string } }, retireService),
  /** Adds to what `services.ensure` remembers of a service. The service keeps its version, because its spec does not change. */
  'service.ensured': operation(
    {
      level: 3,
      fields: { name: string, ensured: object({ digests: array(string), replicas: natural }), namespace: optional(string) },
    },
    (draft, { name, ensured, namespace }) => {
      const was = serviceOf(draft, draft.tables.serviceByName(name, namespace)?.id ?? name)
      draft.write({ kind: 'service', key: was.id, record: { ...was, ensured: mergeEnsureRecords(was.ensured, ensured) } })
    },
  ),
}

function addService(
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

/** A secret, config or network may have been removed since the leader resolved the spec. */
function rejectMissing(
  { tables }: StoreDraft,
  { routes, task: { secrets, configs, networks, namespace } }: ResolvedServiceSpec,
): void {
  const missing = (kind: PayloadKind | 'network', ref: string): SkeinError =>
    new SkeinError('ERR_SKEIN_NOT_FOUND', `${kind} ${ref}: there is none any more; create it before the service that uses it`, {
      kind,
      ref,
    })
  for (const { id, target } of secrets) if (tables.secret(id) === undefined) throw missing('secret', target)
  for (const name of secretsOfRoutes(routes))
    if (tables.secretByName(name, namespace) === undefined) throw missing('secret', name)
  for (const { id, target } of configs) if (tables.config(id) === undefined) throw missing('config', target)
  for (const { id, name } of networks) if (tables.network(id) === undefined) throw missing('network', name)
}

function replaceSpec(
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
  if (!supports(view.cluster, 'rerunAfterRollback') || !wasRolledBack || !runsOnce(spec) || hasTemplate(was.specVersion))
    return false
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
function inheritedImageVolumes(was: Service, specVersion: number): Pick<Service, 'imageVolumesVersion'> {
  return was.imageVolumesVersion === was.specVersion ? { imageVolumesVersion: specVersion } : {}
}

function retireService(draft: StoreDraft, { id }: { readonly id: string }): void {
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
function forgetSpecsOf(draft: StoreDraft, was: Service): void {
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

/**
 * Resolves a spec among the secrets, configs and networks of a namespace, and by its settings.
 * @throws {SkeinError} ERR_SKEIN_INVALID_SPEC, ERR_SKEIN_NOT_ALLOWED; ERR_SKEIN_NOT_FOUND if the spec names a missing secret, config or network
 */
export function resolveIn(view: StoreView, namespace: string | undefined, spec: unknown): ReturnType<typeof resolveServiceSpec> {
  const idOf: IdFinder = (kind, name) => {
    const found = kind === 'network' ? view.networkByName(name, namespace) : view.payloadByName(kind, name, namespace)
    if (found !== undefined) return found.id
    checkNamespace(view, namespace)
    const message = `${kind} ${name}: there is none; create it before the service that uses it`
    throw new SkeinError('ERR_SKEIN_NOT_FOUND', message, { kind, ref: name })
  }
  const found = resolveServiceSpec(spec, idOf, namespace)
  const tenant = namespace === undefined ? undefined : view.namespace(namespace)
  return tenant === undefined ? found : { spec: found.spec, resolved: applyIsolation(tenant, found.spec, found.resolved) }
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

function levelForHandover({ handover }: { readonly handover?: unknown }): LevelRequirement | undefined {
  return handover === undefined ? undefined : { what: 'a handover of routes and ports', level: levelFor('servedRoutes') }
}

function levelForSpec(spec: ServiceSpec): LevelRequirement {
  const { path, level } = newestFieldOf(spec)
  return { what: `${path} of ${spec.name}`, level }
}
