import type { Clock } from '../../base/clock.js'
import { isClient } from '../../protocol/security/index.js'
import type { Link } from './link.js'

/** Checks per batch. Each verifies a signature, which blocks heartbeats for half a millisecond. */
const atOnceMax = 16
const pauseMs = 100

/**
 * Closes the connections (links) of clients whose certificates are no longer valid. Works in batches, as a manager may have
 * thousands.
 */
export class ClientVerifier {
  readonly #clock: Clock
  /** A FIFO queue. A link that is queued again keeps its position. */
  readonly #waiting = new Set<Link>()
  #cancel: (() => void) | undefined

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Queues client links for a check. Nodes are skipped: they are checked against their records, and renew over open links. */
  verify(links: Iterable<Link>): void {
    for (const link of links) if (link.isUp && isClient(link.identity)) this.#waiting.add(link)
    if (this.#cancel === undefined) this.#verifyBatch()
  }

  stop(): void {
    this.#cancel?.()
    this.#waiting.clear()
  }

  #verifyBatch(): void {
    this.#cancel = undefined
    for (const link of [...this.#waiting].slice(0, atOnceMax)) {
      this.#waiting.delete(link)
      if (link.isUp && !link.isStillTrusted) link.close('its certificate counts no more')
    }
    if (this.#waiting.size > 0) this.#cancel = this.#clock.after(pauseMs, () => this.#verifyBatch())
  }
}
