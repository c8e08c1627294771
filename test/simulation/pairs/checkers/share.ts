/**
 * Checks in the pairwise tests, which run on a simulated cluster, that a canary serves no more than its configured percentage of
 * requests until it is promoted. A visitor is a simulated HTTP client.
 */
import { isUnplanned } from '../simulation/outages.js'
import type { VisitResponse } from '../simulation/proxy.js'
import type { PairSimulation } from '../simulation/simulation.js'
import type { Visitor } from '../simulation/visitors.js'

/** Each of the three proxies may be one request ahead. One more allows for a request that a stopping task passes on. */
const excessMax = 4

export class ShareChecker {
  readonly #sim: PairSimulation
  /** For each version, the number of responses above its share. */
  readonly #excess = new Map<string, number>()
  /** Whether no task of a promoted version was serving at the previous response. */
  #wasAlone = false

  constructor(sim: PairSimulation) {
    this.#sim = sim
  }

  onResponse(response: VisitResponse, { host, sinceMs }: Visitor): void {
    // A proxy whose host had an outage may know only the canary. Its responses must not count against the other proxies.
    if (response.version === undefined || this.#sim.outages.of([host], sinceMs).some(isUnplanned)) return
    // Responses from a period in which no promoted task was serving do not carry over.
    const isAlone = this.#sim.outages.hadNoTask(this.#sim.time.nowMs)
    if (this.#wasAlone && !isAlone) this.#excess.clear()
    this.#wasAlone = isAlone
    // A leaky bucket for each canary version: its own responses add 1, and every response drains the version's share. An overflow
    // is reported as a violation.
    for (const [version, percent] of this.#sim.ledger.unpromoted) {
      const excess = Math.max(0, (this.#excess.get(version) ?? 0) + Number(response.version === version) - percent / 100)
      this.#excess.set(version, excess > excessMax ? 0 : excess)
      if (excess > excessMax)
        this.#sim.checker.finds({
          promise: 'share',
          kind: 'over-share',
          hosts: [host],
          sinceMs,
          text: `${version} answers more than its ${percent}% of the visitors`,
        })
    }
  }
}
