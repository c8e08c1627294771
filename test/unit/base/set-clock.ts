import { ManualClock } from '../../../lib/lab/testing/manual-clock.js'

/** A manual clock whose wall time can be set. */
export class SetClock extends ManualClock {
  aheadMs = 0

  override wallMs(): number {
    return super.wallMs() + this.aheadMs
  }
}
