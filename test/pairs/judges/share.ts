import { isUnplanned } from '../world/outages.js'
import type { Answer } from '../world/proxy.js'
import type { Visitor } from '../world/visitors.js'
import type { World } from '../world/world.js'

/** Each of the three proxies may be one request ahead. One more allows for a request that a stopping task passes on. */
const excessMax = 4

export class ShareJudge {
  readonly #world: World
  /** By version, the answers above its share. */
  readonly #excess = new Map<string, number>()
  #wasAlone = false

  constructor(world: World) {
    this.#world = world
  }

  answered(answer: Answer, { host, sinceMs }: Visitor): void {
    // A proxy whose host was away may know only the canary. Its answers must not be charged to the other proxies.
    if (answer.version === undefined || this.#world.outages.of([host], sinceMs).some(isUnplanned)) return
    // What a canary has answered without a promoted task beside it is judged by itself.
    const isAlone = this.#world.outages.hadNoTask(this.#world.time.nowMs)
    if (this.#wasAlone && !isAlone) this.#excess.clear()
    this.#wasAlone = isAlone
    for (const [version, percent] of this.#world.ledger.unpromoted) {
      const excess = Math.max(0, (this.#excess.get(version) ?? 0) + Number(answer.version === version) - percent / 100)
      this.#excess.set(version, excess > excessMax ? 0 : excess)
      if (excess > excessMax)
        this.#world.judge.finds({
          promise: 'share',
          kind: 'over-share',
          hosts: [host],
          sinceMs,
          text: `${version} answers more than its ${percent}% of the visitors`,
        })
    }
  }
}
