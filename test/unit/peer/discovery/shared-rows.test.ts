/**
 * Tests the encoding with which tasks without ports share one gossip row (a bundle), while each still has its own endpoint. The
 * row lists its tasks as runs of `[first slot, step, count, generation]`. A slot is a replica's number, and the generation counts
 * the tasks that the slot has had.
 */
import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import t from 'tap'
import { encode } from '../../../../lib/base/wire/codec.js'
import { taskId } from '../../../../lib/model/tasks/task.js'
import { rowMaxBytes } from '../../../../lib/overlay/gossip/index.js'
import { bundleTasksMax, readBundleRow, runsOf, taskIdsOf } from '../../../../lib/protocol/contract/peers/endpoint-rows.js'

const service = 'aaaaaaaaaaaa'
const row = { serviceName: 'n'.repeat(255), host: 'h'.repeat(255), ports: [], state: 'ready' }

t.test('encoding tasks as runs preserves exactly their ids', async () => {
  const task = fc.record({ slot: fc.integer({ min: 1, max: 30 }), generation: fc.integer({ min: 1, max: 3 }) })
  const idOf = (each: { slot: number; generation: number }): string => taskId({ service, ...each })
  const property = fc.property(fc.uniqueArray(task, { selector: idOf, maxLength: 60, size: 'max' }), (tasks) => {
    assert.deepEqual([...taskIdsOf({ service, runs: runsOf(tasks) })].sort(), tasks.map(idOf).sort())
  })
  await fc.assert(property, { seed: 1 })
})

t.test('evenly spaced slots form one run, and even the worst case fits in a row', async (t) => {
  const tasks = (each: (at: number) => { slot: number; generation: number }) =>
    Array.from({ length: bundleTasksMax }, (_, at) => each(at))
  t.same(runsOf(tasks((at) => ({ slot: 7 + 20 * at, generation: 1 }))), [[7, 20, bundleTasksMax, 1]])
  const runs = runsOf(tasks((at) => ({ slot: 90_000 + at, generation: 1e8 + at })))
  t.ok(encode({ service, row, runs }).length < rowMaxBytes)
})

t.test('a row that claims too many tasks is refused', async (t) => {
  for (const runs of [[[1, 1, bundleTasksMax + 1, 1]], [[1, 1]]])
    t.throws(() => readBundleRow({ service, row, runs }, 'row'), { code: 'ERR_SKEIN_BAD_MESSAGE' })
})
