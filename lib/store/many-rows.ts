/** Makes the rows of the large tables one at a time, so that the start of a snapshot does not stall a manager. Pure. */

import type { TaskIndex } from './nouns/task/task-index.js'
import { type AnsweredRequest, type Row, slotKey } from './rows.js'
import type { KeyValue } from './view.js'

export function* joined(...parts: readonly Iterable<Row>[]): Generator<Row> {
  for (const part of parts) yield* part
}

export function* taskRows({ tasks, generations }: ReturnType<TaskIndex['capture']>): Generator<Row> {
  for (const [service, bySlot] of generations) {
    for (const [index, record] of bySlot.entries())
      if (record > 0) yield { kind: 'slot', key: slotKey(service, index + 1), record }
  }
  for (const record of tasks) yield { kind: 'task', key: record.handle, record }
}

export function* keyRows(keys: Iterable<KeyValue>): Generator<Row> {
  for (const record of keys) yield { kind: 'kv', key: record.key, record }
}

export function* requestRows(ring: readonly (AnsweredRequest | undefined)[]): Generator<Row> {
  for (let key = 0; key < ring.length; key++) {
    const record = ring[key]
    if (record !== undefined) yield { kind: 'request', key, record }
  }
}
