/**
 * Checks the scheduler's bulk spreading against a greedy reference implementation. Water-filling hands out many tasks at once, by
 * raising the least loaded nodes to a common level.
 */
import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import t from 'tap'
import { NodeTable } from '../../../lib/scheduler/node-table.js'
import { spreadTasks, waterFill } from '../../../lib/scheduler/spread.js'
import { BenchCluster } from '../control/orchestrator/bench-cluster.js'

/**
 * A candidate node. `level` counts its tasks of this service, `total` all its tasks, and `headroom` how many more fit. A
 * `penalty` for failures ranks it behind the others.
 */
interface CandidateNode {
  readonly level: number
  readonly headroom: number
  readonly total: number
  readonly penalty: number
  readonly zone: number
  readonly rack: number
}

const row = fc.record({
  level: fc.nat(6),
  headroom: fc.nat(5),
  total: fc.nat(9),
  penalty: fc.constantFrom(0, 0, 0, 5, 7),
  zone: fc.nat(2),
  rack: fc.nat(2),
})

/** The reference implementation: places one task at a time on the best candidate. */
function greedy(rows: readonly CandidateNode[], count: number, preferences: readonly ('zone' | 'rack')[]): number[] {
  const assigned = rows.map(() => 0)
  const isOpen = (index: number): boolean => (rows[index] as CandidateNode).headroom > (assigned[index] as number)
  const leastPenalty = (): number => Math.min(...rows.filter((_, index) => isOpen(index)).map(({ penalty }) => penalty))
  const ofService = (index: number): number => (rows[index] as CandidateNode).level + (assigned[index] as number)
  for (let left = count; left > 0; left--) {
    const penalty = leastPenalty()
    const hasCapacity = (index: number): boolean => isOpen(index) && (rows[index] as CandidateNode).penalty === penalty
    let branch = rows.map((_, index) => index)
    for (const preference of preferences) {
      const values = [...new Set(branch.map((index) => (rows[index] as CandidateNode)[preference]))].sort((a, b) => a - b)
      const options = values.map((value) => branch.filter((index) => (rows[index] as CandidateNode)[preference] === value))
      const usable = options.filter((option) => option.some(hasCapacity))
      const load = (option: readonly number[]): number => option.reduce((sum, index) => sum + ofService(index), 0)
      branch = usable.reduce((best, option) => (load(option) < load(best) ? option : best), usable[0] ?? [])
    }
    const better = (a: number, b: number): number =>
      ofService(a) - ofService(b) ||
      (rows[a] as CandidateNode).total + (assigned[a] as number) - (rows[b] as CandidateNode).total - (assigned[b] as number) ||
      a - b
    const [best] = branch.filter(hasCapacity).sort(better)
    if (best === undefined) return assigned
    assigned[best] = (assigned[best] as number) + 1
  }
  return assigned
}

function tableOf(rows: readonly CandidateNode[]): NodeTable {
  const cluster = new BenchCluster()
  for (const [index, { zone, rack }] of rows.entries()) {
    cluster.node(`n${String(index).padStart(3, '0')}`, { labels: { zone: `z${zone}`, rack: `r${rack}` } })
  }
  const table = new NodeTable(cluster.tables)
  table.ofService.set(rows.map(({ level }) => level))
  table.headroom.set(rows.map(({ headroom }) => headroom))
  table.total.set(rows.map(({ total }) => total))
  table.penalty.set(rows.map(({ penalty }) => penalty))
  return table
}

t.test('water-filling gives every candidate what picking the least one by one would', async () => {
  await fc.assert(
    fc.property(fc.array(row, { maxLength: 12 }), fc.nat(60), (rows, count) => {
      const plain = rows.map((each) => ({ ...each, penalty: 0 }))
      const assigned = waterFill(
        {
          level: Int32Array.from(plain, ({ level }) => level),
          headroom: Int32Array.from(plain, ({ headroom }) => headroom),
          tie: Int32Array.from(plain, ({ total }) => total),
        },
        Math.min(
          count,
          plain.reduce((sum, { headroom }) => sum + headroom, 0),
        ),
      )
      assert.deepEqual([...assigned], greedy(plain, count, []))
    }),
    { numRuns: 2_000 },
  )
})

for (const preferences of [[], ['zone'], ['zone', 'rack']] as const) {
  t.test(`spreading with ${preferences.length} preferences equals one-by-one greedy, faulty nodes last`, async () => {
    await fc.assert(
      fc.property(fc.array(row, { minLength: 1, maxLength: 10 }), fc.nat(40), (rows, count) => {
        const table = tableOf(rows)
        const columns = preferences.map((label) => table.valueColumn({ name: 'label', label }))
        const placeable = Math.min(
          count,
          rows.reduce((sum, { headroom }) => sum + headroom, 0),
        )
        spreadTasks(table, columns, placeable)
        assert.deepEqual([...table.assigned], greedy(rows, count, preferences))
      }),
      { numRuns: 400 },
    )
  })
}
