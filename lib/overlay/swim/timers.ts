import type { NodeId } from '../../base/ids.js'

/** A scheduled callback. `callback` is undefined once the timer has fired or was cancelled. */
export interface Timer {
  dueMs: number
  readonly order: number
  callback: ((nowMs: number, about: NodeId) => void) | undefined
  /** The member id to pass to a `callback` that many timers share. Empty otherwise. */
  readonly about: NodeId
}

const nobody = '' as NodeId
/** Smaller heaps are not worth compacting. */
const compactFromSize = 64

/**
 * The SWIM core's timers, in a binary min-heap. It uses no real timers: the caller supplies the time and takes those that are
 * due.
 */
export class Timers {
  #heap: Timer[] = []
  #added = 0
  /** The number of cancelled timers still in the heap. */
  #cancelled = 0

  /** When the next one is due; infinite when none is. */
  get nextMs(): number {
    let first = this.#heap[0]
    while (first !== undefined && first.callback === undefined) {
      this.#take()
      this.#cancelled--
      first = this.#heap[0]
    }
    return first === undefined ? Number.POSITIVE_INFINITY : first.dueMs
  }

  /** Timers kept, some of them cancelled. */
  get size(): number {
    return this.#heap.length
  }

  at(dueMs: number, callback: (nowMs: number, about: NodeId) => void, about = nobody): Timer {
    const timer: Timer = { dueMs, order: this.#added++, callback, about }
    let hole = this.#heap.length
    this.#heap.push(timer)
    while (hole > 0) {
      const parent = (hole - 1) >> 1
      const above = this.#heap[parent] as Timer
      if (!isLater(above, timer)) break
      this.#heap[hole] = above
      hole = parent
    }
    this.#heap[hole] = timer
    return timer
  }

  /** Takes the next timer that is due; undefined when none is. */
  takeDue(nowMs: number): Timer | undefined {
    return this.nextMs <= nowMs ? this.#take() : undefined
  }

  /** Compacts the heap once half of it is cancelled. During a partition far more timers are cancelled than fire. */
  cancel(timer: Timer | undefined): void {
    if (timer?.callback === undefined) return
    timer.callback = undefined
    this.#cancelled++
    if (this.#heap.length >= compactFromSize && 2 * this.#cancelled > this.#heap.length) this.#compact()
  }

  /** Delays all timers by the length of a local stall. */
  postpone(byMs: number): void {
    for (const timer of this.#heap) timer.dueMs += byMs
  }

  #compact(): void {
    const open = this.#heap.filter(({ callback }) => callback !== undefined)
    // A sorted array is a valid heap.
    this.#heap = open.sort((one, other) => one.dueMs - other.dueMs || one.order - other.order)
    this.#cancelled = 0
  }

  #take(): Timer {
    const first = this.#heap[0] as Timer
    const last = this.#heap.pop() as Timer
    if (last !== first) this.#sink(last)
    return first
  }

  #sink(timer: Timer): void {
    const heap = this.#heap
    let hole = 0
    for (;;) {
      let child = 2 * hole + 1
      if (child >= heap.length) break
      if (child + 1 < heap.length && isLater(heap[child] as Timer, heap[child + 1] as Timer)) child++
      const below = heap[child] as Timer
      if (!isLater(timer, below)) break
      heap[hole] = below
      hole = child
    }
    heap[hole] = timer
  }
}

function isLater(one: Timer, other: Timer): boolean {
  return one.dueMs > other.dueMs || (one.dueMs === other.dueMs && one.order > other.order)
}
