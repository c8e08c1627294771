import { setImmediate } from 'node:timers/promises'

/**
 * Items per turn of the event loop. Starting or stopping a task takes up to a millisecond. A larger batch delays heartbeats,
 * including Raft's on a manager. With a smaller batch a busy manager starts its tasks slowly.
 */
const itemsPerTurn = 50

/** Processes the items in order, and yields to the event loop between batches. */
export async function inTurns<T>(items: readonly T[], work: (some: readonly T[]) => Promise<void>): Promise<void> {
  for (let from = 0; from < items.length; from += itemsPerTurn) {
    if (from > 0) await setImmediate()
    await work(items.slice(from, from + itemsPerTurn))
  }
}
