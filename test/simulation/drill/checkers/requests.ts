/**
 * Checks the availability guarantee of the drill (the fault-injection test): a failed request fails the run, unless an exception
 * (a rule for tolerated failures) covers it. An errand is a client's kind of request, and a gap is a time in which its requests
 * fail.
 */
import { failover } from '../exceptions.js'
import type { HostName } from '../steps.js'
import { BrokenPromise, secondsOf, timeOf } from '../transcript.js'
import { type Errand, storeOf } from './anomalies.js'
import type { Journal } from './journal.js'

export interface Failure {
  /** The host whose port 80 the client uses. */
  readonly door: HostName
  readonly errand: Errand | 'kiosk'
  readonly startMs: number
  readonly endMs: number
  /** The start of the client's first failed request since its last success. */
  readonly gapStartMs: number
  readonly text: string
}

/**
 * The services that must work for this kind of request: nginx (`web`), the app and, for an order or a cart, the database or the
 * cache. `kiosk` is a separate service that the autoscaling step uses.
 */
export function needsOf(errand: Failure['errand']): readonly string[] {
  return errand === 'kiosk' ? [errand] : ['web', 'app'].concat(storeOf[errand] ?? [])
}

export class RequestChecker {
  /** The number of failed requests, by the name of their exception. */
  readonly failures = new Map<string, number>()
  readonly #journal: Journal
  /** The requests and the time that each client has lost to failovers. */
  readonly #spent = new Map<string, { readonly requests: number; readonly ms: number }>()

  constructor(journal: Journal) {
    this.#journal = journal
  }

  /**
   * Counts a failed request under the exception that covers it. The journal knows the faults and operations ("disturbances")
   * since the shop last recovered, and `excuse` finds that exception.
   * @throws BrokenPromise if there is none
   */
  failed({ door, errand, startMs, endMs, gapStartMs, text }: Failure): void {
    const [first, second] = this.#journal.disturbances
    // An update of the database may cause only one gap, however long its command waits.
    if (first?.kind === 'db' && second === undefined) first.repairedMs = Math.min(first.repairedMs, gapStartMs)
    // A client's failover budget resets once the shop has recovered.
    const budget = `${errand} ${door} ${first?.startMs}`
    const spent = this.#spent.get(budget) ?? { requests: 0, ms: 0 }
    const exception = this.#journal.excuse('outage', { needs: needsOf(errand), door, startMs, gapStartMs, spent })
    const name = exception?.name ?? 'no exception'
    this.failures.set(name, (this.failures.get(name) ?? 0) + 1)
    if (exception === failover) this.#spent.set(budget, { requests: spent.requests + 1, ms: spent.ms + endMs - startMs })
    if (exception !== undefined) return
    const what = `${errand} through ${door} failed at ${timeOf(startMs)} (${text}), ${secondsOf(startMs - gapStartMs)} into its gap`
    throw new BrokenPromise(
      'service',
      `${what} and after ${spent.requests} requests lost to a failover; no exception covers that`,
    )
  }
}
