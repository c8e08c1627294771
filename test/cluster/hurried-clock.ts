import { ManualClock } from '../../lib/lab/testing/manual-clock.js'

const stepMs = 5
/** A longer turn of the event loop counts as this long. */
const tickMsMax = 20

/**
 * A clock that runs several times faster, timers included. All timeouts shrink in proportion. It slows down when the process
 * cannot keep up, because a busy machine would otherwise miss the shrunken timeouts.
 */
export class HurriedClock extends ManualClock {
  /** @param times How many times faster than real time the clock runs. */
  constructor(times: number) {
    super({ wallStartMs: Date.now() })
    let lastMs = performance.now()
    setInterval(() => {
      const nowMs = performance.now()
      const passedMs = Math.min(nowMs - lastMs, tickMsMax)
      lastMs = nowMs
      this.advance(Math.round(passedMs * times))
    }, stepMs).unref()
  }

  override wallMs(): number {
    return Math.floor(super.wallMs())
  }
}
