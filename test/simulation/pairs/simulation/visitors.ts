/**
 * Generates the HTTP load of the pairwise tests. Each visitor is one simulated request to the service's route. Visitors go to the
 * hosts' proxies in turn, and may wait there for a task, but never retry a failed request.
 */
import { proxyAt, type Request, type SimulatedProxy } from './proxy.js'
import { replicasMax, requestsPerReplica, visitorWaitMs } from './shapes.js'
import type { PairSimulation } from './simulation.js'

const tickMs = 250
/** The number of requests per tick. If overlapping operations ask for different loads, the first in this list wins. */
const loads = { many: (replicasMax * requestsPerReplica * tickMs) / 1_000, few: 1, none: 0 }
type Load = keyof typeof loads
/** Enough requests to measure a canary's share, but too few to trigger a scale-up. */
const groupSize = 18
/** The real proxies report their rates over two seconds too. */
const windowMs = 2_000

export interface Visitor extends Request {
  readonly proxy: SimulatedProxy
  readonly host: string
  readonly sinceMs: number
}

export class Visitors {
  readonly #sim: PairSimulation
  readonly #requestedLoads: Load[] = []
  readonly #waiting = new Set<Visitor>()
  #arrivalsMs: number[] = []
  #cursor = 0

  constructor(sim: PairSimulation) {
    this.#sim = sim
  }

  get perSecond(): number {
    this.#arrivalsMs = this.#arrivalsMs.filter((atMs) => atMs > this.#sim.time.nowMs - windowMs)
    return (this.#arrivalsMs.length * 1_000) / windowMs
  }

  start(): void {
    const { time, usageSources, checker } = this.#sim
    let ticks = 0
    time.clock.every(tickMs, () => {
      // Sample the outages and the leader's state, which decide whether a failed request is tolerated.
      checker.record()
      if ((ticks++ * tickMs) % 1_000 === 0) usageSources.report(time.nowMs)
      for (const visitor of this.#waiting) this.#attempt(visitor)
      this.#arrive(loads[this.#load()])
    })
  }

  /**
   * The current load. It is never `none` while a faulty version runs: that version may start after its deploy has returned, and
   * only requests reveal its errors.
   */
  #load(): Load {
    const load = (Object.keys(loads) as Load[]).find((each) => this.#requestedLoads.includes(each)) ?? 'few'
    return load === 'none' && this.#sim.running().some(({ program }) => program.version.endsWith('faulty')) ? 'few' : load
  }

  async during(load: Load, work: () => Promise<void>): Promise<void> {
    this.#sim.record(`visitors: ${load}`)
    this.#requestedLoads.push(load)
    await work()
    this.#requestedLoads.splice(this.#requestedLoads.indexOf(load), 1)
  }

  /** Sends a burst of requests, and resolves once these and all earlier requests have a response. */
  async sendGroup(): Promise<void> {
    this.#sim.record('a group of visitors arrives')
    this.#arrive(groupSize)
    const waiting = [...this.#waiting]
    await this.#sim.within(2 * visitorWaitMs, () => !waiting.some((visitor) => this.#waiting.has(visitor)))
  }

  #arrive(count: number): void {
    const { hosts, time, checker } = this.#sim
    for (let left = count; left > 0; left--) {
      const host = hosts[this.#cursor++ % hosts.length]
      const proxy = proxyAt(host)
      // A proxy accepts no connections until it has received its routes.
      if (host === undefined || !proxy?.hasCatalog) continue
      this.#arrivalsMs.push(time.nowMs)
      const visitor = { proxy, host: host.name, sinceMs: time.nowMs, hasFailed: false }
      // Check that this proxy has the access rules that the operator has set.
      checker.settings.met(visitor)
      this.#attempt(visitor)
    }
  }

  #attempt(visitor: Visitor): void {
    const { time, checker, usageSources, ledger } = this.#sim
    // Undefined means that no task can take the request yet.
    const passed = visitor.proxy.pass(visitor)
    const response = ledger.isAppFailing && passed?.status === 200 ? ({ ...passed, status: 500 } as const) : passed
    if (response === undefined && time.nowMs < visitor.sinceMs + visitorWaitMs) this.#waiting.add(visitor)
    else {
      this.#waiting.delete(visitor)
      usageSources.count(visitor.proxy.service?.id ?? '', response?.status ?? 503)
      checker.onResponse(response ?? { status: 503 }, visitor)
    }
  }
}
