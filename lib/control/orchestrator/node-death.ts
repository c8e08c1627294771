/**
 * Delays a task that may be killing its nodes, for example by exhausting their memory or by throwing inside the peer's process.
 * Tasks that merely ran on failing nodes must still move at once, so a delay needs evidence against the task. Pure.
 */
import type { Node } from '../../model/nodes/node.js'
import { hasNodeReason } from '../../model/nodes/node-status.js'
import type { ResolvedServiceSpec } from '../../model/spec/service.js'
import { endedWithNode, isTerminal, settledMs, type Task } from '../../model/tasks/task.js'
import type { StoreView } from '../../protocol/store/view.js'
import { delayMostMs, nextDelayMs, runTimeMs } from './restart-delay.js'
import { ViewCache } from './view-cache.js'

/** The minimum delay, whatever the restart policy sets. Each node death also stops the node's other tasks. */
const delayLeastMs = 1_000
/**
 * Two deaths point to a task only if each came this soon after its start. A smaller value misses frozen hosts, which take 7.5 s
 * to be marked down. A larger value delays more innocent tasks.
 */
const suspiciousWithinMs = 15_000
/**
 * The minimum delay once half of the nodes are down after running the task. A smaller value leaves supervisors no time to restart
 * those nodes before the rest is put at risk. A larger value prolongs the outage of a task that is wrongly suspected.
 */
const lastNodesDelayMs = 30_000
/** Two deaths this soon after the start are as strong as three. A larger value lets two unrelated crashes cause a quarantine. */
const suddenWithinMs = 5_000
/**
 * The delay of a quarantine, which applies while too many nodes stay down. A smaller value loses the next node before an operator
 * arrives. A larger value prolongs the outage of a task that is wrongly suspected.
 */
const quarantineMs = 10 * 60_000

type Restart = Pick<ResolvedServiceSpec['restart'], 'delayMs' | 'attemptsMax'>

/** True when the task's node died, or was lost, with the task on it; false when the node shut down gracefully. */
export function diedWithNode(view: StoreView, task: Task): boolean {
  // A task that was still waiting to start cannot have killed the node, or its engine.
  if (isTerminal(task.observed)) return endedWithNode(task) && (task.startAfterMs ?? 0) <= task.observedAtMs
  const node = nodeOf(view, task)
  if (node?.state !== 'down' || hasNodeReason(node, 'stopped', 'stopped-keeping-tasks')) return false
  return task.desired !== 'ready' && (task.startAfterMs ?? 0) <= node.stateAtMs
}

function nodeOf(view: StoreView, { node }: Task): Node | undefined {
  return node === undefined ? undefined : view.node(node)
}

/** The consecutive attempts up to `last` whose nodes died within a minute of their start, newest first. */
function deathsInARow(view: StoreView, tasks: readonly Task[], last: Task): readonly Task[] {
  const deaths: Task[] = []
  for (const task of tasks.filter(({ generation }) => generation <= last.generation).reverse()) {
    if (isSameDeath(task, deaths.at(-1)) || (task !== last && endedInDelay(tasks, task))) continue
    if (!diedWithNode(view, task) || survivedMs(view, tasks, task) >= settledMs) break
    deaths.push(task)
  }
  return deaths
}

/** An attempt that was replaced before its start time is no evidence for or against the task. */
function endedInDelay(tasks: readonly Task[], task: Task): boolean {
  const next = tasks.find(({ generation }) => generation > task.generation)
  if (next === undefined || next.createdAtMs >= (task.startAfterMs ?? 0)) return false
  // A new spec version ignores the delay and may fix the task, so it starts a new series of deaths.
  return next.specVersion === task.specVersion
}

/** During a replacement, one death of a node can end two tasks of a slot. */
function isSameDeath(task: Task, later: Task | undefined): boolean {
  if (later === undefined || task.node !== later.node) return false
  return !isTerminal(task.observed) || (task.specVersion !== later.specVersion && task.observedAtMs === later.observedAtMs)
}

function survivedMs(view: StoreView, tasks: readonly Task[], task: Task): number {
  return runTimeMs(tasks, task, isTerminal(task.observed) ? undefined : nodeOf(view, task)?.stateAtMs)
}

