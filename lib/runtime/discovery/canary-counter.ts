import type { CanaryReport, RequestCount } from '../../model/tasks/canary.js'
import type { Catalog } from './catalog.js'
import { classifyOutcome, type RequestOutcome } from './request-outcome.js'

type Count = { -readonly [Key in keyof RequestCount]: RequestCount[Key] }
type Counts = Pick<CanaryReport, 'period'> & Record<'canary' | 'old', Count>

/** Just below the shortest timeout that clients commonly use. */
const shortTimeoutMs = 900

/**
 * Counts one proxy's requests and errors separately for the canary (the tasks of a new version on trial) and the old version of a
 * service, so that the leader can evaluate the canary. The catalog is this node's copy of the leader's list of services and
 * tasks. Its `period` identifies one evaluation, and changes for example with a new deploy. The totals are cumulative within a
 * period, so a new leader can read them too.
 */
export class CanaryCounter {
  readonly #catalog: Catalog
  readonly #id: string
  /** By service id. */
  readonly #counts = new Map<string, Counts>()

  /** @param id Differs from that of every other proxy on this node. */
  constructor(catalog: Catalog, id: string) {
    this.#catalog = catalog
    this.#id = id
    catalog.observe(() => {
      for (const [service, { period }] of this.#counts)
        if (catalog.service(service)?.canary?.period !== period) this.#counts.delete(service)
    })
  }

  /** Counts a request to a canary as unanswered, until the returned function is called once. */
  sent(task: string): (() => void) | undefined {
    const count = this.#catalog.task(task)?.canary === 'current' ? this.#countOf(task) : undefined
    if (count === undefined) return undefined
    const change = (by: 1 | -1): void => {
      count.unanswered = (count.unanswered ?? 0) + by
    }
    change(1)
    return () => change(-1)
  }

  /** Counts a request that has ended. @param task The task that was chosen for it. */
  countResponse(task: string, outcome: RequestOutcome): void {
    const result = classifyOutcome(outcome)
    // A request whose client gave up is not an error, but stays counted as unanswered. Otherwise a hung canary with impatient
    // clients would be promoted.
    if (result === 'abandoned' && (outcome.durationMs ?? 0) >= shortTimeoutMs) this.sent(task)
    const count = result === 'abandoned' ? undefined : this.#countOf(task)
    if (count === undefined) return
    count.requests++
    if (result === 'failed') count.errors++
  }

  /**
   * Counts a refused connection as an error, once the canaries have had time to start (`isWatched`). A retry on another task
   * hides it from the client, so a version that does not listen would otherwise be promoted without a single error.
   */
  refused(task: string): void {
    if (this.#catalog.service(this.#catalog.task(task)?.service ?? '')?.canary?.isWatched)
      this.countResponse(task, { status: 502 })
  }

  reports(): readonly CanaryReport[] {
    return [...this.#counts].map(([service, counts]) => ({ service, counter: this.#id, ...structuredClone(counts) }))
  }

  #countOf(task: string): Count | undefined {
    const entry = this.#catalog.task(task)
    const period = entry && this.#catalog.service(entry.service)?.canary?.period
    // A task of a canary that has failed or been superseded (`abandoned`) counts for neither version.
    if (entry === undefined || period === undefined || entry.canary === 'abandoned') return undefined
    const counts = this.#counts.get(entry.service) ?? {
      period,
      canary: { requests: 0, errors: 0 },
      old: { requests: 0, errors: 0 },
    }
    this.#counts.set(entry.service, counts)
    return counts[entry.canary === undefined ? 'old' : 'canary']
  }
}
