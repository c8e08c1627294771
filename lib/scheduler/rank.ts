/**
 * Ranks candidate nodes. Nodes that rejected this spec version, or on which it failed early, come last. Ties go to the fewest
 * tasks of the service, then the fewest tasks overall, then the lowest node id. As in Swarm, resources only filter and do not
 * rank.
 */
import { endedWithNode, ranAtMostMs, settledMs, type Task } from '../model/tasks/task.js'
import type { TaskGroup } from './groups.js'
import type { NodeTable } from './node-table.js'
import { rejectedByNode } from './suitable.js'

/** From this number of failures on, each further failure lowers a node's rank. Source: SwarmKit's scheduler. */
export const manyFailuresThreshold = 5
/**
 * Failures are forgotten after this long without another failure. A single failure therefore expires, while a crash loop that
 * moves between nodes keeps its whole history. Source of the value: SwarmKit's scheduler.
 */
export const failuresWithinMs = 5 * 60_000

/** Penalties for nodes with fewer than `manyFailuresThreshold` failures. Nodes with a lower penalty are tried first. */
const penaltyOf = { failure: 1, rejection: 2, missingImage: 1_000_000, stalledDisk: 2_000_000 } as const

/** True if the node has the image, has rejected no task, and has seen fewer than `manyFailuresThreshold` early failures. */
export function isLightPenalty(penalty: number): boolean {
  return penalty <= penaltyOf.failure
}

/** Fills `table.penalty` for a group from its service's tasks: 0 for a node that has not failed. */
export function fillPenalty(table: NodeTable, group: TaskGroup, tasksOfService: Iterable<Task>, nowMs: number): void {
  const { penalty } = table
  penalty.fill(0)
  const rejections = new Set<number>()
  for (const task of latestFailures(group, tasksOfService, nowMs)) {
    const row = task.node === undefined ? undefined : table.row(task.node)
    if (row === undefined) continue
    penalty[row]! += 1
    if (task.observed === 'rejected') rejections.add(row)
  }
  for (let row = 0; row < penalty.length; row++) {
    const failures = penalty[row]!
    if (failures === 0) continue
    const few = rejections.has(row) ? penaltyOf.rejection : penaltyOf.failure
    penalty[row] = failures < manyFailuresThreshold ? few : penaltyOf.rejection + failures
  }
  // For an image without a registry, its id on each node at deploy time, or '' where it was missing.
  const ids = group.spec.task.localImage?.ids
  if (ids === undefined) return
  // A node that lacked the image at deploy is the last resort, however often the task fails elsewhere.
  for (const [row, { name }] of table.nodes.entries()) if (ids[name] === '') penalty[row]! += penaltyOf.missingImage
}

/** Ranks the nodes with a stalled disk last. A slot that has data on such a node is placed before this applies, and waits there. */
export function penaliseStalled({ nodes, penalty }: NodeTable): void {
  for (let row = 0; row < nodes.length; row++) if (nodes[row]!.isStalled) penalty[row]! += penaltyOf.stalledDisk
}

/** The failures of this spec version that penalise a node, newest first, back to the first long gap between failures. */
function latestFailures({ specVersion, spec }: TaskGroup, tasksOfService: Iterable<Task>, nowMs: number): readonly Task[] {
  const failures: Task[] = []
  for (const task of tasksOfService) if (task.specVersion === specVersion && countsAgainstNode(task)) failures.push(task)
  failures.sort((a, b) => b.observedAtMs - a.observedAtMs)
  const pauseMs = failuresWithinMs + spec.restart.delayMs
  let sinceMs = nowMs
  const end = failures.findIndex(({ observedAtMs }) => {
    const isLong = sinceMs - observedAtMs > pauseMs
    sinceMs = observedAtMs
    return isLong
  })
  return end === -1 ? failures : failures.slice(0, end)
}

/**
 * True if the node rejected the task, or the task failed there soon after starting. Tasks that died with the peer do not count.
 */
export function countsAgainstNode(task: Task): boolean {
  if (task.observed === 'failed') return !endedWithNode(task) && ranAtMostMs(task) < settledMs
  return rejectedByNode(task)
}

/** The nodes, or groups of nodes, among which tasks are distributed. Each array has one entry per candidate. */
export interface Candidates {
  /** The number of the service's tasks that the candidate already has. */
  readonly level: Int32Array
  readonly headroom: Int32Array
  /** Breaks ties between equal levels: the lower value wins, then the lower position. */
  readonly tie: Int32Array
}

/**
 * Picks the `count` candidates that get one more task after even spreading. `line` holds the positions of those with equally many
 * tasks, which are ranked by `tie` plus `assigned`, then by position.
 */
export function firstInLine(line: readonly number[], { tie }: Candidates, assigned: Int32Array, count: number): number[] {
  const keys = new Int32Array(line.length)
  for (let index = 0; index < line.length; index++) keys[index] = tie[line[index]!]! + assigned[line[index]!]!
  const bound = nthSmallest(keys, count)
  const first: number[] = []
  const atBound: number[] = []
  for (let index = 0; index < line.length; index++) {
    if (keys[index]! < bound) first.push(line[index]!)
    else if (keys[index] === bound) atBound.push(line[index]!)
  }
  return [...first, ...atBound.slice(0, count - first.length)]
}

/** Finds the count-th smallest key by bisecting the value range. Most keys are equal, so this is cheaper than sorting. */
function nthSmallest(keys: Int32Array, count: number): number {
  let low = Number.POSITIVE_INFINITY
  let high = 0
  for (let index = 0; index < keys.length; index++) {
    low = Math.min(low, keys[index]!)
    high = Math.max(high, keys[index]!)
  }
  while (low < high) {
    const middle = low + Math.floor((high - low) / 2)
    let within = 0
    for (let index = 0; index < keys.length; index++) if (keys[index]! <= middle) within++
    if (within >= count) high = middle
    else low = middle + 1
  }
  return low
}
