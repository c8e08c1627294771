/**
 * The manager's RPC handlers for services. A write validates the spec and submits one Raft command. The orchestrator then changes
 * the tasks to match.
 */

import { isDeepStrictEqual } from 'node:util'
import { isOneOf, SkeinError } from '../../../base/errors.js'
import { setImmediate } from '../../../base/timers.js'
import { rejectAccidentalProcess } from '../../../model/spec/built-container.js'
import { newServiceSpec } from '../../../model/spec/new-spec.js'
import { isOneOff } from '../../../model/spec/one-off.js'
import { scaledMode } from '../../../model/spec/resolve-mode.js'
import type { Service as ServiceRecord, ServiceSpec } from '../../../model/spec/service.js'
import { stackLabel } from '../../../model/stacks/stack-label.js'
import { withoutWanted } from '../../../model/stacks/step-specs.js'
import { rejectDataLeftByConstraints } from '../../../model/tasks/constrained-data.js'
import { admitInterruptions, asksForStartFirst } from '../../../model/tasks/interruptions.js'
import { hasEnded } from '../../../model/tasks/rollout.js'
import { defaultNamespace, inNamespace, namespaceOf, type Visibility } from '../../../model/tenants/namespace.js'
import { claimsConflict, claimsOf } from '../../../model/traffic/handover.js'
import { openPortWarnings } from '../../../model/traffic/open-ports.js'
import { fingerprintsOf } from '../../../protocol/contract/fingerprint.js'
import type { List } from '../../../protocol/contract/objects.js'
import type { Service } from '../../../protocol/contract/service-state.js'
import type { serviceMethods } from '../../../protocol/contract/services.js'
import type { Op } from '../../../protocol/store/command.js'
import { namespaceView } from '../../../protocol/store/namespace-view.js'
import { findService } from '../../../protocol/store/queries.js'
import { resolveServiceOps } from '../../../protocol/store/resources/service/decide.js'
import { preDeployJobOf, runningPreDeployOf } from '../../../protocol/store/resources/service/migrations.js'
import { rejectStopped } from '../../../protocol/store/resources/service/stopped.js'
import type { Store } from '../../../protocol/store/store.js'
import { transact } from '../../../protocol/store/transaction.js'
import type { StoreView } from '../../../protocol/store/view.js'
import {
  dependenciesIn,
  pendingMigrationsOf,
  redeployOps,
  rejectUpdateOverBudget,
  retryFailedOps,
  scaleDownWarnings,
  startOps,
  wakeOps,
} from '../../orchestrator/index.js'
import { prepareSpec } from '../engines/prepare-spec.js'
import type { ControlDeps } from './deps.js'
import { byName, matchesListFilter } from './filter.js'
import type { CallContext, Handlers } from './handlers.js'
import { idFrom } from './object-id.js'
import { containerWarnings } from './present/container-warnings.js'
import { presentService, withWarnings } from './present/present.js'
import { withRequests } from './present/present-rollout.js'
import { planSpecs } from './previews.js'
import { type CommandWriter, callerName, stackOps, submissionOf } from './writer.js'

type ServiceMethod = Exclude<keyof typeof serviceMethods, 'services.ensure'>

const conflictCodes = [
  'ERR_SKEIN_ALREADY_EXISTS',
  'ERR_SKEIN_PORT_IN_USE',
  'ERR_SKEIN_OVER_QUOTA',
  'ERR_SKEIN_TOO_LARGE',
  'ERR_SKEIN_PRECONDITION',
] as const

