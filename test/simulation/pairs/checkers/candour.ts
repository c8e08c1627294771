/**
 * Checks alerting in the pairwise tests, which run on a simulated cluster. If the requests of visitors (simulated HTTP clients)
 * keep failing, `cluster.problems()` must report it, and every alert must clear once its cause is gone. Injected faults excuse
 * neither.
 */
import type { Problem } from '../../../../lib/protocol/contract/insight/problems.js'
import type { Service } from '../../../../lib/protocol/contract/service-state.js'
import type { VisitResponse } from '../simulation/proxy.js'
import type { PairSimulation } from '../simulation/simulation.js'

const lastingMs = 10_000
/** A gap between two failures adds at most this much to an outage, because there may have been no requests. */
const failureGapMsMax = 1_000
/** This many successful responses in a row end an outage, so that failures on one of the three hosts count as an outage too. */
const servedMin = 3
/**
 * The time that an alert gets to clear. Errors leave their window after 20 s, and a task that has crashed twice is watched for a
 * minute.
 */
const clearsMs = 75_000
/** A failed move or restore is listed for ten minutes. */
const failedTransferMs = 600_000

export class AlertingChecker {
  readonly #sim: PairSimulation
  #outage: { readonly failingMs: number; readonly lastMs: number } | undefined
  #served = 0

  constructor(sim: PairSimulation) {
    this.#sim = sim
  }

  onResponse({ status }: VisitResponse): void {
    const { nowMs } = this.#sim.time
    this.#served = status === 200 ? this.#served + 1 : 0
    const { failingMs, lastMs } = this.#outage ?? { failingMs: 0, lastMs: nowMs }
    if (this.#sim.records.service()?.stopped) this.#outage = undefined
    else if (status !== 200) this.#outage = { failingMs: failingMs + Math.min(nowMs - lastMs, failureGapMsMax), lastMs: nowMs }
    else if (this.#served >= servedMin) this.#outage = undefined
  }

  /** Reports a violation if a lasting outage has no problem that names the service. */
  async read(service: Service): Promise<void> {
    const { id } = service
    if (!this.#isLasting()) return
    const { items, stale } = await this.#sim.cluster.problems()
    const namesIt = (problem: Problem): boolean =>
      (problem.service === id || problem.affects?.includes(id) === true) &&
      !isAboutRollback(problem, service) &&
      problem.id !== `crashes/${id}`
    if (stale || items.some(namesIt) || !this.#isLasting()) return
    const text = `visitors have failed for ${lastingMs / 1_000} s, and the list has only [${items.map(({ title }) => title)}]`
    this.#sim.checker.finds({ promise: 'candour', text })
  }

  /**
   * Waits for all alerts to clear. Call it once the service has settled. Two may remain: an automatic rollback, until the next
   * deploy, and data that a failover left behind.
   */
  async expectCleared(service: Service): Promise<void> {
    const sim = this.#sim
    for (const sinceMs = sim.time.nowMs; ; await sim.sleep(2_000)) {
      const { items } = await sim.cluster.problems()
      const alerts = items.filter((problem) => !isAboutRollback(problem, service) && !this.#isAboutDataLeftBehind(problem))
      if (alerts.length === 0) return
      const overdue = alerts.find(
        ({ id }) => sim.time.nowMs - sinceMs >= clearsMs + (/^volume\/.*\/(move|restore|copy)$/.test(id) ? failedTransferMs : 0),
      )
      if (overdue !== undefined)
        return sim.checker.finds({
          promise: 'candour',
          text: `all is well, but an alert stays: ${overdue.title}: ${overdue.detail}`,
        })
    }
  }

  /** This alert is correct until an operator chooses which data to keep. */
  #isAboutDataLeftBehind({ id }: Problem): boolean {
    // `checker.met` holds the rules that have tolerated a violation in this case, here a replica that started without its data.
    return id.startsWith('missedData/') && [...this.#sim.checker.met].some(({ kinds }) => kinds.includes('left-behind'))
  }

  #isLasting(): boolean {
    return (this.#outage?.failingMs ?? 0) >= lastingMs
  }
}

function isAboutRollback(problem: Problem, { id, rollout }: Service): boolean {
  return problem.id === `rollout/${id}` && rollout?.phase === 'rolled-back' && rollout.rollback?.isAutomatic === true
}
