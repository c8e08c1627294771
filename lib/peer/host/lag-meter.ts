/** Measures event loop lag on an existing timer, so that an idle process is not woken for it. */

import type { Clock } from '../../base/clock.js'
import { realTimers } from '../../base/timers.js'

export interface EventLoopLag {
  /** The larger of the last two samples. Work that was timed during the last interval ran between them. */
  readonly latestMs: number
  /** The mean of the recent samples, excluding the worst. */
  readonly sustainedMs: number
}

/** Half a minute of samples. The worst are dropped, because a single stall or a suspended host is no overload. */
const [samplesRetained, samplesDropped] = [15, 3]

export class LagMeter {
  readonly #clock: Pick<Clock, 'now'>
  readonly #samples: number[] = Array(samplesRetained).fill(0)
  #tickMs = 0

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock
  }

  /** @param lateMs How late the calling timer fired. */
  sample(lateMs: number): EventLoopLag {
    this.#samples.shift()
    this.#samples.push(Math.max(lateMs, this.#tickMs))
    this.#timeTick()
    const counted = this.#samples.toSorted((a, b) => b - a).slice(samplesDropped)
    return {
      latestMs: Math.max(...this.#samples.slice(-2)),
      sustainedMs: Math.round(counted.reduce((sum, ms) => sum + ms) / counted.length),
    }
  }

  /**
   * Times one iteration of the event loop. Timer lateness alone misses repeated blocking if the timer's period is a multiple of
   * the time blocked.
   */
  #timeTick(): void {
    realTimers.setImmediate(() => {
      const startMs = this.#clock.now()
      realTimers.setImmediate(() => {
        this.#tickMs = this.#clock.now() - startMs
      })
    })
  }
}
