/**
 * Deletes the records of old tasks: ended tasks with desired state `remove`, and the history of each slot (replica) beyond the
 * limit `taskHistory`. A negative limit keeps all history. Tasks that the restart policy still counts are kept. Source:
 * SwarmKit's task reaper and its 24-hour orphan rule.
 */

import { dayMs, earlier } from '../../base/clock.js'
import { defaultClusterSettings } from '../../model/cluster.js'
import type { ResolvedServiceSpec } from '../../model/spec/service.js'
import { isTerminal, settledMs, type Task } from '../../model/tasks/task.js'
import { taskStatus } from '../../model/tasks/task-status.js'
import { foldersReadBy } from '../../protocol/store/resources/volume/queries.js'
import type { StoreView } from '../../protocol/store/view.js'
import { countsAgainstNode } from '../../scheduler/index.js'
import { fencedInMs, type NodeSilence, noSilence } from './fencing.js'
import { emptyStep, inSteps, leftoversOf, type PlanStep } from './plan.js'
import { countsAsAttempt } from './restart.js'
import { runsToKeep } from './rollout/completed-runs.js'
import { type Slot, slotAt, slotsOf } from './slots.js'
import { isMeantToRun, isOver } from './task-predicates.js'

/** Tasks become orphaned when their node has been down this long. Source: SwarmKit's defaultNodeDownPeriod. */
export const orphanAfterMs = dayMs
/** The leader must also have missed the node this long on its monotonic clock, because a wall clock can jump ahead. */
export const missedForMs = 60 * 60_000

/** Plans every service, then tasks of removed services, then nodes that are long down. */
export function* planReaping(view: StoreView, nowMs: number, silence: NodeSilence = noSilence): Generator<PlanStep, void> {
  const history = view.cluster?.settings.taskHistory ?? defaultClusterSettings.taskHistory
  for (const id of Array.from(view.services(), (service) => service.id)) {
    if (!hasSlotsToTidy(view, id, history)) continue
    const service = view.service(id)
    const spec = service && view.spec(id, service.specVersion)
    if (service === undefined || spec === undefined) continue
    const gone: Task[] = []
    yield* inSteps(slotsToTidy(view, id, history), (slot) =>
      gone.push(...deletableTasks(view, slotAt(view, id, slot), spec, history)),
    )
    yield emptyStep
    if (gone.length === 0) continue
    const slots: Slot[] = []
    if (gone.some((task) => task.specVersion === service.specVersion && countsAgainstNode(task)))
      yield* inSteps(slotsOf(view, id), (slot) => slots.push(slot))
    const settledAtMs = settlesAtMs(slots)
    // Until every slot has run stably, keep one failure for each node.
    const tried = settledAtMs <= nowMs ? new Set() : failurePerNode(slots, service.specVersion)
    yield emptyStep
    // The task that stopped the last rollout stays for its logs.
    const culprit = view.taskById(service.rollout?.failedTask ?? '')
    const isRetained = (task: Task): boolean => tried.has(task) || (task === culprit && task.desired !== 'remove')
    // Keep a self-fencing task that may still run on an unreachable node, because its replacement must wait for it.
    const { ops } = removal(gone.filter((task) => !isRetained(task) && fencedInMs(view, task, silence) === 0))
    const waits = Number.isFinite(settledAtMs) && gone.some((task) => tried.has(task))
    yield { ops, wakeAtMs: waits ? settledAtMs : undefined }
  }
  for (const some of leftoversOf(view)) yield removal(some.filter((task) => task.desired === 'remove' && mayGo(view, task)))
  for (const { id, state } of [...view.nodes()]) if (state === 'down') yield planOrphans(view, id, nowMs, silence)
}

/**
 * The slots that may have tasks to delete: those whose tasks are changing (`eventful`), and those that run steadily but have too
 * many ended tasks. A new slot has nothing to delete.
 */
function slotsToTidy(view: StoreView, service: string, history: number): Iterable<number> {
  const { eventful, histories } = view.taskCounts(service)
  const crowded = [...histories].filter(([length]) => length > history)
  return crowded.length === 0 ? eventful : new Uint32Array([...eventful, ...crowded.flatMap(([, slots]) => [...slots])]).sort()
}

function hasSlotsToTidy(view: StoreView, service: string, history: number): boolean {
  const { eventful, histories } = view.taskCounts(service)
  for (const length of histories.keys()) if (length > history) return true
  return eventful.size > 0
}

function removal(tasks: readonly Task[]): PlanStep {
  const ops: PlanStep['ops'] = tasks.length > 0 ? [{ op: 'tasks.remove', tasks: tasks.map(({ handle }) => handle) }] : []
  return { ops, wakeAtMs: undefined }
}

/** A task marked for removal can be deleted once it has ended, or once its node is removed and can no longer report. */
function mayGo(view: StoreView, task: Task): boolean {
  return isOver(task) || (task.node !== undefined && view.node(task.node) === undefined)
}

