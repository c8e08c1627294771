/** Tests how a manager derives the limit of its data from readings of a scripted heap. Sizes are in MiB. */
import t from 'tap'
import { oldGenerationLimit } from '../../../../../lib/base/heap.js'
import { OwnMemory } from '../../../../../lib/control/manager/memory/own-memory.js'
import { ScriptedHeap } from '../../../../support/scripted-heap.js'

const mb = 2 ** 20

function open(dataMb: number) {
  const [heap, state] = [new ScriptedHeap(200), { nowMs: 0, dataMb }]
  const memory = new OwnMemory(heap, { now: () => state.nowMs }, () => state.dataMb * mb)
  const collect = (afterMs: number, otherMb: number): void => {
    state.nowMs += afterMs
    heap.collect(otherMb + state.dataMb)
  }
  const read = () => [memory.read().dataHeapBytesMax / mb, memory.read().otherHeapBytes / mb]
  collect(0, 20)
  collect(10_000, 20)
  return { heap, state, collect, read }
}

t.test('the data may take half of what the rest of the process leaves, and garbage does not count', async (t) => {
  const { heap, read } = open(60)
  heap.usedMb = 195
  t.same(read(), [90, 20])
})

t.test('a burst that a collection has seen lets the data grow on, however long the next collection takes', async (t) => {
  const { heap, state, collect, read } = open(60)
  collect(1_000, 130)
  t.same(read(), [70, 20])
  Object.assign(state, { nowMs: state.nowMs + 3_600_000, dataMb: 69 })
  t.same(read(), [79, 20])
  t.equal(heap.suggestions, 1, 'one collection is suggested, which would settle it')
  collect(100, 20)
  t.same(read(), [90, 20])
})

t.test('a lasting rise lowers the limit, and one collection after its end restores it', async (t) => {
  const { heap, state, collect, read } = open(60)
  for (const afterMs of [1_000, 10_000]) collect(afterMs, 130)
  t.same(read(), [35, 130])
  state.nowMs += 60_000
  read()
  t.equal(heap.suggestions, 1)
  collect(100, 20)
  t.same(read(), [90, 20])
})

t.test('an app that fills its heap leaves a little for the data', async (t) => {
  const { collect, read } = open(1)
  for (const afterMs of [1_000, 10_000]) collect(afterMs, 195)
  t.same(read(), [10, 195])
})

t.test('a process with free memory is never asked to collect', async (t) => {
  const { heap, state, read } = open(30)
  state.nowMs += 3_600_000
  read()
  t.equal(heap.suggestions, 0)
})

t.test('the limit of the old generation comes from a flag only if that fits what V8 reports', async (t) => {
  const limit = (bothMb: number, flags: string, ofWorkerMb?: number) => oldGenerationLimit(bothMb * mb, flags, ofWorkerMb) / mb
  t.equal(limit(320, '--max-old-space-size=128'), 128)
  t.equal(limit(176, '--max-old-space-size=4096 --max_old_space_size=128'), 128)
  t.equal(limit(4288, '--max-old-space-size=128'), 4096, 'a flag that is meant for child processes')
  t.equal(limit(4864, '--max-semi-space-size=256'), 4096)
  t.equal(limit(112, '', 64), 64)
  t.equal(limit(260, ''), 234)
})
