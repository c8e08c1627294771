import { BoundedQueue } from './bounded-queue.js'

/** Runs a limited number of actions at once. Further ones wait, and begin in the order in which they came. */
export class Semaphore {
  readonly #waiting = new BoundedQueue<() => void>(Number.MAX_SAFE_INTEGER, 'refuse')
  #atOnce: number
  #free: number

  constructor(atOnce: number) {
    this.#atOnce = atOnce
    this.#free = atOnce
  }

  get hasCapacity(): boolean {
    return this.#free > 0
  }

  get isIdle(): boolean {
    return this.#free === this.#atOnce
  }

  get waiting(): number {
    return this.#waiting.size
  }

  get atOnce(): number {
    return this.#atOnce
  }

  /** Actions that already run are not interrupted by a lower limit. */
  set atOnce(atOnce: number) {
    this.#free += atOnce - this.#atOnce
    this.#atOnce = atOnce
    this.#startWaiting()
  }

  /** Calls `action` synchronously if there is capacity. */
  async pass<T>(action: () => Promise<T>): Promise<T> {
    if (this.#free > 0) this.#free--
    else await new Promise<void>((resolve) => this.#waiting.push(resolve))
    try {
      return await action()
    } finally {
      this.#free++
      this.#startWaiting()
    }
  }

  #startWaiting(): void {
    for (; this.#free > 0 && this.#waiting.size > 0; this.#free--) this.#waiting.shift()?.()
  }
}
