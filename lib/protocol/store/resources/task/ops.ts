/**
 * The Raft log operations that create, assign, update and delete tasks. Every manager applies them. Missing tasks are skipped,
 * because a task may be deleted between planning and commit. Pure.
 *
 * A handle is a task's numeric key. A slot is one replica of a service, and the generation numbers the successive tasks of a
 * slot.
 */

import { SkeinError } from '../../../../base/errors.js'
import { array, integer, natural, number, object, oneOf, optional, string } from '../../../../base/wire/decode.js'
import { supports } from '../../../../model/capabilities.js'
import type { TaskObservation } from '../../../../model/command.js'
import { describeData } from '../../../../model/data/volume.js'
import { legacyTaskText } from '../../../../model/legacy-text/tasks.js'
import { readTaskReason } from '../../../../model/reasons/read-task.js'
import { changesHealth, isDelayed, isUnready } from '../../../../model/spec/health.js'
import { replicasMax } from '../../../../model/spec/mode.js'
import { canAdvance, isTerminal, type Task, taskStateRank, taskStates } from '../../../../model/tasks/task.js'
import { type TaskStatus, withoutWorkingDir, withStatus } from '../../../../model/tasks/task-status.js'
import { inNamespace } from '../../../../model/tenants/namespace.js'
import type { StoreDraft } from '../../draft.js'
import { operation } from '../../operation.js'
import { canClaimAddresses, claimAddresses, releaseAddresses } from '../routed/ops.js'
import { forgetSpecIfUnused } from '../service/forget-spec.js'
import { slotKey } from '../service/keys.js'
import { forgetSlotsIfUnused } from '../service/records.js'
import { stopOf } from '../service/stopped.js'
import { claimVolumes, settleVolumes } from '../volume/ops.js'
import { volumeOwnersOfTask } from '../volume/queries.js'

const desired = oneOf('ready', 'running', 'shutdown', 'remove')
const handles = array(natural)
const status = { message: string, reason: optional((value) => Object.freeze(readTaskReason(value, ''))) }

