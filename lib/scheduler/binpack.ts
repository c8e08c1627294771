/**
 * The `binpack` placement strategy, for a group of identical tasks. They go to the node that they leave the fullest, and it takes
 * all that fit before the next node gets any. A node counts as only as full as its emptier resource, so that tasks do not use up
 * its memory and strand its CPUs.
 *
 * Each node is a row of the `NodeTable`, and `headroom` is how many of these tasks it can take.
 */
import type { Resources } from '../model/spec/resources.js'
import type { NodeTable } from './node-table.js'

/** Favours a node whose two resources run out together. Without it, more CPUs are stranded in Google's cluster trace. */
const balanceWeight = 1 / 3
/**
 * A resource is ignored if a task takes this many times more of the other. A larger value lets a negligible reservation decide,
 * and a smaller one strands CPUs in Google's trace.
 */
const negligibleRatio = 64

/**
 * Returns the function that fills `table.assigned` for `count` tasks among `rows`. Nodes without tasks come last. Without
 * reservations, the node with the most tasks is the fullest.
 */
export function binPacker({ cpuNanos, memoryBytes }: Resources) {
  return (table: NodeTable, rows: Int32Array, count: number): void => {
    const { headroom, assigned, total, freeCpuNanos, freeMemoryBytes, capacity } = table
    // As fractions of the cluster's capacity, CPU and memory are comparable, and large nodes are kept for large tasks.
    const cpuPart = cpuNanos / (capacity.cpuNanos || 1)
    const memoryPart = memoryBytes / (capacity.memoryBytes || 1)
    // The capacity that the node would have left; the lowest score wins. Fractions are at most 1, so adding 2 ranks an empty node
    // last.
    const leftoverScore = (row: number): number => {
      const tasks = Math.min(count, headroom[row]!)
      const cpu = cpuPart * negligibleRatio <= memoryPart ? 0 : (freeCpuNanos[row]! - cpuNanos * tasks) / capacity.cpuNanos
      const memory =
        memoryPart * negligibleRatio <= cpuPart ? 0 : (freeMemoryBytes[row]! - memoryBytes * tasks) / capacity.memoryBytes
      return Math.max(cpu, memory) - balanceWeight * Math.min(cpu, memory) + (total[row]! > 0 ? 0 : 2)
    }
    const scores = new Float64Array(rows.length)
    const fullestFirst = (a: number, b: number): number => scores[a]! - scores[b]! || total[rows[b]!]! - total[rows[a]!]! || a - b
    const open: number[] = []
    let best = -1
    for (let at = 0; at < rows.length; at++) {
      if (headroom[rows[at]!]! <= 0) continue
      scores[at] = leftoverScore(rows[at]!)
      open.push(at)
      if (best === -1 || fullestFirst(at, best) < 0) best = at
    }
    let rest = count
    // Most groups are small, and need no sort.
    for (const at of best !== -1 && headroom[rows[best]!]! >= count ? [best] : open.sort(fullestFirst)) {
      const row = rows[at]!
      assigned[row] = Math.min(headroom[row]!, rest)
      rest -= assigned[row]
      if (rest === 0) return
    }
  }
}
