/** A virtual network whose wall clock a test can move. Timers are not affected, so months pass at no cost. */
import { network } from './network.js'
import { clock } from './support.js'

export const dayMs = 86_400_000

export class Calendar {
  aheadMs = 0

  /** @param skew How far the clock of one host is ahead of the others. */
  network(skew = { ms: 0 }): typeof network {
    return { ...network, clock: { ...clock, wallMs: () => this.nowMs + skew.ms } }
  }

  get nowMs(): number {
    return clock.wallMs() + this.aheadMs
  }
}
