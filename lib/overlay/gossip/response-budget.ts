/** Rate limit for gossip requests. A request of a few bytes can cause a large reply and a scan of all owners. Pure. */

/** Reply bytes per node and second. This is more than a link carries, even for the largest tables. */
export const responsesMaxBytes = 16 * 1024 * 1024
/** Fixed charge per request, which limits a node to a few hundred requests a second. */
const requestCostBytes = 64 * 1024
const periodMs = 1_000

export class ResponseBudget {
  /** Bytes charged to each node in the current period. */
  readonly #spentBytes = new Map<string, number>()
  #periodEndsMs = Number.NEGATIVE_INFINITY

  /** Whether the node has used up its budget for the current period. */
  isSpent(node: string, nowMs: number): boolean {
    if (nowMs >= this.#periodEndsMs) {
      this.#spentBytes.clear()
      this.#periodEndsMs = nowMs + periodMs
    }
    return (this.#spentBytes.get(node) ?? 0) >= responsesMaxBytes
  }

  /** Charges the node for one request and a reply of `bytes`. */
  spend(node: string, bytes: number): void {
    this.#spentBytes.set(node, (this.#spentBytes.get(node) ?? 0) + requestCostBytes + bytes)
  }
}
