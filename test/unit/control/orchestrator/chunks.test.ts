/**
 * Tests `chunksOf`, which splits a planner's operations into Raft commands with a bounded number of tasks and bytes. Operations
 * refer to tasks by numeric handles.
 */
import t from 'tap'
import { chunksOf, planChunkBytesMax, sizeOf, taskOpsMax } from '../../../../lib/control/orchestrator/chunks.js'
import type { Op } from '../../../../lib/protocol/store/command.js'

const handles = (count: number): number[] => Array.from({ length: count }, (_, index) => index)
const total = (ops: readonly Op[]): number => ops.reduce((sum, op) => sum + sizeOf(op).tasks, 0)

const create: Op = { op: 'tasks.create', service: 's', specVersion: 1, slotFrom: 3, slotTo: 12_002, desired: 'running' }
const assign: Op = { op: 'tasks.assign', tasks: handles(7_001), nodes: handles(7_001).map(String) }

t.test('large operations are split and small ones share a command, in order and without loss', async (t) => {
  const ops: Op[] = [
    create,
    { op: 'tasks.desire', tasks: handles(10), desired: 'shutdown' },
    assign,
    { op: 'tasks.remove', tasks: [1] },
  ]
  const chunks = chunksOf(ops)
  for (const chunk of chunks) {
    t.ok(total(chunk) <= taskOpsMax)
    t.ok(chunk.reduce((sum, op) => sum + sizeOf(op).bytes, 0) <= planChunkBytesMax)
  }
  const flat = chunks.flat()
  t.same(
    flat.flatMap((op) => (op.op === 'tasks.create' ? [[op.slotFrom, op.slotTo]] : [])),
    Array.from({ length: 12 }, (_, at) => [3 + at * 1_000, 1_002 + at * 1_000]),
  )
  t.same(
    flat.flatMap((op) => (op.op === 'tasks.assign' ? op.tasks : [])),
    assign.tasks,
  )
  t.same(
    flat.flatMap((op) => (op.op === 'tasks.assign' ? op.nodes : [])),
    assign.nodes,
  )
  t.equal(flat.at(-1)?.op, 'tasks.remove')
  t.ok(chunks.length <= Math.ceil(total(ops) / taskOpsMax) + 1)
})

t.test('status updates with long messages are split by size in bytes', async (t) => {
  const updates = handles(4_000).map((task) => ({ task, state: 'rejected' as const, message: 'x'.repeat(100) }))
  const chunks = chunksOf([{ op: 'tasks.observe', updates }])
  t.ok(chunks.length > 1)
  t.equal(total(chunks.flat()), 4_000)
  t.ok(chunks.every((chunk) => chunk.reduce((sum, op) => sum + sizeOf(op).bytes, 0) <= planChunkBytesMax))
})

t.test('no operations make no command', async (t) => {
  t.same(chunksOf([]), [])
  t.same(chunksOf([{ op: 'tasks.remove', tasks: [] }]), [])
})

t.test('a large assignment is split by node, and each task keeps its node', async (t) => {
  const tasks = handles(3_000)
  const ops = chunksOf([{ op: 'tasks.assign', tasks, nodes: tasks.map((task) => `n${task % 3}`) }]).flat()
  const nodesOf = (op: Op) => (op.op === 'tasks.assign' ? op.tasks.map((task, at) => `${op.nodes[at]} has ${task % 3}`) : [])
  t.same(ops.map((op) => [...new Set(nodesOf(op))].join()).sort(), ['n0 has 0', 'n1 has 1', 'n2 has 2'])
})
