/**
 * Delays a task that may be killing its nodes, for example by exhausting their memory or by throwing inside the peer's process.
 * Tasks that merely ran on failing nodes must still move at once, so a delay needs evidence against the task. Pure.
 */
import { keptNodeMessage, type Node, stoppedNodeMessage } from '../model/node.js'
import { endedWithNode, isTerminal, settledMs, type Task } from '../model/task.js'
import type { View } from '../store/view.js'
import { nextDelayMs, runTimeMs } from './restart-delay.js'
import { ViewCache } from './view-cache.js'

/** The minimum delay, whatever the restart policy sets. Each node death also stops the node's other tasks. */
const delayLeastMs = 1_000
/**
 * Two deaths point to a task only if each came this soon after its start. A smaller value misses frozen machines, which take 7.5 s
 * to be marked down. A larger value delays more innocent tasks.
 */
const suspiciousWithinMs = 15_000
/**
 * The minimum delay once half of the nodes are down after running the task. A smaller value leaves supervisors no time to restart
 * those nodes before the rest is put at risk. A larger value prolongs the outage of a task that is wrongly suspected.
 */
const lastNodesDelayMs = 30_000

/** True when the task's node died, or was lost, with the task on it; false when the node shut down gracefully. */
export function diedWithNode(view: View, task: Task): boolean {
  if (isTerminal(task.observed)) return endedWithNode(task)
  const node = nodeOf(view, task)
  if (node?.state !== 'down' || node.message === stoppedNodeMessage || node.message === keptNodeMessage) return false
  // A task that was still waiting to start cannot have killed the node.
  return task.desired !== 'ready' && (task.startAfterMs ?? 0) <= node.stateAtMs
}

function nodeOf(view: View, { node }: Task): Node | undefined {
  return node === undefined ? undefined : view.node(node)
}

/** The consecutive attempts up to `last` whose nodes died within a minute of their start, newest first. */
function deathsInARow(view: View, tasks: readonly Task[], last: Task): readonly Task[] {
  const deaths: Task[] = []
  for (const task of tasks.filter(({ generation }) => generation <= last.generation).reverse()) {
    if (isSameDeath(task, deaths.at(-1))) continue
    if (!diedWithNode(view, task) || survivedMs(view, tasks, task) >= settledMs) break
    deaths.push(task)
  }
  return deaths
}

/** During an exchange, one death of a node can end two tasks of a slot. */
function isSameDeath(task: Task, later: Task | undefined): boolean {
  if (later === undefined || task.node !== later.node) return false
  return !isTerminal(task.observed) || (task.specVersion !== later.specVersion && task.observedAtMs === later.observedAtMs)
}

function survivedMs(view: View, tasks: readonly Task[], task: Task): number {
  return runTimeMs(tasks, task, isTerminal(task.observed) ? undefined : nodeOf(view, task)?.stateAtMs)
}

/** Milliseconds before the next attempt may start, growing with each death. Undefined if the task is not suspected. */
export function delayAfterDeathsMs(view: View, tasks: readonly Task[], last: Task, delayMs: number): number | undefined {
  const deaths = deathsInARow(view, tasks, last)
  if (deaths.length < 2) return undefined
  const runsElsewhere = isOutlivedByReplica(view, last)
  // Only the second death can pass as a coincidence. A task may kill slowly, or in one slot only.
  if (deaths.length === 2 && (runsElsewhere || deaths.some((task) => survivedMs(view, tasks, task) >= suspiciousWithinMs)))
    return undefined
  const backoffMs = nextDelayMs(tasks, last, Math.max(delayMs, delayLeastMs))
  return !runsElsewhere && isHalfLost(view, deaths) ? Math.max(backoffMs, lastNodesDelayMs) : backoffMs
}

const oldestStart = new ViewCache<number>()

/** True if a replica of the same version has been running on a healthy node since before this attempt was created. */
function isOutlivedByReplica(view: View, { service, specVersion, createdAtMs }: Task): boolean {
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

/** True if several nodes of these attempts are still down, and no more nodes than that are left to take tasks. */
function isHalfLost(view: View, deaths: readonly Task[]): boolean {
  const lost = new Set(deaths.map((task) => nodeOf(view, task)).filter((node) => node?.state === 'down')).size
  let left = 0
  for (const { state, availability } of view.nodes()) {
    if (state !== 'down' && availability === 'active' && ++left > lost) return false
  }
  return lost >= 2
}

/** The `task why` text for a slot's newest attempt after two or more node deaths. Undefined once the attempt has run a minute. */
export function deathsText(view: View, task: Task, nowMs: number): string | undefined {
  const tasks = [...view.tasksOfSlot(task.service, task.slot)].filter(({ desired }) => desired !== 'remove')
  if (tasks.at(-1)?.handle !== task.handle || (task.observed === 'running' && nowMs - task.observedAtMs >= settledMs))
    return undefined
  const last = diedWithNode(view, task) ? task : tasks.at(-2)
  const deaths = last === undefined ? [] : deathsInARow(view, tasks, last)
  if (deaths.length < 2) return undefined
  const nodes = new Set(deaths.map(({ node }) => node)).size
  if (nodes > 1) return `${nodes} nodes died while they ran it`
  return `its node died ${deaths.length} times while it ran there`
}
