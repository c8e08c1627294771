/** An acknowledged setting remains until someone changes it. No guard comes off as a side effect, and a refusal changes nothing. */
import { isDeepStrictEqual } from 'node:util'
import type { ResolvedRoute } from '../../../lib/model/traffic/http-route.js'
import type { Service } from '../../../lib/protocol/contract/service-state.js'
import type { Settings } from '../world/ledger.js'
import type { World } from '../world/world.js'

/** The time that an acknowledged guard has to reach a proxy. */
const spreadMs = 1_000

export class SettingsJudge {
  readonly #world: World
  /** By proxy, the time from which its route must have the guard. */
  readonly #guardedFromMs = new Map<object, number>()

  constructor(world: World) {
    this.#world = world
  }

  read({ spec }: Service): void {
    const { settings } = this.#world.ledger
    for (const key of Object.keys(settings) as (keyof Settings)[]) {
      // A service that scales by itself ignores `mode`.
      if (isDeepStrictEqual(spec[key], settings[key]) || (key === 'mode' && spec.autoscale !== undefined)) continue
      this.#finds(`the acknowledged setting ${key} has become ${JSON.stringify(spec[key])}`)
    }
  }

  /** A visitor has met these routes at a proxy. */
  met(proxy: object, routes: readonly ResolvedRoute[]): void {
    const { ledger, time } = this.#world
    const fromMs = this.#guardedFromMs.get(proxy)
    if (ledger.settings.routes === undefined || routes.length === 0) this.#guardedFromMs.delete(proxy)
    else if (routes.every(({ allow }) => allow !== undefined)) this.#guardedFromMs.set(proxy, time.nowMs)
    else if (fromMs !== undefined && fromMs <= time.nowMs) this.#finds('a visitor finds the route without its guard')
    else if (ledger.faults > 0) this.#guardedFromMs.delete(proxy)
    else this.#guardedFromMs.set(proxy, fromMs ?? time.nowMs + spreadMs)
  }

  refused(words: string, before: Service, after: Service): void {
    const hasRolledBack = after.specVersion !== before.specVersion && after.rollout?.rollback?.isAutomatic
    if (!hasRolledBack && !isDeepStrictEqual([before.spec, before.specVersion], [after.spec, after.specVersion]))
      this.#finds(`${words} is refused, but has changed the service`)
  }

  #finds(text: string): void {
    this.#world.judge.finds({ promise: 'settings', text })
  }
}
