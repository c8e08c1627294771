/** Lasting failures of visitors are listed, and a settled, healthy cluster lists nothing. No fault excuses either. */
import type { Problem } from '../../../lib/protocol/contract/insight/problems.js'
import type { Service } from '../../../lib/protocol/contract/service-state.js'
import { findFalseAlarm } from '../../drill/judge/problems.js'
import type { Answer } from '../world/proxy.js'
import type { World } from '../world/world.js'

const lastingMs = 10_000
/** This many good answers in a row end an outage, so that the failures of one host in three are one too. */
const servedMin = 3
/** Errors leave their window after 20 s, and a task that has crashed twice is watched for a minute. */
const clearsMs = 75_000

export class CandourJudge {
  readonly #world: World
  #outage: { readonly sinceMs: number; readonly lastMs: number } | undefined
  #served = 0

  constructor(world: World) {
    this.#world = world
  }

  answered({ status }: Answer): void {
    const { nowMs } = this.#world.time
    this.#served = status === 200 ? this.#served + 1 : 0
    if (status !== 200) this.#outage = { sinceMs: this.#outage?.sinceMs ?? nowMs, lastMs: nowMs }
    else if (this.#served >= servedMin) this.#outage = undefined
  }

  async read({ id }: Service): Promise<void> {
    if (!this.#isLasting()) return
    const { items, stale } = await this.#world.cluster.problems()
    const namesIt = (problem: Problem): boolean =>
      (problem.service === id || problem.affects?.includes(id) === true) && findFalseAlarm([problem], 'at the end') !== undefined
    if (stale || items.some(namesIt) || !this.#isLasting()) return
    const text = `visitors have failed for ${lastingMs / 1_000} s, and the list has only [${items.map(({ title }) => title)}]`
    this.#world.judge.finds({ promise: 'candour', text })
  }

  /** Call when the case has come to rest. */
  async expectEmptyList(): Promise<void> {
    const world = this.#world
    for (const endMs = world.time.nowMs + clearsMs; ; await world.sleep(2_000)) {
      const text = findFalseAlarm((await world.cluster.problems()).items, 'at the end')
      if (text === undefined) return
      if (world.time.nowMs >= endMs) return world.judge.finds({ promise: 'candour', text })
    }
  }

  #isLasting(): boolean {
    return this.#outage !== undefined && this.#outage.lastMs - this.#outage.sinceMs >= lastingMs
  }
}
