/**
 * Checks in the pairwise tests, which run on a simulated cluster, that an acknowledged service setting stays until a command
 * changes it, and that a refused command changes nothing. A guard, here a route's IP allow list, must reach every proxy and never
 * disappear as a side effect.
 */
import { isDeepStrictEqual } from 'node:util'
import type { Service } from '../../../../lib/protocol/contract/service-state.js'
import type { Settings } from '../simulation/ledger.js'
import type { PairSimulation } from '../simulation/simulation.js'
import type { Visitor } from '../simulation/visitors.js'

/** The time that an acknowledged guard has to reach a proxy. */
const spreadMs = 1_000

export class SettingsChecker {
  readonly #sim: PairSimulation
  /** By proxy, whether its route has had the guard, or since when it has waited for it. */
  readonly #guards = new Map<object, 'guarded' | { readonly sinceMs: number }>()

  constructor(sim: PairSimulation) {
    this.#sim = sim
  }

  /** Compares the spec with the ledger, the record of the settings that the simulated operator has had acknowledged. */
  read({ spec }: Service): void {
    const { settings } = this.#sim.ledger
    for (const key of Object.keys(settings) as (keyof Settings)[]) {
      // An autoscaled service ignores `mode`.
      if (isDeepStrictEqual(spec[key], settings[key]) || (key === 'mode' && spec.autoscale !== undefined)) continue
      this.#reportViolation(`the acknowledged setting ${key} has become ${JSON.stringify(spec[key])}`)
    }
  }

  /** Called when a simulated request arrives at a proxy. Checks that the proxy has the acknowledged guard. */
  met({ proxy, host }: Visitor): void {
    const { ledger, time, checker } = this.#sim
    const [routes, state] = [proxy.service?.routes ?? [], this.#guards.get(proxy)]
    if (ledger.settings.routes === undefined || routes.length === 0) this.#guards.delete(proxy)
    else if (routes.every(({ allow }) => allow !== undefined)) this.#guards.set(proxy, 'guarded')
    else if (state === 'guarded') this.#reportViolation(`the route has lost its guard on ${host}`)
    else if (state === undefined) this.#guards.set(proxy, { sinceMs: time.nowMs })
    else if (time.nowMs - state.sinceMs >= spreadMs) {
      this.#guards.delete(proxy)
      checker.finds({
        promise: 'settings',
        kind: 'unguarded',
        ...state,
        hosts: [host],
        text: `the guard has not reached ${host}`,
      })
    }
  }

  rejected(label: string, before: Service, after: Service): void {
    const hasRolledBack = after.specVersion !== before.specVersion && after.rollout?.rollback?.isAutomatic
    if (!hasRolledBack && !isDeepStrictEqual([before.spec, before.specVersion], [after.spec, after.specVersion]))
      this.#reportViolation(`${label} is refused, but has changed the service`)
  }

  #reportViolation(text: string): void {
    this.#sim.checker.finds({ promise: 'settings', text })
  }
}
