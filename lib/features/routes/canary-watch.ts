import { abortable } from '../../base/async/abort.js'
import {
  type ControllerDeps,
  type ControllerLoop,
  type ControllerRound,
  controllerLoop,
  type NextRound,
} from '../../control/manager/controllers/controller.js'
import type { NodeProxies } from '../../control/manager/proxies.js'
import type { CanaryTraffic } from '../../control/orchestrator/index.js'
import type { Service } from '../../model/spec/service.js'
import {
  type CanaryReport,
  openCanaryOf,
  periodOf,
  promotionAtMs,
  type RequestCount,
  type VersionCounts,
} from '../../model/tasks/canary.js'
import { trafficFault } from '../../model/tasks/canary-traffic.js'
import { isUnderWay } from '../../model/tasks/rollout.js'
import type { Store } from '../../protocol/store/store.js'

interface CanaryWatchDeps extends ControllerDeps {
  readonly store: ControllerDeps['store'] & Pick<Store, 'time'>
  readonly proxies: Pick<NodeProxies, 'callAll'>
  /** Called after each round whose counts may end a canary. */
  replan(): void
}

interface Counted {
  readonly traffic: CanaryTraffic
  /** The last report of each proxy, including proxies that have exited since. */
  readonly reports: ReadonlyMap<string, CanaryReport>
}

/** A longer pause lets a bad canary fail more requests. Each round costs a call to every node. */
const roundMs = 1_000

/**
 * While a service has a canary (a task that tries a new version on a share of the requests), the leader polls the proxies for the
 * request and error counts of both versions. The rollout planner uses them to promote or fail the canary.
 */
export class CanaryWatch {
  readonly loop: ControllerLoop
  readonly #deps: CanaryWatchDeps
  /** By service id. */
  #counted = new Map<string, Counted>()

  constructor(deps: CanaryWatchDeps) {
    this.#deps = deps
    this.loop = controllerLoop(deps, {
      name: 'canaries',
      wakeOn: (change) => change.kind === 'service' && change.type === 'set' && isCounted(change.object),
      round: (round) => this.#round(round),
    })
  }

  trafficOf(service: string): CanaryTraffic | undefined {
    return this.#counted.get(service)?.traffic
  }

  async #round({ view, signal }: ControllerRound): Promise<NextRound> {
    const services = [...view.services()].filter(isCounted)
    this.#counted = services.length === 0 ? new Map() : await abortable(this.#count(services), signal, 'canaries')
    if (services.some((service) => isDecisive(service, this.trafficOf(service.id)))) this.#deps.replan()
    return services.length === 0 ? undefined : { restMs: roundMs }
  }

  /** A node that does not respond keeps its last counts. */
  async #count(services: readonly Service[]): Promise<Map<string, Counted>> {
    const { store, proxies } = this.#deps
    const requestedAtMs = store.time.now()
    const responses = (await proxies.callAll({ type: 'canaries' })).map(({ node, canaries = [] }) => ({
      node,
      byService: new Map(canaries.map((report) => [report.service, report])),
    }))
    const counted = services.map((service): [string, Counted] => {
      // A period names the span over which requests are counted. A further deploy, a resume or an outage begins a new one, and
      // earlier counts are discarded.
      const [period, last] = [periodOf(service), this.#counted.get(service.id)]
      const reports = new Map(last?.traffic.period === period ? last.reports : [])
      for (const { node, byService } of responses) {
        const report = byService.get(service.id)
        // `counter` tells a node's successive proxy processes apart, so that a restart loses no counts.
        if (report?.period === period) reports.set(`${node.id} ${report.counter}`, report)
      }
      const [canary, old] = [sumOf(reports.values(), 'canary'), sumOf(reports.values(), 'old')]
      const earlierMs = last?.traffic.period === period ? last.traffic.faultAtMs : undefined
      const fault = hasFault(service, { canary, old }) && { faultAtMs: earlierMs ?? store.time.now() }
      return [service.id, { reports, traffic: { period, requestedAtMs, canary, old, ...fault } }]
    })
    return new Map(counted)
  }
}

/** True during a rollout with an undecided canary, if the service has HTTP routes. */
function isCounted(service: Service): boolean {
  return openCanaryOf(service) !== undefined && isUnderWay(service.rollout) && Boolean(service.spec.routes?.length)
}

/**
 * True if the canary is due for promotion or has too many errors. Only then is the planner woken, because a manual canary may
 * wait for weeks.
 */
function isDecisive(service: Service, traffic: CanaryTraffic | undefined): boolean {
  const canary = openCanaryOf(service)
  if (canary === undefined || traffic === undefined) return false
  const atMs = promotionAtMs(service, canary) ?? Number.POSITIVE_INFINITY
  return traffic.requestedAtMs >= atMs || traffic.faultAtMs !== undefined
}

function hasFault(service: Service, counts: VersionCounts): boolean {
  const canary = openCanaryOf(service)
  return canary !== undefined && trafficFault(counts, canary.maxErrorRate) !== undefined
}

function sumOf(reports: Iterable<CanaryReport>, version: 'canary' | 'old'): RequestCount {
  const sum = { requests: 0, errors: 0 }
  let unanswered = 0
  for (const report of reports) {
    sum.requests += report[version].requests
    sum.errors += report[version].errors
    unanswered += report[version].unanswered ?? 0
  }
  return { ...sum, ...(unanswered > 0 && { unanswered }) }
}
