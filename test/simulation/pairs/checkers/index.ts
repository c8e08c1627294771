/**
 * Passes the events of a pairwise test's simulated cluster to the checkers, each of which verifies one invariant (a promise). A
 * violation (an anomaly) fails the case unless an exception covers it: a rule that tolerates it in limited circumstances, such as
 * during a host's outage.
 */
import type { Container, Data, Engine } from '../../drill/simulated/engine.js'
import type { SiteObserver } from '../../drill/simulated/site.js'
import { exceptions, type Rule } from '../exceptions.js'
import type { VisitResponse } from '../simulation/proxy.js'
import { names } from '../simulation/shapes.js'
import type { PairSimulation } from '../simulation/simulation.js'
import { followStalls } from '../simulation/stalls.js'
import type { Visitor } from '../simulation/visitors.js'
import type { Anomaly } from './anomaly.js'
import { AlertingChecker } from './candour.js'
import { DataChecker } from './data.js'
import { DueChecker } from './due.js'
import { EvidenceChecker } from './evidence.js'
import { ObservedChecker } from './observed.js'
import { ProgressChecker } from './progress.js'
import { RoutesChecker } from './routes.js'
import { ServingChecker } from './serving.js'
import { SettingsChecker } from './settings.js'
import { ShareChecker } from './share.js'

const readEveryMs = 1_500

export class Checkers implements SiteObserver {
  readonly data: DataChecker
  readonly serving: ServingChecker
  readonly settings: SettingsChecker
  readonly routes: RoutesChecker
  readonly evidence: EvidenceChecker
  readonly observed: ObservedChecker
  readonly share: ShareChecker
  readonly due: DueChecker
  readonly progress: ProgressChecker
  readonly candour: AlertingChecker
  /** Resolves with the first anomaly that no exception covers. */
  readonly broken = Promise.withResolvers<Anomaly>()
  /** The exceptions that have applied in this case. */
  readonly met = new Set<Rule>()
  readonly #sim: PairSimulation
  #isBroken = false

  constructor(sim: PairSimulation) {
    this.#sim = sim
    this.data = new DataChecker(sim)
    this.serving = new ServingChecker(sim)
    this.settings = new SettingsChecker(sim)
    this.routes = new RoutesChecker(sim)
    this.evidence = new EvidenceChecker(sim)
    this.observed = new ObservedChecker(sim)
    this.share = new ShareChecker(sim)
    this.due = new DueChecker(sim)
    this.progress = new ProgressChecker(sim)
    this.candour = new AlertingChecker(sim)
  }

  /** Reports an anomaly, and fails the case unless an exception covers it. */
  finds(anomaly: Anomaly): void {
    if (this.#isBroken) return
    this.record()
    const located = { sinceMs: this.#sim.time.nowMs, hosts: [], ...anomaly }
    const rule = exceptions.find((each) => each.kinds.includes(anomaly.kind) && each.covers(located, this.#sim))
    if (rule !== undefined && this.met.has(rule)) return
    this.#sim.record(`${rule === undefined ? 'BROKEN' : `(${rule.name})`} ${anomaly.promise}: ${anomaly.text}`)
    this.#isBroken = rule === undefined
    if (rule === undefined) this.broken.resolve(anomaly)
    else this.met.add(rule)
  }

  /**
   * Waits for a condition, and reports the anomaly each time `ms` passes without it. An exception therefore extends the wait, but
   * never ends it.
   */
  async expectWithin(ms: number, holds: () => boolean | Promise<boolean>, anomaly: Anomaly): Promise<void> {
    const sim = this.#sim
    for (let sinceMs = sim.time.nowMs; !(await sim.within(ms, holds)); sinceMs = sim.time.nowMs)
      this.finds({ kind: 'late', sinceMs, hosts: sim.hostsOf(anomaly.about, sinceMs), ...anomaly })
  }

  escaped(error: unknown): void {
    this.finds({ promise: 'settling', text: `an error escaped: ${error instanceof Error ? error.stack : String(error)}` })
  }

  mounted(engine: Engine, container: Container, data: Data): void {
    if (container.program.name === names.service) this.data.mounted(engine, container, data)
  }

  /** Samples the outages and the leader's state, from which exceptions decide whether they apply. */
  record(): void {
    this.#sim.outages.check()
    this.#sim.records.check()
  }

  check(): void {
    this.record()
    this.observed.check()
    this.#sim.workers.follow()
    followStalls(this.#sim)
  }

  onResponse(response: VisitResponse, visitor: Visitor): void {
    this.serving.onResponse(response, visitor)
    this.share.onResponse(response, visitor)
    this.candour.onResponse(response)
  }

  /** Runs the periodic checks. Never resolves. */
  async watch(): Promise<never> {
    for (; ; await this.#sim.sleep(readEveryMs)) await this.read()
  }

  async read(): Promise<void> {
    const { ledger, operator } = this.#sim
    // The ledger records what the simulated operator has requested. If its settings change during the read below, the two cannot
    // be compared.
    const { settings } = ledger
    const service = await operator.read()
    this.data.check()
    this.routes.check()
    this.observed.check()
    if (service.stale) return
    if (settings === ledger.settings) this.settings.read(service)
    // A request that was waiting at a host when it shut down cannot reach the new tasks.
    const hasSeveral = service.desired > 1 && this.#sim.serving().length > 1 && ledger.rebooting === undefined
    // With several tasks serving, the replacement of a single task no longer excuses failed requests.
    if (settings === ledger.settings && hasSeveral) ledger.replacesLoneTask = false
    this.evidence.read(service)
    await this.due.read(service)
    await this.candour.read(service)
  }
}
