/**
 * Packs a group by best fit: each task goes to the fullest node that has room for it. A node only gets fuller that way, so it takes
 * all that fit before the next node gets any.
 */
import type { NodeTable } from './node-table.js'

/** Fills `table.given` for `count` tasks among `rows`. Without reservations, the node with the most tasks is the fullest. */
export function pack(table: NodeTable, rows: Int32Array, count: number): void {
  const { room, given, total, freeCpuNanos, freeMemoryBytes, capacity } = table
  // Weighing by the cluster's capacity makes processors and memory comparable, and keeps large nodes for large tasks.
  const [cpuWeight, memoryWeight] = [1 / (capacity.cpuNanos || 1), 1 / (capacity.memoryBytes || 1)]
  const free = (row: number): number => freeCpuNanos[row]! * cpuWeight + freeMemoryBytes[row]! * memoryWeight
  const fullestFirst = (a: number, b: number): number =>
    Number(total[b]! > 0) - Number(total[a]! > 0) || free(a) - free(b) || total[b]! - total[a]! || a - b
  const open = rows.filter((row) => room[row]! > 0)
  if (open.length === 0) return
  // Most groups are small, and need no sort.
  const best = open.reduce((a, b) => (fullestFirst(a, b) < 0 ? a : b))
  let left = count
  for (const row of room[best]! >= count ? [best] : open.sort(fullestFirst)) {
    given[row] = Math.min(room[row]!, left)
    left -= given[row]
    if (left === 0) return
  }
}
