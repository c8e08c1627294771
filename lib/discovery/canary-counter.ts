import type { CanaryReport } from '../model/canary.js'
import type { Catalog } from './catalog.js'

type Counts = Pick<CanaryReport, 'period'> & Record<'canary' | 'old', { requests: number; errors: number }>

/** How a request has ended. */
interface Outcome {
  /** 499 if the client left before the response began. */
  readonly status: number
  /** The task has failed after the head of its response. */
  readonly isBrokenOff?: boolean
  readonly grpcStatus?: number | undefined
  readonly durationMs?: number
}

/** The statuses of gRPC that stand for a 5xx answer: unknown, deadline exceeded, unimplemented, internal, unavailable, data loss. */
const grpcErrors: ReadonlySet<number | undefined> = new Set([2, 4, 12, 13, 14, 15])

/**
 * A client that leaves sooner has changed its mind. One that waited this long has given up on the task. Without this rule, a version
 * that hangs would be promoted, because clients give up long before the proxy answers 504.
 */
const patienceMs = 5_000

/** Counts one proxy's requests by version, for the services that have a canary. The counts only grow, so any leader can ask for them. */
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

  /** Counts a request that has ended. @param task The task that was chosen for it. */
  answered(task: string, { status, isBrokenOff, grpcStatus, durationMs = 0 }: Outcome): void {
    if (status === 499 && durationMs < patienceMs) return
    const entry = this.#catalog.task(task)
    const period = entry && this.#catalog.service(entry.service)?.canary?.period
    if (entry === undefined || period === undefined || entry.canary === 'abandoned') return
    const counts = this.#counts.get(entry.service) ?? {
      period,
      canary: { requests: 0, errors: 0 },
      old: { requests: 0, errors: 0 },
    }
    this.#counts.set(entry.service, counts)
    const count = counts[entry.canary === undefined ? 'old' : 'canary']
    count.requests++
    if (status >= 499 || isBrokenOff || grpcErrors.has(grpcStatus)) count.errors++
  }

  /**
   * Counts a request for which the task refused the connection. Another task hides that from the client, but a version that
   * does not listen would otherwise be promoted without a single error.
   */
  refused(task: string): void {
    if (this.#catalog.service(this.#catalog.task(task)?.service ?? '')?.canary?.isWatched) this.answered(task, { status: 502 })
  }

  reports(): readonly CanaryReport[] {
    return [...this.#counts].map(([service, counts]) => ({ service, counter: this.#id, ...structuredClone(counts) }))
  }
}
