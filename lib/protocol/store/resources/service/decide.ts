/**
 * Runs on the leader before a command is proposed. From feature level 2, it validates the spec of each `service.create` and
 * `service.update`, fills in the defaults, and logs the result as a `service.write` instead. Pure.
 */

import { isDeepStrictEqual } from 'node:util'
import { supports } from '../../../../model/capabilities.js'
import { rejectCycle } from '../../../../model/spec/checks/check-order.js'
import type { ResolvedServiceSpec, Service } from '../../../../model/spec/service.js'
import { haveSameVersion } from '../../../../model/spec/spec-change.js'
import { addsBound } from '../../../../model/tenants/task-defaults.js'
import type { Op } from '../../command.js'
import type { StoreView } from '../../view.js'
import { keepingCount } from './autoscale.js'
import { packSpec } from './forms.js'
import { cannotRenameError, serviceVersionConflictError } from './records.js'
import { resolveIn } from './resolve-in.js'

type OpOf<Name extends Op['op']> = Extract<Op, { op: Name }>

/**
 * Different skein versions may validate a spec differently or use different defaults. The leader therefore decides once for all
 * managers.
 * @throws {SkeinError} why an operation is refused
 */
export function resolveServiceOps(view: StoreView, ops: readonly Op[]): readonly Op[] {
  if (!supports(view.cluster, 'serviceWrites') || !ops.some(({ op }) => op === 'service.create' || op === 'service.update'))
    return ops
  const decided = ops.flatMap((op): Op | readonly Op[] => {
    if (op.op !== 'service.create' && op.op !== 'service.update') return op
    const namespace = op.op === 'service.create' ? op.namespace : view.service(op.id)?.namespace
    rejectCycle(op.spec, (name) => view.serviceByName(name, namespace)?.spec)
    // A `handover` lets the write declare routes and ports that another service of the stack still has.
    const { handover } = op
    const writes = op.op === 'service.create' ? [decideCreate(view, op)] : decideUpdate(view, op)
    return writes.map((write) => (handover && write.op === 'service.write' ? { ...write, handover } : write))
  })
  // A new version has all its restart attempts. A retry on top of it would give its tasks another number than its rollout has.
  const renewed = decided.flatMap((op) => (op.op === 'service.write' && op.isNewSpec ? op.id : []))
  return decided.filter((op) => op.op !== 'service.restart' || op.tasks === 'all' || !renewed.includes(op.id))
}

function decideCreate(view: StoreView, { id, spec: inputSpec, namespace }: OpOf<'service.create'>): Op {
  const { spec, resolved } = resolveIn(view, namespace, inputSpec)
  return { op: 'service.write', id, spec, resolved: packSpec(resolved), isNewSpec: true }
}

/** Returns no operation if nothing changes. `isNewSpec` in the result means that the write starts a new spec version. */
function decideUpdate(view: StoreView, op: OpOf<'service.update'>): readonly Op[] {
  const { id, spec: inputSpec, ifVersion, rollback } = op
  const was = view.service(id)
  if (was === undefined) return [op] // apply reports the missing service
  if (ifVersion !== undefined && ifVersion !== was.version) throw serviceVersionConflictError(was, ifVersion)
  const { spec, resolved } = resolveIn(view, was.namespace, keepingCount(was, inputSpec))
  if (spec.name !== was.spec.name) throw cannotRenameError(was, spec.name)
  if (rollback !== undefined)
    return [{ op: 'service.write', id, spec, resolved: packSpec(resolved), was: was.version, isNewSpec: true, rollback }]
  // Even an unchanged spec is written if the service asks to get back routes or ports that it has yielded to a successor.
  const reclaimsAddresses = op.handover !== undefined && was.served?.yielded !== undefined
  if (isDeepStrictEqual(spec, was.spec) && !reclaimsAddresses) return []
  // Compare the variables first. They can be very many, and a difference makes the other comparisons unnecessary.
  const isNewSpec =
    !isDeepStrictEqual(spec.task.env ?? {}, was.spec.task.env ?? {}) || !isSameUnderCurrentRules(view, was, resolved)
  const next = isNewSpec || was.namespace === undefined ? { resolved, isNewSpec } : withDefaultsOf(view, was, resolved)
  return [{ op: 'service.write', id, spec, resolved: packSpec(next.resolved), was: was.version, isNewSpec: next.isNewSpec }]
}

/**
 * A version keeps the reservations and limits that its tasks run with, although the namespace's defaults have changed.
 * Only tasks that lack a bound altogether are replaced, because more of them would escape the quota.
 */
function withDefaultsOf(view: StoreView, { id, specVersion }: Service, resolved: ResolvedServiceSpec) {
  const { reserve, limit } = (view.spec(id, specVersion) ?? resolved).task
  if (addsBound({ reserve, limit }, resolved.task)) return { resolved, isNewSpec: true }
  return { resolved: { ...resolved, task: { ...resolved.task, reserve, limit } }, isNewSpec: false }
}

/** Ignores the variables, which the caller has already compared. */
function isSameUnderCurrentRules(view: StoreView, was: Service, resolved: ResolvedServiceSpec): boolean {
  const old = resolveWithCurrentRules(view, was)
  return old !== undefined && haveSameVersion(withoutEnv(old), withoutEnv(resolved))
}

function withoutEnv(resolved: ResolvedServiceSpec): ResolvedServiceSpec {
  return { ...resolved, task: { ...resolved.task, env: {} } }
}

/**
 * Resolves the stored spec, without environment variables, by this skein version's rules. A changed default then does not count
 * as an update.
 */
function resolveWithCurrentRules(
  view: StoreView,
  { id, spec, specVersion, namespace }: Service,
): ResolvedServiceSpec | undefined {
  try {
    return resolveIn(view, namespace, { ...spec, task: { ...spec.task, env: {} } }).resolved
  } catch {
    return view.spec(id, specVersion) // the spec was valid when stored, but this release refuses it
  }
}