export function serviceHandlers(deps: ControlDeps, { submit, once }: CommandWriter): Handlers<ServiceMethod> {
  const { store, endpoints } = deps
  // Calls into features, such as volumes, which the core may not import.
  const hooks = () => deps.features().offers
  const view = () => store.view()
  const list = <T>(items: readonly T[]): List<T> => ({ items, version: view().version, stale: false })
  const find = (ref: string, visibility: Visibility): ServiceRecord => findService(namespaceView(view(), visibility), ref)
  const present = (ref: string, visibility: Visibility): Service => presentService(view(), find(ref, visibility))
  const ofScaleDown = (id: string, visibility: Visibility) => scaleDownWarnings(view(), find(id, visibility), store.time.peek())
  return {
    'services.create': async ({ spec: inputSpec }, context) => {
      const id = idFrom(context.requestId)
      await pauseIfLarge(inputSpec)
      try {
        const { spec, ops } = await prepareSpec(deps, { service: id, spec: newServiceSpec(inputSpec), context })
        await pauseIfLarge(spec)
        await submit(
          [
            { op: 'service.create', id, spec, ...inNamespace(context.namespace) },
            ...hooks().opsAfterWrite(view(), context.namespace, id, spec),
            ...ops,
          ],
          context,
        )
        return withWarnings(present(id, context), openPortWarnings(undefined, spec))
      } catch (error) {
        // Apply checks the name last, so a second create first competes with its namesake for ports, routes and quotas.
        const namesake = isOneOf(error, conflictCodes) ? view().serviceByName(inputSpec.name, context.namespace) : undefined
        throw namesake === undefined || namesake.id === id ? error : existsError(inputSpec.name)
      }
    },
    'services.get': async ({ ref }, context) => {
      const record = find(ref, context)
      return withRequests(presentService(view(), record, hooks().unrecordedSilence()), record, hooks().trafficOf(record.id))
    },
    'services.list': async ({ filter }, context) => {
      const found = [...namespaceView(view(), context).services()].filter(({ spec }) => matchesListFilter(spec, filter))
      const isSilent = hooks().unrecordedSilence()
      return list(found.sort((a, b) => byName(a.spec, b.spec)).map((each) => presentService(view(), each, isSilent)))
    },
    'services.replace': async ({ ref, spec: inputSpec, version, takeFrom = [], acceptMissingImage }, context) => {
      await pauseIfLarge(inputSpec)
      const record = find(ref, context)
      checkName(record, inputSpec)
      // `amend` marks a step of a stack deploy, which the leader already checked when the deploy was submitted.
      if (context.amend === undefined && !isOnlyScaled(record.spec, inputSpec)) rejectStopped(record)
      const write = {
        service: record.id,
        spec: newServiceSpec(inputSpec, record.spec),
        context: { ...context, acceptMissingImage },
      }
      const { spec, ops } = await prepareSpec(deps, write)
      await pauseIfLarge(spec)
      rejectAccidentalProcess(record.spec, spec)
      rejectUpdateOverBudget(view(), record, spec)
      // A stack deploy has checked all its services before its first write.
      const isChecked = (context.deploy ?? context.amend ?? view().outcomeOf(context.requestId)) !== undefined
      if (asksForStartFirst(spec) && !isChecked)
        await admitInterruptions([{ current: present(record.id, context), spec }], (specs) =>
          planSpecs(deps, specs, context, { missing: 'assume' }),
        )
      if (!isChecked)
        await rejectDataLeftByConstraints([{ current: record, spec }], {
          nodes: async () => [...view().nodes()],
          fates: (_, node) => deps.features().offers.dataFates([record], node.id),
        })
      const update: Op = { op: 'service.update', id: record.id, spec, ifVersion: version }
      const bypassed = context.deploy === undefined ? migrationsBypassedBy(view(), record, spec) : []
      await submit(
        [
          ...takeoverOps(view(), takeFrom, record, spec),
          update,
          ...(record.stopped && context.amend === undefined ? [] : redeployOps(view(), record.id, spec)),
          ...(bypassed.length > 0 ? [{ op: 'service.passed', id: record.id } as const] : []),
          ...hooks().opsAfterWrite(view(), context.namespace, record.id, spec),
          ...ops,
        ],
        context,
      )
      const early = bypassed.map(
        (name) => `${spec.name} is updated without waiting for the migration ${name}, which has not succeeded`,
      )
      // A stack deploy has warned of its open ports before it writes.
      const opened = context.deploy === undefined ? openPortWarnings(record.spec, spec) : []
      return withWarnings(present(record.id, context), [...opened, ...early, ...ofScaleDown(record.id, context)])
    },
    'services.restart': async ({ ref, ifVersion }, context) => {
      const service = find(ref, context)
      const { id, stopped } = service
      const start: readonly Op[] = stopped
        ? [...startOps(view(), dependenciesIn(view(), service)), { op: 'service.start', id, isChanged: true }]
        : []
      const expect: readonly Op[] = ifVersion === undefined ? [] : [{ op: 'service.expect', id, ifVersion }]
      await submit([...expect, { op: 'service.restart', id, tasks: 'all' }, ...start], context)
      return withWarnings(present(id, context), containerWarnings(view(), service))
    },
    'services.discardContainers': async ({ ref }, context) => {
      await submit([{ op: 'service.discardContainers', id: find(ref, context).id }], context)
      return null
    },
    'services.stop': async ({ ref }, context) => {
      const service = find(ref, context)
      const { id, spec } = service
      rejectOneOff(spec)
      const wasPreDeploying = service.stopped === undefined && runningPreDeployOf(view(), service) !== undefined
      await submit([{ op: 'service.stop', id, by: callerName(view(), context) }], context)
      const stopped = present(id, context)
      // Makes the container engines count the stopped service's volumes as in use.
      await deps.features().offers.holdVolumes(id)
      // `cancelled` covers only the pre-deploy task of the current version.
      const isCutShort = wasPreDeploying && !stopped.cancelled
      const warning = `the stop has interrupted the pre-deploy task of an earlier version of ${spec.name}, and a start does not repeat it; check what it has left undone`
      return withWarnings(stopped, isCutShort ? [warning] : [])
    },
    'services.start': async ({ ref }, context) => {
      const service = find(ref, context)
      // The last operation covers a stop that this leader has proposed but not yet applied.
      await submit([...startOps(view(), [service]), { op: 'service.start', id: service.id, isChanged: false }], context)
      return present(service.id, context)
    },
    'services.scale': async ({ ref, replicas }, context) => {
      const { id } = find(ref, context)
      await changeSpec(store, id, (spec) => ({ ...spec, mode: scaledMode(spec, replicas) }), context)
      return withWarnings(present(id, context), ofScaleDown(id, context))
    },
    // The node `ref` asks to start a service that is scaled to zero.
    'services.wake': async ({ ref, service }, context) => {
      const ops = wakeOps(view().service(service), view().node(ref))
      if (ops.length > 0) await submit(ops, { ...context, principal: { ...context.principal, name: '' } })
      return null
    },
    'services.remove': async ({ ref }, context) =>
      await once(context, () => {
        const service = find(ref, context)
        // A pre-deploy job goes in the same command, so that the service's secrets and networks are free at once.
        const job = preDeployJobOf(view(), service)
        const removals = (job ? [service, job] : [service]).map(({ id }) => removalOf(view(), id))
        const stack = context.deploy || isOneOff(service.spec) ? undefined : service.spec.labels?.[stackLabel]
        // A client that waits sends the service's id. Its retry finds no service, and sends the caller's reference instead.
        const fingerprints = [ref, ...refsOf(service)].flatMap((each) => fingerprintsOf('services.remove', { ref: each }))
        return submit([...removals, ...stackOps(view(), 'stack.shrunk', stack, context)], { ...context, fingerprints })
      }),
    'services.endpoints': async ({ ref }, context) => {
      const seen = namespaceView(view(), context)
      // Any peer may announce any name, so a service of that name comes first. Announcements belong to `default`.
      const isUnknown = context.namespace === defaultNamespace && (seen.serviceByName(ref) ?? seen.service(ref)) === undefined
      const announced = isUnknown ? endpoints(ref).filter((each) => each.announced) : []
      if (announced.length > 0) return list(announced)
      // A service of another namespace may have this id as its name.
      const { id } = find(ref, context)
      return list(endpoints(id).filter((each) => !each.announced && each.service === id))
    },
  }
}

