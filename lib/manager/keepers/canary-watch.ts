import type { Clock } from '../../base/clock.js'
import { deferred } from '../../base/deferred.js'
import { pause } from '../../base/pause.js'
import { type CanaryReport, openCanaryOf, periodOf, promotionAtMs, type RequestCount } from '../../model/canary.js'
import { trafficFault } from '../../model/canary-traffic.js'
import { isUnderWay } from '../../model/rollout.js'
import type { Service } from '../../model/service.js'
import type { Traffic } from '../../orchestrator/index.js'
import type { Store } from '../../store/store.js'
import type { Proxies } from '../http/proxies.js'
import type { Keeper } from './leadership.js'

interface CanaryWatchWorld {
  readonly store: Pick<Store, 'view' | 'time' | 'onChange'>
  readonly clock: Clock
  readonly proxies: Pick<Proxies, 'askAll'>
}

interface Counted {
  readonly traffic: Traffic
  /** The last report of each proxy, also of those that have ended since. */
  readonly reports: ReadonlyMap<string, CanaryReport>
}

/** A longer pause lets a bad canary fail more requests. Each round costs a call to every node. */
const roundMs = 1_000

/** Collects the proxies' counts of requests while any service has a canary. The planner judges them. */
export class CanaryWatch implements Keeper {
  readonly name = 'canaries'
  readonly #world: CanaryWatchWorld
  readonly #stopping = new AbortController()
  readonly #listeners = new Set<() => void>()
  /** By service id. */
  #counted = new Map<string, Counted>()
  #woken = deferred()

  constructor(world: CanaryWatchWorld) {
    this.#world = world
  }

  start(): void {
    const unlisten = this.#world.store.onChange((changes) => {
      if (changes.some((change) => change.kind === 'service' && change.type === 'set' && isCounted(change.object)))
        this.#woken.resolve()
    })
    void this.#run().finally(unlisten)
  }

  /** Does not wait for the answers of a round, which writes nothing. */
  async stop(): Promise<void> {
    this.#stopping.abort()
    this.#counted = new Map()
    this.#woken.resolve()
  }

  readonly trafficOf = (service: string): Traffic | undefined => this.#counted.get(service)?.traffic

  /** Calls the listener after each round whose counts may end a canary. Returns a function that unsubscribes. */
  onChange(listener: () => void): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  async #run(): Promise<void> {
    const { store, clock } = this.#world
    const { signal } = this.#stopping
    while (!signal.aborted) {
      this.#woken = deferred()
      const services = [...store.view().services()].filter(isCounted)
      this.#counted = services.length === 0 ? new Map() : await this.#count(services)
      if (services.length === 0) await this.#woken.promise
      else {
        if (services.some((service) => isDecisive(service, this.trafficOf(service.id))))
          for (const listener of this.#listeners) listener()
        await pause(clock, roundMs, signal)
      }
    }
  }

  /** A node that does not answer keeps its last counts. */
  async #count(services: readonly Service[]): Promise<Map<string, Counted>> {
    const { store, proxies } = this.#world
    const askedAtMs = store.time.now()
    const answers = (await proxies.askAll({ type: 'canaries' })).map(({ node, canaries = [] }) => ({
      node,
      byService: new Map(canaries.map((report) => [report.service, report])),
    }))
    const counted = services.map((service): [string, Counted] => {
      const [period, last] = [periodOf(service), this.#counted.get(service.id)]
      const reports = new Map(last?.traffic.period === period ? last.reports : [])
      for (const { node, byService } of answers) {
        const report = byService.get(service.id)
        if (report?.period === period) reports.set(`${node.id} ${report.counter}`, report)
      }
      const [canary, old] = [sumOf(reports.values(), 'canary'), sumOf(reports.values(), 'old')]
      return [service.id, { reports, traffic: { period, askedAtMs, canary, old } }]
    })
    return new Map(counted)
  }
}

function isCounted(service: Service): boolean {
  return openCanaryOf(service) !== undefined && isUnderWay(service.rollout) && Boolean(service.spec.routes?.length)
}

/** A manual canary may wait for weeks, and must not make the leader plan every second. */
function isDecisive(service: Service, traffic: Traffic | undefined): boolean {
  const canary = openCanaryOf(service)
  if (canary === undefined || traffic === undefined) return false
  const atMs = promotionAtMs(service, canary) ?? Number.POSITIVE_INFINITY
  return traffic.askedAtMs >= atMs || trafficFault(traffic, canary.maxErrorRate) !== undefined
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
