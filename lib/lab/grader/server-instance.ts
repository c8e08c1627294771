/** The fake clock, timers and randomness that the grader gives to each simulated server running a student's Raft. */
import type { Random } from '../../base/random.js'
import type { GlobalsProvider } from './globals.js'
import { graderLimits } from './limits.js'
import type { RuleViolation } from './report.js'

/** The methods of Node's timers that code commonly calls. */
interface Timer {
  dueMs: number
  readonly callback: () => void
  readonly everyMs: number | undefined
  ref(): Timer
  unref(): Timer
  refresh(): Timer
}

export interface ServerInstanceOptions {
  readonly nowMs: number
  readonly random: Random
  readonly print: (values: readonly unknown[]) => void
  readonly reject: (violation: RuleViolation) => never
}

/** One server from a start to a crash. Its clock moves only when the schedule says so. */
export class ServerInstance implements GlobalsProvider {
  nowMs: number
  /** The student's object. */
  raft: object = {}
  /** After a crash within a call, the rest of that call runs without effect. */
  isDead = false
  hasMadePromise = false
  readonly random: Random
  readonly print: ServerInstanceOptions['print']
  readonly reject: ServerInstanceOptions['reject']
  /** Sorted by `dueMs`, and then by creation. */
  readonly #timers: Timer[] = []

  constructor({ nowMs, random, print, reject }: ServerInstanceOptions) {
    this.nowMs = nowMs
    this.random = random
    this.print = print
    this.reject = reject
  }

  get nextDueMs(): number {
    return this.#timers[0]?.dueMs ?? Number.POSITIVE_INFINITY
  }

  /** Moves the clock to the next timer, and returns its callback. There must be a timer. */
  takeTimer(): () => void {
    const timer = this.#timers.shift() as Timer
    this.nowMs = timer.dueMs
    if (timer.everyMs !== undefined) this.#arm(timer, timer.everyMs)
    return timer.callback
  }

  setTimer(callback: () => void, delay: unknown, kind: 'once' | 'repeating'): Timer {
    if (this.#timers.length >= graderLimits.timers)
      this.reject({
        property: 'flood',
        message: `has more than ${graderLimits.timers} timers. Clear a timer before you replace it`,
      })
    // As in Node, a delay that is too small or no number is 1 ms.
    const delayMs = Number(delay) >= 1 ? Math.trunc(Number(delay)) : 1
    const timer: Timer = {
      dueMs: 0,
      callback,
      everyMs: kind === 'repeating' ? delayMs : undefined,
      ref: () => timer,
      unref: () => timer,
      refresh: () => {
        this.clearTimer(timer)
        return this.#arm(timer, delayMs)
      },
    }
    return this.#arm(timer, delayMs)
  }

  clearTimer(timer: unknown): void {
    const at = this.#timers.indexOf(timer as Timer)
    if (at >= 0) this.#timers.splice(at, 1)
  }

  madePromise(): void {
    this.hasMadePromise = true
  }

  #arm(timer: Timer, delayMs: number): Timer {
    timer.dueMs = this.nowMs + delayMs
    this.#timers.splice(this.#timers.findLastIndex(({ dueMs }) => dueMs <= timer.dueMs) + 1, 0, timer)
    return timer
  }
}