function deletableTasks(view: StoreView, { tasks }: Slot, { restart }: ResolvedServiceSpec, history: number): Task[] {
  if (tasks.every(isMeantToRun)) return []
  const retained = tasks.filter((task) => task.desired !== 'remove')
  const gone = tasks.filter((task) => task.desired === 'remove' && mayGo(view, task))
  // Always keep the last attempt, because it determines what the slot needs next.
  const last = retained.at(-1)
  const past = retained.filter((task) => task !== last && !isMeantToRun(task) && isOver(task)).reverse()
  const ended = past.filter((task) => isTerminal(task.observed))
  let remaining = history - (last !== undefined && isTerminal(last.observed) ? 1 : 0)
  // While the slot waits for a node, keep one earlier task. It shows a rolling update that the slot is down rather than new.
  if (last !== undefined && last.node === undefined) remaining = history < 0 ? history : Math.max(remaining, 1)
  let attempts = restart.attemptsMax
  const endedMs = retained.filter((task) => isTerminal(task.observed)).map((task) => task.observedAtMs)
  const newestMs = endedMs.reduce((newest, atMs) => Math.max(newest, atMs), 0)
  // Keep the last task that read a host folder. Without its record, a later attempt would recreate the folder if it had vanished.
  const reader = retained.findLast((task) => foldersReadBy(view, task).length > 0)
  // Keep the completed tasks that show that a periodic or run-once service has done its work.
  const runs = runsToKeep(view, retained)
  for (const task of ended) {
    const isRecent = restart.windowMs === 0 || newestMs - task.observedAtMs <= restart.windowMs
    const counts = isRecent && task.specVersion === last?.specVersion && countsAsAttempt(tasks, task)
    const needed = counts && attempts-- > 0
    const remembered = history < 0 || remaining-- > 0
    if (!needed && !remembered && task !== reader && !runs.includes(task)) gone.push(task)
  }
  // Tasks that were never placed are not kept as history.
  return [...gone, ...past.filter((task) => !isTerminal(task.observed))]
}

/** The time at which every slot will have run for `settledMs`. Infinity while any slot is not running. */
function settlesAtMs(slots: readonly Slot[]): number {
  let latestMs = Number.NEGATIVE_INFINITY
  for (const { tasks } of slots) {
    const last = tasks.at(-1)
    if (last?.observed !== 'running') return Number.POSITIVE_INFINITY
    latestMs = Math.max(latestMs, last.observedAtMs + settledMs)
  }
  return latestMs
}

/** The newest failure on each node, which steers later attempts to untried nodes. Skips last attempts, which are always kept. */
function failurePerNode(slots: readonly Slot[], specVersion: number): ReadonlySet<Task> {
  const newest = new Map<string, Task>()
  for (const { tasks } of slots) {
    for (const task of tasks.slice(0, -1)) {
      if (task.node === undefined || task.specVersion !== specVersion || task.desired === 'remove') continue
      if (!countsAgainstNode(task)) continue
      const known = newest.get(task.node)
      if (known === undefined || known.handle < task.handle) newest.set(task.node, task)
    }
  }
  return new Set(newest.values())
}

/** Orphans a node's tasks after `orphanAfterMs`. Until then the node may return and report their states. */
function planOrphans(view: StoreView, id: string, nowMs: number, silence: NodeSilence): PlanStep {
  const node = view.node(id)
  if (node === undefined || node.state !== 'down') return { ops: [], wakeAtMs: undefined }
  const tasks = [...view.tasksOfNode(id)].filter((task) => !isTerminal(task.observed))
  if (tasks.length === 0) return { ops: [], wakeAtMs: undefined }
  const dueMs = node.stateAtMs + orphanAfterMs
  if (nowMs < dueMs) return { ops: [], wakeAtMs: earlier(dueMs, undefined) }
  const missingMs = missedForMs - silence(id)
  if (missingMs > 0) return { ops: [], wakeAtMs: nowMs + missingMs }
  // A self-fencing task, which stops by itself when its node loses contact, is orphaned only once it has certainly stopped, by
  // this leader's monotonic clock.
  const fencedInMsOf = (task: Task): number => fencedInMs(view, task, silence)
  const over = tasks.filter((task) => fencedInMsOf(task) === 0)
  const leftMs = tasks.reduce((most, task) => Math.max(most, fencedInMsOf(task)), 0)
  const status = taskStatus({ code: 'node-lost', detail: `node ${node.name} has been down for 24 hours` })
  const updates = over.map(({ handle }) => ({ task: handle, state: 'orphaned' as const, ...status }))
  return {
    ops: updates.length > 0 ? [{ op: 'tasks.observe', updates }] : [],
    wakeAtMs: leftMs > 0 ? nowMs + leftMs : undefined,
  }
}
