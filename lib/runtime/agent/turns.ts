import { setImmediate } from '../../base/timers.js'

/**
 * Items per turn of the event loop. Starting or stopping a task takes up to a millisecond. A larger batch delays heartbeats,
 * including Raft's on a manager. With a smaller batch a busy manager starts its tasks slowly.
 */
const itemsPerTurn = 50
/** For all peers of a process together. Each turn also serves the links of all of them, so 50 would leave tasks too small a share. */
const itemsPerTurnOfAll = 500

/** All peers of a process share its event loop, and so its turns. This is the last turn that has been given away. */
let turn: { items: number; readonly begun: Promise<void> | undefined; readonly over: Promise<void> } | undefined

/** Processes the items in order, and yields to the event loop between batches. */
export async function inTurns<T>(items: readonly T[], work: (some: readonly T[]) => Promise<void>): Promise<void> {
  for (let from = 0; from < items.length; from += itemsPerTurn) {
    if (from > 0) await setImmediate()
    const some = items.slice(from, from + itemsPerTurn)
    const begun = takeTurn(some.length)
    if (begun !== undefined) await begun
    await work(some)
  }
}

/** Undefined if the present turn has capacity. */
function takeTurn(items: number): Promise<void> | undefined {
  if (turn === undefined || turn.items + items > itemsPerTurnOfAll) {
    const begun = turn?.over
    const over: Promise<void> = (begun?.then(() => setImmediate()) ?? setImmediate()).then(() => {
      if (turn?.over === over) turn = undefined
    })
    turn = { items: 0, begun, over }
  }
  turn.items += items
  return turn.begun
}
