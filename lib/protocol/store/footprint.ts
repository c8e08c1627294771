/**
 * Estimates the memory that the tables take, from their running counts. The figures are measured, and rounded up. Tables that
 * are small or have a fixed size are left out, and count as the rest of the process. Pure.
 */

import type { Footprint } from '../../model/nodes/manager-memory.js'
import type { NamespaceCounts } from './collections/namespace-counter.js'
import type { RowKind } from './rows.js'
import type { StoreView } from './view.js'

/** The heap of one item with its indexes, besides its text. A task includes what the leader's planners keep of it. */
export const overheadBytes = {
  key: 350,
  job: 320,
  jobError: 250,
  schedule: 900,
  task: 1_200,
  service: 8_000,
  claim: 1_000,
} as const

/** The kinds whose records have no fixed shape, so that the tables weigh each one. */
export const weighedKinds: ReadonlySet<RowKind> = new Set(['service', 'spec', 'secret', 'config'])

export const total = (counts: NamespaceCounts): number => counts.of(undefined) + counts.ofTenants

export function footprintOf(view: StoreView): Footprint {
  const { keyUse, keyValueBytes, queues } = view
  const keys = total(keyUse.keys) * overheadBytes.key + total(keyUse.keyBytes) - keyValueBytes
  const schedules = total(queues.schedules.counts)
  const jobs = (total(queues.use.jobs) - schedules) * overheadBytes.job + queues.errorCount * overheadBytes.jobError
  const queued = jobs + schedules * overheadBytes.schedule + total(queues.use.bytes)
  // A machine's stored bytes are buffers. They stand for its state, which is in the heap and at least as large.
  const others = view.taskCount() * overheadBytes.task + total(view.machines.sizes) + view.weighedBytes
  return { heapBytes: keys + queued + others, bufferBytes: keyValueBytes }
}

/** The approximate memory of plain data. */
export function weigh(value: unknown): number {
  if (typeof value === 'string') return 24 + value.length
  if (typeof value !== 'object' || value === null) return 0
  if (ArrayBuffer.isView(value)) return 200 + value.byteLength
  let bytes = 40
  for (const key in value) bytes += 16 + weigh((value as Readonly<Record<string, unknown>>)[key])
  return bytes
}