/** Milliseconds before the next attempt may start, growing with each death. Undefined if the task is not suspected. */
export function delayAfterDeathsMs(view: StoreView, tasks: readonly Task[], last: Task, restart: Restart): number | undefined {
  const deaths = deathsInARow(view, tasks, last)
  if (deaths.length < 2) return undefined
  const runsElsewhere = isOutlivedByReplica(view, last)
  const longestMs = Math.max(...deaths.map((task) => survivedMs(view, tasks, task)))
  // Only the second death can pass as a coincidence. A task may kill slowly, or in one slot only.
  if (deaths.length === 2 && (runsElsewhere || longestMs >= suspiciousWithinMs)) return undefined
  const backoffMs = nextDelayMs(tasks, last, Math.max(restart.delayMs, delayLeastMs))
  if (runsElsewhere || deaths.every(({ node }) => node === last.node)) return backoffMs
  const { lost, left } = nodeLossesOf(view, last.service)
  const isHalfLost = lost >= 2 && lost >= left
  // The first run is not a restart, so `attemptsMax` restarts can cost one node more than that.
  const isOverLimit = restart.attemptsMax > 0 && lost > Math.max(2, restart.attemptsMax)
  const isStrong = deaths.length > 2 || longestMs < suddenWithinMs
  if (isStrong && (isHalfLost || isOverLimit)) return Math.max(backoffMs, quarantineMs)
  return isHalfLost ? Math.max(backoffMs, lastNodesDelayMs) : backoffMs
}

/** True if the task waits in a quarantine, for longer than any backoff. */
export function isQuarantined({ desired, startAfterMs = 0, createdAtMs }: Task, { delayMs }: Restart): boolean {
  return desired === 'ready' && startAfterMs - createdAtMs > Math.max(delayMs, delayMostMs) + delayLeastMs
}

/** The delay for the replacement of a quarantined task, once enough nodes are back. Undefined if the task keeps its start time. */
export function delayAfterQuarantineMs(
  view: StoreView,
  tasks: readonly Task[],
  task: Task,
  restart: Restart,
): number | undefined {
  if (!isQuarantined(task, restart)) return undefined
  const last = lastBefore(tasks, task)
  const delayMs = (last && delayAfterDeathsMs(view, tasks, last, restart)) ?? restart.delayMs
  return delayMs < quarantineMs ? delayMs : undefined
}

/** The newest attempt before `task` that got as far as its start time. */
function lastBefore(tasks: readonly Task[], task: Task): Task | undefined {
  return tasks.findLast((each) => each.generation < task.generation && !endedInDelay(tasks, each))
}

const oldestStart = new ViewCache<number>()

/** True if a replica of the same version has been running on a healthy node since before this attempt was created. */
function isOutlivedByReplica(view: StoreView, { service, specVersion, createdAtMs }: Task): boolean {
  const sinceMs = oldestStart.get(view, `${service} ${specVersion}`, () => {
    let oldestMs = Number.POSITIVE_INFINITY
    for (const task of view.tasksOfService(service)) {
      if (task.specVersion !== specVersion || task.observed !== 'running' || nodeOf(view, task)?.state !== 'ready') continue
      oldestMs = Math.min(oldestMs, task.observedAtMs)
    }
    return oldestMs
  })
  return sinceMs < createdAtMs
}

interface NodeLosses {
  /** Nodes that died within a minute of starting any replica of the service, and are still down. */
  readonly lost: number
  /** Nodes that can take tasks. */
  readonly left: number
}

const nodeLossesCache = new ViewCache<NodeLosses>()

function nodeLossesOf(view: StoreView, service: string): NodeLosses {
  return nodeLossesCache.get(view, service, () => {
    const isCause = (task: Task): boolean =>
      task.service === service && !isTerminal(task.observed) && diedWithNode(view, task) && survivedMs(view, [], task) < settledMs
    const toll = { lost: 0, left: 0 }
    for (const { id, state, availability } of view.nodes()) {
      if (state === 'down' && [...view.tasksOfNode(id)].some(isCause)) toll.lost++
      if (state !== 'down' && availability === 'active') toll.left++
    }
    return toll
  })
}

/** The `task why` text for a slot's newest attempt after two or more node deaths. Undefined once the attempt has run a minute. */
export function deathsText(view: StoreView, task: Task, nowMs: number): string | undefined {
  const tasks = [...view.tasksOfSlot(task.service, task.slot)].filter(({ desired }) => desired !== 'remove')
  if (tasks.at(-1)?.handle !== task.handle || (task.observed === 'running' && nowMs - task.observedAtMs >= settledMs))
    return undefined
  const last = diedWithNode(view, task) ? task : lastBefore(tasks, task)
  const deaths = last === undefined ? [] : deathsInARow(view, tasks, last)
  if (deaths.length < 2) return undefined
  const nodes = new Set(deaths.map(({ node }) => node)).size
  if (nodes > 1) return `${nodes} nodes died while they ran it${deaths.length > nodes ? `, ${deaths.length} times in a row` : ''}`
  return `its node died ${deaths.length} times while it ran there`
}
