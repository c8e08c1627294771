/**
 * Stands in for a node's proxy in the simulated drill (a seeded chaos test). It supplies the metrics that the leader needs for
 * canaries and for `kiosk`, the autoscaled service. While a faulty canary serves, each poll by the leader adds ten requests for
 * it and ten for the old version.
 */

import { type CanaryReport, openCanaryOf, periodOf } from '../../../../lib/model/tasks/canary.js'
import type { ProxyRequest, ProxyResponse } from '../../../../lib/protocol/contract/peers/proxy.js'
import type { StoreView } from '../../../../lib/protocol/store/view.js'
import type { DrillSimulation } from './simulation.js'

export class SimulatedProxy {
  readonly #sim: DrillSimulation
  readonly #view: () => StoreView
  /** Identifies this proxy's counters, which start from zero when its peer restarts. */
  readonly #counter: string
  /** The request counts, by service and by the id of the canary's measurement period. */
  readonly #requests = new Map<string, number>()

  constructor(sim: DrillSimulation, view: () => StoreView) {
    this.#view = view
    this.#sim = sim
    this.#counter = String(sim.time.nowMs)
  }

  /**
   * Handles the leader's requests. A `probe` asks whether a task accepts connections. Returns undefined for requests that are not
   * simulated.
   */
  handle(request: ProxyRequest): ProxyResponse | undefined {
    if (request.type === 'canaries' || request.type === 'idle') return this.#metrics(this.#view())
    if (request.type === 'routes') return {}
    if (request.type !== 'probe') return undefined
    const listens = this.#sim.containers().some(({ task, state }) => task === request.task && state === 'healthy')
    return listens ? {} : { problem: 'nothing listens on the port' }
  }

  /** A faulty version fails a third of its requests. */
  #metrics(view: StoreView): ProxyResponse {
    const serves = this.#sim.containers().some(({ program, state }) => state === 'healthy' && program.version.endsWith('faulty'))
    const canaries = [...view.services()].filter(openCanaryOf).map((service): CanaryReport => {
      const period = periodOf(service)
      const requests = (this.#requests.get(service.id + period) ?? 0) + (serves ? 10 : 0)
      this.#requests.set(service.id + period, requests)
      const canary = { requests, errors: Math.floor(requests / 3) }
      return { service: service.id, period, counter: this.#counter, canary, old: { requests, errors: 0 } }
    })
    const { kiosk, time } = this.#sim
    return { canaries, idleMs: [kiosk.perSecond > 0 ? 0 : Math.floor(time.nowMs - kiosk.visitedAtMs)] }
  }
}