/**
 * The migrations that an operator's update does not wait for: a release began them, and the service still has a version that runs
 * alongside them. Once the release has written the service, its version needs them.
 */
function migrationsBypassedBy(view: StoreView, was: ServiceRecord, spec: ServiceSpec): readonly string[] {
  const isBypassing =
    was.hasPassed && isDeepStrictEqual(was.spec.dependsOn, spec.dependsOn) && !isDeepStrictEqual(was.spec.task, spec.task)
  return isBypassing ? pendingMigrationsOf(view, was).flatMap(({ service, isOwn }) => (isOwn ? service : [])) : []
}

/** The name, the id and the id's prefixes. */
function refsOf({ id, spec }: ServiceRecord): readonly string[] {
  return [spec.name, ...Array.from(id, (_, at) => id.slice(0, at + 1))]
}

/**
 * Implements `takeFrom`: removes from the `holders` services the routes and ports that `spec` claims. A holder without such a
 * conflict is left unchanged.
 */
function takeoverOps(view: StoreView, holders: readonly string[], taker: ServiceRecord, spec: ServiceSpec): readonly Op[] {
  if (holders.length === 0) return []
  rejectRollout(view, taker, spec)
  const wanted = claimsOf(spec)
  const own = namespaceView(view, { namespace: namespaceOf(taker) })
  return [...new Set(holders.map((ref) => findService(own, ref)))].flatMap(
    ({ id, spec: currentSpec, specVersion, version }): Op[] => {
      const holder = { spec: currentSpec, ports: view.spec(id, specVersion)?.ports ?? [] }
      const isInTheWay = currentSpec.name !== spec.name && claimsConflict(claimsOf(currentSpec, holder.ports), wanted)
      return isInTheWay ? [{ op: 'service.update', id, spec: withoutWanted(holder, wanted), ifVersion: version }] : []
    },
  )
}

