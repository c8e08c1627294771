/**
 * The Raft log operations that create, update, restart and remove services. Every manager applies them to its own tables, so they
 * must be deterministic.
 *
 * A service's `version` is the log index of its last change, and detects conflicting updates. Its `specVersion` numbers the specs
 * that tasks are made from. A `handover` lets a write declare routes and ports that another service of the stack still has.
 */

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
import { supports } from '../../../../model/capabilities.js'
import { blobsOfTask } from '../../../../model/data/blob.js'
import type { PayloadKind } from '../../../../model/data/payload.js'
import { mergeEnsureRecords } from '../../../../model/spec/ensure.js'
import type { ResolvedServiceSpec, Service, ServiceSpec } from '../../../../model/spec/service.js'
import { newestFieldOf } from '../../../../model/spec/spec-level.js'
import { taskStateRank } from '../../../../model/tasks/task.js'
import { secretsOfRoutes } from '../../../../model/traffic/http-route.js'
import { mountedCertificateOf } from '../../../../model/traffic/mounted-certificate.js'
import type { StoreDraft } from '../../draft.js'
import { type LevelRequirement, operation } from '../../operation.js'
import { useBlobs } from '../blob/ops.js'
import { admitService } from '../namespace/admit.js'
import { joinStack } from '../stack/ops.js'
import { countAfterWrite, withCount, withReplicas } from './autoscale.js'
import { unpackSpec } from './forms.js'
import { specKey } from './keys.js'
import { applyUnresolvedCreate, applyUnresolvedUpdate } from './legacy/unresolved-writes.js'
import { claimPorts } from './published-ports.js'
import {
  addService,
  forgetSpecsOf,
  inheritedImageVolumes,
  replaceSpec,
  retireService,
  serviceOf,
  serviceVersionConflictError,
} from './records.js'
import { withRollout } from './rollout-ops.js'
import { writeAndUpdateServed } from './served-ops.js'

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

/** The function after an operation's body raises its `level` for newer fields. */
export const serviceOps = {
  /** Handlers submit this and `service.update`, but `./decide` turns both into `service.write` before they reach the log. */
  'service.create': operation(
    { fields: { id: string, spec, namespace: optional(string), handover } },
    (draft, op) => applyUnresolvedCreate(draft, op),
    (op) => levelForSpec(op.spec),
  ),
  /** Only a changed task, placement or restart policy is a new spec version; scaling and labels are not. */
  'service.update': operation(
    { fields: { id: string, spec, ifVersion: optional(natural), rollback, handover } },
    (draft, op) => applyUnresolvedUpdate(draft, op),
    (op) => levelForSpec(op.spec),
  ),
  /**
   * Starts a new spec version with an unchanged spec. This resets restart attempts, which are counted per spec version.
   * - `failed`: slots that are exhausted or in a restart delay start again at once. Running tasks stay. Deploy, update and scale
   *   request this by adding `retryFailedOps(view, id)` (lib/control/orchestrator) after `service.update` in the same command.
   * - `all`: a rolling update replaces every task, including completed tasks. `services.restart` requests this.
   */
  'service.restart': operation({ fields: { id: string, tasks: oneOf('failed', 'all') } }, (draft, { id, tasks }) => {
    const was = serviceOf(draft, id)
    const specVersion = was.specVersion + 1
    const restartedVersion = tasks === 'all' ? specVersion : was.restartedVersion
    const isPreDeployed =
      tasks === 'failed' && was.preDeployedVersion === was.specVersion && supports(draft.tables.cluster, 'releaseMarks')
    const record: Service = {
      ...was,
      ...inheritedImageVolumes(was, specVersion),
      ...(isPreDeployed && { preDeployedVersion: specVersion }),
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
  'service.expect': operation({ fields: { id: string, ifVersion: natural } }, (draft, { id, ifVersion }) => {
    const was = serviceOf(draft, id)
    if (ifVersion !== was.version) throw serviceVersionConflictError(was, ifVersion)
  }),
  /** Gives the service's next tasks new containers. Running tasks stay. */
  'service.discardContainers': operation({ fields: { id: string } }, (draft, { id }) => {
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
    (op) => levelForSpec(op.spec),
  ),
  /**
   * One of the service's routes has a new ACME certificate.
   * Secrets cannot be watched. This change of the service makes the leader send its routes again, with the new certificate.
   */
  'service.certified': operation({ fields: { id: string } }, (draft, { id }) => {
    const was = draft.tables.service(id)
    if (was !== undefined) draft.write({ kind: 'service', key: id, record: { ...was, certifiedVersion: draft.version } })
  }),
  /** Deletes the record at once and sets the desired state of the service's tasks to `remove`. */
  'service.remove': operation({ fields: { id: string } }, (draft, { id }) => {
    retireService(draft, { id })
    for (const task of [...draft.tables.tasksOfService(id)]) {
      if (taskStateRank(task.desired) >= taskStateRank('remove')) continue
      draft.write({ kind: 'task', key: task.handle, record: { ...task, desired: 'remove', version: draft.version } })
    }
  }),
  /** Deletes the record of a service with very many tasks. The leader then removes the tasks in several commands. */
  'service.retire': operation({ fields: { id: string } }, retireService),
  /** Adds to what `services.ensure` remembers of a service. The service keeps its version, because its spec does not change. */
  'service.ensured': operation(
    {
      fields: { name: string, ensured: object({ digests: array(string), replicas: natural }), namespace: optional(string) },
    },
    (draft, { name, ensured, namespace }) => {
      const was = serviceOf(draft, draft.tables.serviceByName(name, namespace)?.id ?? name)
      draft.write({ kind: 'service', key: was.id, record: { ...was, ensured: mergeEnsureRecords(was.ensured, ensured) } })
    },
  ),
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
  for (const { id, target } of secrets)
    if ((tables.secret(id) ?? mountedCertificateOf(id)) === undefined) throw missing('secret', target)
  for (const name of secretsOfRoutes(routes))
    if (tables.secretByName(name, namespace) === undefined) throw missing('secret', name)
  for (const { id, target } of configs) if (tables.config(id) === undefined) throw missing('config', target)
  for (const { id, name } of networks) if (tables.network(id) === undefined) throw missing('network', name)
}

function levelForSpec(spec: ServiceSpec): LevelRequirement {
  const { path, level } = newestFieldOf(spec)
  return { what: `${path} of ${spec.name}`, level }
}
