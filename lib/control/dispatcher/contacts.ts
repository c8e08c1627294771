/**
 * Tracks when this leader last replied to each node. A node that loses contact stops its self-fencing tasks after a timeout, and
 * that timeout starts no later than the last reply.
 */
import type { Clock } from '../../base/clock.js'

/** Lives for one term. Entries of removed nodes are kept, because such a node may still be running its tasks. */
export class NodeContacts {
  readonly #clock: Pick<Clock, 'now'>
  /** The start of the term. Replies from earlier leaders are unknown, but count from before this time. */
  readonly #sinceMs: number
  readonly #respondedMs = new Map<string, number>()

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock
    this.#sinceMs = clock.now()
  }

  /** Call this just before replying to the node. */
  recordResponse(node: string): void {
    this.#respondedMs.set(node, this.#clock.now())
  }

  /** Milliseconds since the last reply that could have reset the node's self-fencing timer. */
  silentMs(node: string): number {
    return this.#clock.now() - (this.#respondedMs.get(node) ?? this.#sinceMs)
  }
}
