/** Counts the memory that concurrent reads hold, so that together they stay within a part of the heap. */

import { systemHeap } from './heap.js'

export interface HeapBudget {
  freeBytes: number
}

/** All peers of a thread share one heap. */
const ofThread: HeapBudget = { freeBytes: (systemHeap()?.limitBytes ?? 2 ** 30) / 4 }
/** A reader may abandon its iterator without ending it. */
const abandoned = new FinalizationRegistry<() => void>((release) => release())

/** What one read holds of the budget. */
export class HeapShare {
  /** Takes bytes, or gives them back if negative. False while all reads together hold too much. */
  readonly add: (bytes: number) => boolean
  /** Gives everything back. Idempotent. */
  readonly release: () => void

  constructor(budget = ofThread) {
    const { add, release } = accountIn(budget)
    this.add = add
    this.release = release
    abandoned.register(this, release)
  }
}

/** These functions must not refer to their share, which could otherwise never be collected. */
function accountIn(budget: HeapBudget) {
  let heldBytes = 0
  const add = (bytes: number): boolean => {
    heldBytes += bytes
    budget.freeBytes -= bytes
    return budget.freeBytes >= 0
  }
  return { add, release: (): void => void add(-heldBytes) }
}
