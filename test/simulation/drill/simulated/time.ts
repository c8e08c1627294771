/** Virtual time for asynchronous code: the next timer fires only when no promise and no immediate is left to run. */
import type { Clock } from '../../../../lib/base/clock.js'
import { type Random, seededRandom } from '../../../../lib/base/random.js'
import { EventQueue } from '../../../../lib/lab/sim/event-queue.js'

export const epochMs = Date.UTC(2030, 0, 1)

interface Timer {
  callback: (() => void) | undefined
}

/** The clock of one process. No timer fires after `end`. */
export interface ProcessClock extends Clock {
  end(): void
}

export class Time {
  readonly random: Random
  readonly clock: Clock
  readonly #timers = new EventQueue<Timer>()
  /** Varies where in the minute a run begins, and so which steps the scheduled job coincides with. */
  readonly #beginMs: number

  constructor(seed: number) {
    this.random = seededRandom(seed)
    this.#beginMs = epochMs + this.between(0, 60_000)
    this.clock = this.processClock()
  }

  get nowMs(): number {
    return this.#timers.now
  }

  between(least: number, most: number): number {
    return least + Math.floor(this.random() * (most - least + 1))
  }

  processClock(): ProcessClock {
    let isOver = false
    const set = (delayMs: number, timer: Timer): (() => void) => {
      this.#timers.after(Math.max(1, Math.ceil(delayMs)), timer)
      return () => {
        timer.callback = undefined
      }
    }
    return {
      now: () => this.nowMs,
      wallMs: () => this.#beginMs + this.nowMs,
      after: (delayMs, callback) => set(delayMs, { callback: () => isOver || callback() }),
      every(periodMs, callback) {
        const timer: Timer = {
          callback() {
            if (isOver) return
            set(periodMs, timer)
            callback()
          },
        }
        return set(periodMs, timer)
      },
      end() {
        isOver = true
      },
    }
  }

  /** Moves time until `work` settles. The work must not wait for real input or output, and only one `run` may be under way. */
  run<T>(work: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      let isOver = false
      void Promise.allSettled([work]).then(() => {
        isOver = true
      })
      const step = (): void => {
        try {
          const isBusy = process.getActiveResourcesInfo().includes('Immediate')
          if (!isBusy && !isOver) this.#fireNext()
          if (isBusy || !isOver) setImmediate(step)
          else resolve(work)
        } catch (error) {
          reject(error)
        }
      }
      setImmediate(step)
    })
  }

  #fireNext(): void {
    let timer = this.#timers.next()
    while (timer !== undefined && timer.callback === undefined) timer = this.#timers.next()
    if (timer === undefined) throw new Error('the simulation waits, but no timer is set')
    timer.callback?.()
  }
}
