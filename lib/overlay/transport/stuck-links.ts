import { raceLasting } from '../../base/async/race-lasting.js'
import type { Clock } from '../../base/clock.js'
import { pause } from '../../base/pause.js'
import type { Link } from './link.js'

export interface StuckLinksDeps {
  readonly clock: Clock
  /** The link to this peer, if it is up. */
  link(node: string): Link | undefined
  /** Dials the peer even if a link exists. The new link replaces the old link. */
  dial(node: string, deadlineMs: number, signal: AbortSignal): Promise<unknown>
}

/** A healthy link answers a probe well within this time. */
const responseTimeoutMs = 500
/** The first dial's timeout, doubled for each retry. TCP resends a lost SYN after one second, then two, then four. */
const dialMs = 1_500
/** The minimum interval between dials. */
const dialIntervalMinMs = 500

/**
 * Replaces connections to peers (links) that are stuck in TCP's exponential backoff. After a four-second outage a link may
 * deliver nothing for four more. When a caller reports no response, a new link is opened and takes over unless the old one
 * responds first.
 */
export class StuckLinks {
  readonly #deps: StuckLinksDeps
  /** The abort controller of each node's replacement dials. */
  readonly #probes = new Map<string, AbortController>()

  constructor(deps: StuckLinksDeps) {
    this.#deps = deps
  }

  /** Probes the node's link and replaces it if no response comes. Idempotent. */
  suspect(node: string): void {
    const link = this.#deps.link(node)
    if (link === undefined || this.#probes.has(node)) return
    const over = new AbortController()
    this.#probes.set(node, over)
    // Wait for the probe's response, not just any traffic. Each direction retransmits separately, and the caller needs ours.
    void raceLasting(link.awaitProbe(), link.ended).then(() => over.abort())
    void this.#replace(node, link, over.signal).finally(() => {
      if (this.#probes.get(node) === over) this.#probes.delete(node)
    })
  }

  isDoubted(node: string): boolean {
    return this.#probes.has(node)
  }

  /** Stops replacing a link that is no longer needed. */
  forget(node: string): void {
    this.#probes.get(node)?.abort()
    this.#probes.delete(node)
  }

  /** Never rejects. */
  async #replace(node: string, link: Link, signal: AbortSignal): Promise<void> {
    const { clock } = this.#deps
    const isStuck = (): boolean => !signal.aborted && this.#deps.link(node) === link
    await pause(clock, responseTimeoutMs, signal)
    for (let deadlineMs = dialMs; isStuck(); deadlineMs *= 2) {
      const atLeast = pause(clock, dialIntervalMinMs, signal)
      try {
        await this.#deps.dial(node, deadlineMs, signal)
        // Both ends may have kept the old link if it is recent: see `LinkPool`.
        if (isStuck()) await pause(clock, deadlineMs, signal)
      } catch {
        // The old link stays in use until a dial succeeds.
      }
      await atLeast
    }
  }
}
