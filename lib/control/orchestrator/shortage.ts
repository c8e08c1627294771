/**
 * Computes each service's shortage: the nodes, CPUs and memory that would have to be added for its pending tasks to be scheduled.
 * The leader stores it in the service's record whenever it changes.
 */
import { isDeepStrictEqual } from 'node:util'
import { amountOf } from '../../model/nodes/generic.js'
import type { ResolvedServiceSpec, Service } from '../../model/spec/service.js'
import type { Shortage } from '../../model/tasks/shortage.js'
import { isTerminal, type Task } from '../../model/tasks/task.js'
import { claimsOfTask } from '../../model/traffic/port.js'
import type { Op } from '../../protocol/store/command.js'
import type { StoreView } from '../../protocol/store/view.js'
import { volumeOwnersFor } from '../../scheduler/index.js'
import { isMeantToRun } from './task-predicates.js'

/** A task counts once it has waited this long. A shorter time reports capacity that a stopping task is about to free. */
const pendingMinMs = 3_000
/** Further pending tasks of a service are counted without being examined, which would block the leader. */
const slotsReadMax = 5_000

export interface ShortagePlan {
  readonly ops: readonly Op[]
  /** True if a later plan may differ although the tables stay the same. */
  readonly isOpen: boolean
}

/** @param hasNoNode True if the scheduler has tried the pending task in vain. A new leader has not tried any yet. */
export function planShortages(view: StoreView, nowMs: number, hasNoNode: (task: Task) => boolean): ShortagePlan {
  const ops: Op[] = []
  let isOpen = false
  for (const service of view.services()) {
    const { id } = service
    if (service.shortage === undefined && view.taskCounts(id).pendingCount === 0) continue
    // While a large service starts, thousands of tasks only wait for their turn.
    if (service.shortage === undefined && !isTried(view, id, hasNoNode)) {
      isOpen = true
      continue
    }
    const { count, sample, hasYoung } = waitingOf(view, service, nowMs)
    const isKnown = sample === undefined ? !hasYoung : hasNoNode(sample)
    isOpen ||= hasYoung || !isKnown
    if (!isKnown) continue
    const spec = sample && view.spec(id, sample.specVersion)
    const shortage = spec && shortageOf(spec, count)
    if (!isDeepStrictEqual(shortage, service.shortage)) ops.push({ op: 'service.shortage', id, ...(shortage && { shortage }) })
  }
  return { ops, isOpen }
}

/** Evaluates by the task that has waited longest, which the scheduler tries first. */
function isTried(view: StoreView, service: string, hasNoNode: (task: Task) => boolean): boolean {
  const { pending, pendingCount } = view.taskCounts(service)
  const [slot = 0] = pending.unordered
  return pendingCount < slotsReadMax || [...view.tasksOfSlot(service, slot)].some(hasNoNode)
}

/** The pending tasks that a new node could take. `sample` is the one of the newest version. */
function waitingOf(view: StoreView, { id, specVersion, spec }: Service, nowMs: number) {
  const waiting: { count: number; sample?: Task; hasYoung: boolean } = { count: 0, hasYoung: false }
  if (view.spec(id, specVersion)?.mode.isGlobal || spec.placement?.with?.length) return waiting
  const { pendingCount, pending } = view.taskCounts(id)
  const freesCapacity = ({ node = '', observed }: Task): boolean =>
    !isTerminal(observed) && view.node(node)?.availability === 'active' && view.node(node)?.state !== 'down'
  let read = 0
  for (const slot of pending.unordered) {
    if (read >= Math.min(pendingCount, slotsReadMax)) break
    const tasks = [...view.tasksOfSlot(id, slot)]
    const task = tasks.findLast((each) => each.observed === 'pending' && isMeantToRun(each))
    if (task === undefined) continue
    read++
    // A new node does not help if the replica's earlier task will free its capacity, or if a volume ties the task to its node.
    if (tasks.some(freesCapacity) || volumeOwnersFor(view, task).length > 0) continue
    if (nowMs < task.createdAtMs + pendingMinMs) waiting.hasYoung = true
    else {
      waiting.count++
      if (task.specVersion > (waiting.sample?.specVersion ?? 0)) waiting.sample = task
    }
  }
  if (read === slotsReadMax) waiting.count += pendingCount - read
  return waiting
}

function shortageOf({ task, placement }: ResolvedServiceSpec, tasks: number): Shortage {
  const needs = Object.entries(task.reserve.generic ?? {})
  // A task that binds host ports, or takes all of a resource such as GPUs, needs a node to itself.
  const isAlone = claimsOfTask(task).length > 0 || needs.some(([, need]) => need === 'all')
  return {
    tasks,
    nodes: Math.ceil(tasks / (isAlone ? 1 : placement.maxPerNode || tasks)),
    cpus: (task.reserve.cpuNanos * tasks) / 1e9,
    memoryBytes: task.reserve.memoryBytes * tasks,
    generic: Object.fromEntries(needs.map(([kind, need]) => [kind, amountOf(need) * tasks])),
    driver: task.driver,
    constraints: placement.constraints,
  }
}
