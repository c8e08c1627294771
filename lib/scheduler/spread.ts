/**
 * The `spread` placement strategy, for a group of identical tasks. It uses water-filling: a node's level is its number of the
 * service's tasks, and the lowest levels are raised to a common water line, each within its headroom (how many more fit). The
 * result equals picking the best node for one task at a time, but costs O(nodes · log(tasks)) instead of O(nodes · tasks).
 *
 * Spread preferences form a tree of label values, and each tier of it is filled in the same way.
 */
import type { NodeTable } from './node-table.js'
import { type Candidates, firstInLine } from './rank.js'

/**
 * How many of `count` tasks each candidate gets when each task goes to the candidate with headroom that is least by
 * (level, tie, position), and raises its level and tie by one. Hands out min(count, sum of headroom).
 */
export function waterFill(candidates: Candidates, count: number): Int32Array {
  const { level, headroom } = candidates
  const assigned = new Int32Array(level.length)
  const line = waterLine(candidates, count)
  let left = count
  for (let position = 0; position < assigned.length; position++) {
    assigned[position] = Math.min(headroom[position]!, Math.max(0, line - level[position]!))
    left -= assigned[position]!
  }
  if (left === 0) return assigned
  // The remainder is too small to raise every candidate at the line, so the best-ranked candidates get it.
  const atLine: number[] = []
  for (let position = 0; position < assigned.length; position++) {
    if (level[position]! + assigned[position]! === line && assigned[position]! < headroom[position]!) atLine.push(position)
  }
  for (const position of firstInLine(atLine, candidates, assigned, left)) assigned[position]! += 1
  return assigned
}

/** The highest level to which `count` tasks can raise all candidates, each within its headroom. */
function waterLine({ level, headroom }: Candidates, count: number): number {
  let low = Number.POSITIVE_INFINITY
  let high = 0
  for (let position = 0; position < level.length; position++) {
    if (headroom[position]! <= 0) continue
    low = Math.min(low, level[position]!)
    high = Math.max(high, level[position]! + headroom[position]!)
  }
  if (low === Number.POSITIVE_INFINITY) return 0
  while (low < high) {
    const middle = low + Math.ceil((high - low) / 2)
    if (tasksToReach({ level, headroom }, middle) <= count) low = middle
    else high = middle - 1
  }
  return low
}

function tasksToReach({ level, headroom }: Pick<Candidates, 'level' | 'headroom'>, line: number): number {
  let sum = 0
  for (let position = 0; position < level.length; position++)
    sum += Math.min(headroom[position]!, Math.max(0, line - level[position]!))
  return sum
}

/**
 * Fills `table.assigned` for `count` tasks, from `table.headroom`, `ofService`, `total` and `penalty`. Penalised nodes get tasks only
 * when the others are full, regardless of preferences. Otherwise a rack whose only node rejects the task would be chosen every
 * time.
 * @param preferences Per spread preference the column of value ranks, outermost first.
 * @param leaf Distributes tasks among the nodes that agree in all preferences.
 */
export function spreadTasks(table: NodeTable, preferences: readonly Int32Array[], count: number, leaf = fillLeaf): void {
  table.assigned.fill(0)
  const penalties = penaltiesWithHeadroom(table)
  if (penalties.length <= 1) {
    fillBranch(table, table.rows, preferences, count, leaf)
    return
  }
  const headroom = table.headroom.slice()
  let left = count
  for (const penalty of penalties) {
    if (left === 0) break
    for (let row = 0; row < headroom.length; row++) table.headroom[row] = table.penalty[row] === penalty ? headroom[row]! : 0
    fillBranch(table, table.rows, preferences, left, leaf)
    left = count - sumOver(table.rows, table.assigned)
  }
  table.headroom.set(headroom)
}

/** The distinct penalties of nodes with headroom, ascending. There is usually only one. */
function penaltiesWithHeadroom({ headroom, penalty }: NodeTable): readonly number[] {
  const found = new Set<number>()
  for (let row = 0; row < headroom.length; row++) if (headroom[row]! > 0) found.add(penalty[row]!)
  return [...found].sort((a, b) => a - b)
}

function fillBranch(
  table: NodeTable,
  rows: Int32Array,
  [values, ...deeper]: readonly Int32Array[],
  count: number,
  leaf: typeof fillLeaf,
): void {
  if (values === undefined) {
    leaf(table, rows, count)
    return
  }
  const branches = branchesOf(rows, values)
  // As in Swarm, a branch's level includes tasks on nodes that are full or ineligible.
  // It also includes the tasks just given to nodes with a lower penalty.
  const level = Int32Array.from(branches, (branch) => sumOver(branch, table.ofService) + sumOver(branch, table.assigned))
  const headroom = Int32Array.from(branches, (branch) => Math.min(count, sumOver(branch, table.headroom)))
  // Using the level as tie-breaker makes all branches at the water line equal, so the first label value wins.
  const assigned = waterFill({ level, headroom, tie: level }, count)
  for (const [index, branch] of branches.entries()) {
    if (assigned[index]! > 0) fillBranch(table, branch, deeper, assigned[index]!, leaf)
  }
}

/** Groups rows by attribute value, in ascending order of value. */
export function branchesOf(rows: Int32Array, values: Int32Array): Int32Array[] {
  const branches = new Map<number, number[]>()
  for (const row of rows) {
    const branch = branches.get(values[row]!)
    if (branch === undefined) branches.set(values[row]!, [row])
    else branch.push(row)
  }
  return [...branches].sort(([a], [b]) => a - b).map(([, branch]) => Int32Array.from(branch))
}

export function sumOver(rows: Int32Array, column: Int32Array): number {
  let sum = 0
  for (const row of rows) sum += column[row]!
  return sum
}

function fillLeaf(table: NodeTable, rows: Int32Array, count: number): void {
  const open = rows.filter((row) => table.headroom[row]! > 0)
  const shares = waterFill(
    { level: pick(table.ofService, open), headroom: pick(table.headroom, open), tie: pick(table.total, open) },
    count,
  )
  for (let position = 0; position < open.length; position++) table.assigned[open[position]!] = shares[position]!
}

function pick(column: Int32Array, rows: Int32Array): Int32Array {
  const picked = new Int32Array(rows.length)
  for (let position = 0; position < rows.length; position++) picked[position] = column[rows[position]!]!
  return picked
}
