import { setImmediate } from '../../base/timers.js'

/**
 * Items per tick of the event loop. Starting or stopping a task takes up to a millisecond. A larger batch delays heartbeats,
 * including Raft's on a manager. With a smaller batch a busy manager starts its tasks slowly.
 */
const itemsPerTick = 50
/**
 * The limit for all peers in one process together. Each tick also serves all their connections, so 50 would leave tasks too small
 * a share.
 */
const itemsPerTickOfAll = 500

/** The latest tick in which work has been reserved. It is module state, because all peers of a process share one event loop. */
let tick: { items: number; readonly begun: Promise<void> | undefined; readonly over: Promise<void> } | undefined

/** Processes the items in order, and yields to the event loop between batches. */
export async function inTickBatches<T>(items: readonly T[], work: (some: readonly T[]) => Promise<void>): Promise<void> {
  for (let from = 0; from < items.length; from += itemsPerTick) {
    if (from > 0) await setImmediate()
    const some = items.slice(from, from + itemsPerTick)
    const begun = reserveTick(some.length)
    if (begun !== undefined) await begun
    await work(some)
  }
}

/** Reserves capacity in a tick, and returns a promise for that tick's start. Undefined if the current tick has capacity. */
function reserveTick(items: number): Promise<void> | undefined {
  if (tick === undefined || tick.items + items > itemsPerTickOfAll) {
    const begun = tick?.over
    const over: Promise<void> = (begun?.then(() => setImmediate()) ?? setImmediate()).then(() => {
      if (tick?.over === over) tick = undefined
    })
    tick = { items: 0, begun, over }
  }
  tick.items += items
  return tick.begun
}