/**
 * Rejects `takeFrom` together with a rollout. A rollback would restore the taker's earlier spec, and no service would have the
 * routes and ports.
 */
function rejectRollout(view: StoreView, { id, rollout }: ServiceRecord, spec: ServiceSpec): void {
  const [write] = resolveServiceOps(view, [{ op: 'service.update', id, spec }])
  if (!(write?.op === 'service.write' && write.isNewSpec) && (rollout === undefined || hasEnded(rollout))) return
  const message = `takeFrom: ${spec.name} would lose the routes and ports in a rollback; first roll out its tasks without them, and wait for the end`
  throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'takeFrom', reason: 'in-progress' })
}

/** Marking this many slots for removal in one command blocks a manager for about 10 ms. */
const slotsPerRemoval = 2_000

/**
 * For a service with many slots (replicas), `service.retire` removes only the record, and its tasks are marked for removal later.
 */
function removalOf(view: StoreView, id: string): Op {
  const { steadyCount, unsteady } = view.taskCounts(id)
  return {
    op: steadyCount + unsteady.size > slotsPerRemoval ? 'service.retire' : 'service.remove',
    id,
  }
}

/**
 * A request with more environment variables than this yields to the event loop between its steps. Smaller requests are proposed
 * in arrival order.
 */
const variablesPerTick = 10_000

/** Yields to the event loop if the spec is large. The spec may not have been validated yet. */
async function pauseIfLarge({ task }: { readonly task?: Partial<ServiceSpec['task']> | null }): Promise<void> {
  if (Object.keys(task?.env ?? {}).length <= variablesPerTick) return
  // Yield twice: the first `setImmediate` still runs in the loop iteration that read the message.
  await setImmediate()
  await setImmediate()
}

/** Changes the spec by compare-and-swap, and retries after a concurrent write. */
async function changeSpec(
  store: Store,
  id: string,
  change: (spec: ServiceSpec) => ServiceSpec,
  context: CallContext,
): Promise<void> {
  await transact(
    store,
    ({ view, add }) => {
      const { spec, version } = findService(view, id)
      add({ op: 'service.update', id, spec: newServiceSpec(change(spec), spec), ifVersion: version })
      for (const op of retryFailedOps(view, id)) add(op)
    },
    { ...submissionOf(context), retriesMax: 10 },
  )
}

/** True if the specs differ at most in their replica count. `note` is ignored, because Docker clients change it when they scale. */
function isOnlyScaled({ note: _was, ...was }: ServiceSpec, { note: _now, ...spec }: ServiceSpec): boolean {
  if (was.mode === 'global' || spec.mode?.replicas === undefined) return isDeepStrictEqual(was, spec)
  return isDeepStrictEqual({ ...was, mode: { ...was.mode, replicas: spec.mode.replicas } }, spec)
}

/** A one-off job cannot be stopped, because its caller or its service would wait for it forever. */
function rejectOneOff(spec: ServiceSpec): void {
  if (!isOneOff(spec)) return
  const message = `${spec.name} is a one-off job, which cannot be stopped; end it with skein service rm ${spec.name}`
  throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'one-off job', reason: 'not-applicable' })
}

function checkName(record: ServiceRecord, spec: ServiceSpec): void {
  if (spec.name === record.spec.name) return
  const message = `name: a service keeps its name (${record.spec.name}); create another and remove this one`
  throw new SkeinError('ERR_SKEIN_INVALID_SPEC', message, { path: 'name', got: spec.name })
}

function existsError(name: string): SkeinError {
  const advice = `call services.ensure, which creates or updates it, or run skein service update ${name}, or choose another name`
  return new SkeinError('ERR_SKEIN_ALREADY_EXISTS', `service ${name} exists already; ${advice}`, { kind: 'service', name })
}