export const taskOps = {
  /** Creates one `pending` task in each slot of the inclusive range, with the slot's next generation. */
  'tasks.create': operation(
    {
      fields: {
        service: string,
        specVersion: natural,
        slotFrom: natural,
        slotTo: natural,
        desired,
        startAfterMs: optional(number),
        pinnedNode: optional(string),
      },
    },
    (draft, op) => {
      const { service, specVersion, slotFrom, slotTo, desired, startAfterMs } = op
      if (!Number.isInteger(slotFrom) || !Number.isInteger(slotTo) || slotFrom < 1 || slotTo < slotFrom || slotTo > replicasMax) {
        throw badOption('slotFrom', `slots ${slotFrom}..${slotTo}: expected a range within 1..${replicasMax}`, slotFrom)
      }
      if (desired !== 'ready' && desired !== 'running') {
        throw badOption('desired', `desired ${desired}: expected ready or running for a new task`, desired)
      }
      const owner = draft.tables.service(service)
      if (owner === undefined) {
        throw new SkeinError('ERR_SKEIN_NOT_FOUND', `service ${service}: was removed`, { kind: 'service', ref: service })
      }
      // The service was stopped after the leader planned these tasks.
      if (stopOf(draft.tables, owner) !== undefined) return
      if (draft.tables.spec(service, specVersion) === undefined) {
        const current = draft.tables.service(service)?.specVersion
        const message = `service ${service}: spec version ${specVersion} is no longer kept, now at ${current}; plan again`
        throw new SkeinError('ERR_SKEIN_VERSION_CONFLICT', message, { expected: specVersion, current })
      }
      let { nextHandle } = draft.tables.counters
      for (let slot = slotFrom; slot <= slotTo; slot++) {
        const generation = draft.tables.lastGeneration(service, slot) + 1
        const handle = nextHandle++
        const record: Task = {
          handle,
          service,
          slot,
          generation,
          specVersion,
          node: undefined,
          desired,
          observed: 'pending',
          message: legacyTaskText({ code: 'waiting-for-node' }),
          exitCode: undefined,
          startAfterMs,
          createdAtMs: draft.atMs,
          observedAtMs: draft.atMs,
          version: draft.version,
          pinnedNode: op.pinnedNode,
          ...inNamespace(owner.namespace),
        }
        draft.write({ kind: 'slot', key: slotKey(service, slot), record: generation })
        draft.write({ kind: 'task', key: handle, record })
      }
      draft.write({ kind: 'counters', key: '', record: { ...draft.tables.counters, nextHandle } })
    },
  ),
  /**
   * Assigns tasks[i] to node id nodes[i]. Skips a task that is no longer pending, or whose node is not ready and active.
   * A node may have been removed or drained since the plan was made.
   */
  'tasks.assign': operation({ fields: { tasks: handles, nodes: array(string) } }, (draft, { tasks, nodes }) => {
    if (tasks.length !== nodes.length) {
      throw badOption('nodes', `assign: expected one node for each of ${tasks.length} tasks, got ${nodes.length}`, nodes.length)
    }
    for (const [index, handle] of tasks.entries()) {
      const task = draft.tables.task(handle)
      const node = draft.tables.node(nodes[index] as string)
      if (task === undefined || task.observed !== 'pending' || taskStateRank(task.desired) > taskStateRank('running')) continue
      if (node === undefined || node.state !== 'ready' || node.availability !== 'active') continue
      const [owner] = volumeOwnersOfTask(draft.tables, task)
      // Skip the task if the node has no free address on its routed networks. Otherwise `claimVolumes` binds its volumes to the
      // node, or returns false if they are elsewhere or being moved.
      if (!canClaimAddresses(draft, task, node.id) || !claimVolumes(draft, task, node)) continue
      const message = legacyTaskText({ code: 'placed', node: node.name, ...(owner && { data: describeData(owner.volume) }) })
      writeObservedState(draft, claimAddresses(draft, task, node.id), { state: 'assigned', message }, node.id)
    }
  }),
  /** Desired states only advance. A task already in a later state is skipped. */
  'tasks.desire': operation({ fields: { tasks: handles, desired } }, (draft, { tasks, desired }) => {
    for (const handle of tasks) {
      const task = draft.tables.task(handle)
      if (task === undefined || taskStateRank(desired) <= taskStateRank(task.desired)) continue
      const record: Task = { ...task, desired, version: draft.version }
      // On Node 20, a spread with a further key would give every record a hidden class of its own.
      const isTimed = desired === 'shutdown' && isBeingReplaced(draft, task)
      draft.write({ kind: 'task', key: handle, record: isTimed ? Object.assign({}, record, { stopAtMs: draft.atMs }) : record })
    }
  }),
  /** Observed states only advance. A task already in a later state is skipped. */
  'tasks.observe': operation(
    {
      fields: {
        updates: array(object({ task: natural, state: oneOf(...taskStates), ...status, exitCode: optional(integer) })),
      },
    },
    (draft, { updates }) => {
      for (const reported of updates) {
        const update = forFeatureLevel(draft, reported)
        if (update.state === 'remove') throw badOption('state', 'remove can be desired, never observed', update.state)
        const task = draft.tables.task(update.task)
        if (task !== undefined && changesHealth(task, update)) {
          // `observedAtMs` stays the time since which the task runs. The time to get ready begins when the task is healthy.
          // A new reason for a delay is no progress, and must not extend a rollout's deadline.
          const isProgress = task.observed === 'starting' && !isUnready(task) && !isDelayed(update)
          const observedAtMs = isProgress ? draft.atMs : task.observedAtMs
          const record = withStatus(task, update, { observedAtMs, version: draft.version })
          draft.write({ kind: 'task', key: task.handle, record })
        }
        if (task === undefined || !canAdvance(task.observed, update.state)) continue
        // A task without a node can only move to a terminal state.
        if (task.node === undefined && !isTerminal(update.state)) continue
        writeObservedState(draft, task, update)
      }
    },
  ),
  'tasks.remove': operation({ fields: { tasks: handles } }, (draft, { tasks }) => {
    const services = new Set<string>()
    for (const handle of tasks) {
      const task = draft.tables.task(handle)
      if (task === undefined) continue
      draft.write({ kind: 'task', key: handle, record: undefined })
      if (task.addresses !== undefined && !isTerminal(task.observed)) releaseAddresses(draft, task)
      forgetSpecIfUnused(draft, task.service, task.specVersion)
      services.add(task.service)
    }
    for (const service of services) forgetSlotsIfUnused(draft, service)
  }),
  /** Records that the preparation of these tasks advances. Skips tasks that are not `preparing`. */
  'tasks.progress': operation({ fields: { tasks: handles, ...status } }, (draft, { tasks, ...progress }) => {
    for (const handle of tasks) {
      const task = draft.tables.task(handle)
      if (task?.observed === 'preparing')
        writeObservedState(draft, task, { state: 'preparing', ...forFeatureLevel(draft, progress) })
    }
  }),
}

/**
 * Older managers drop `reason` when they decode an entry. While the cluster may have such a manager, all managers keep only the
 * message. The same holds for the reason's `workingDir`.
 */
function forFeatureLevel<T extends TaskStatus>({ tables }: StoreDraft, input: T): T {
  const dropsDir = input.reason?.workingDir !== undefined && !supports(tables.cluster, 'failedWorkingDirs')
  const update = dropsDir ? { ...input, reason: Object.freeze(withoutWorkingDir(input.reason)) } : input
  return supports(tables.cluster, 'reasonCodes') ? update : withStatus(update, { message: update.message })
}

/**
 * True if another unfinished task in the slot waits for this one to end. That wait must count from this task's stop, not from the
 * other's creation.
 */
function isBeingReplaced({ tables }: StoreDraft, task: Task): boolean {
  if (!supports(tables.cluster, 'rollouts') || isTerminal(task.observed)) return false
  return [...tables.tasksOfSlot(task.service, task.slot)].some((other) => other !== task && !isTerminal(other.observed))
}

function writeObservedState(draft: StoreDraft, task: Task, update: Omit<TaskObservation, 'task'>, node = task.node): void {
  const record = withStatus(task, update, {
    node,
    observed: update.state,
    exitCode: update.exitCode ?? task.exitCode,
    observedAtMs: draft.atMs,
    version: draft.version,
  })
  draft.write({ kind: 'task', key: task.handle, record })
  // Record that the task's volumes now have data, or unbind empty ones if it never ran.
  if (draft.tables.hasVolumes) settleVolumes(draft, record)
  if (record.addresses !== undefined && isTerminal(record.observed)) releaseAddresses(draft, record)
}

function badOption(option: string, message: string, got: unknown): SkeinError<'ERR_SKEIN_INVALID_OPTION'> {
  return new SkeinError('ERR_SKEIN_INVALID_OPTION', message, { option, got })
}
