/**
 * Workers publish each task's state as a row in a gossip table. The leader watches that table during its term, and writes the new
 * states to the store. `observed-rows` decides which rows count.
 */

import type { Clock } from '../../base/clock.js'
import { pause } from '../../base/pause.js'
import type { TaskObservation } from '../../model/command.js'
import type { GossipTableView, TaskStatusRow } from '../../protocol/contract/peers/worker-rows.js'
import type { StoreView } from '../../protocol/store/view.js'
import { findInRows, type ObservedRow } from './observed-rows.js'

export interface RowFollowerDeps {
  readonly rows: GossipTableView<TaskStatusRow>
  readonly clock: Clock
  view(): StoreView
  /** Resolves when the updates are committed. */
  record(updates: readonly TaskObservation[]): Promise<void>
}

/** The delay after a failed proposal, before all rows are read again. */
const retryMs = 1_000

/**
 * Reads all rows first, so that a new leader learns at once what happened during the election. Then follows the changes.
 * Workers report the same states over their sessions. The first report is recorded, and the duplicate changes nothing.
 */
export async function followRows(deps: RowFollowerDeps, signal: AbortSignal): Promise<void> {
  const { rows, clock, view, record } = deps
  const read = (some: Iterable<ObservedRow>): Promise<void> => record(findInRows(some, view()))
  while (!signal.aborted) {
    const over = new AbortController()
    const changes = rows.watch(AbortSignal.any([signal, over.signal]))[Symbol.asyncIterator]()
    try {
      // Subscribe before reading all rows, so that no change is missed. Duplicates are harmless.
      const first = changes.next()
      await read(rows.rows())
      for (let next = await first; next.done !== true; next = await changes.next()) {
        const present = next.value.flatMap(({ owner, key, next }) => (next === undefined ? [] : [{ owner, key, value: next }]))
        await read(present)
      }
    } catch {
      // There is no quorum, or the batch is full. The next round reads all rows again.
    } finally {
      // An abandoned watch would buffer changes forever.
      over.abort()
      void changes.return?.()
    }
    await pause(clock, retryMs, signal)
  }
}
