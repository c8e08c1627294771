import type { AssignedPayload } from '../../protocol/contract/peers/session.js'

const fullySent = Number.POSITIVE_INFINITY

/** Tracks which secrets or configs have been sent to one worker, and picks the next pieces. Pure. */
export class PayloadFeed {
  /** Bytes sent per payload id, or `fullySent` once the last piece has been sent. */
  readonly #sentBytes = new Map<string, number>()

  /** Starts again from a worker that holds no payloads. */
  beginAnew(): void {
    this.#sentBytes.clear()
  }

  /** Forgets and returns the ids that were sent but are no longer needed. */
  dropped(needed: ReadonlySet<string>): readonly string[] {
    const ids = [...this.#sentBytes.keys()].filter((id) => !needed.has(id))
    for (const id of ids) this.#sentBytes.delete(id)
    return ids
  }

  /** Returns the next pieces, at most `availableBytes` in total. Call again until the result is empty. */
  next(
    needed: ReadonlySet<string>,
    availableBytes: number,
    find: (id: string) => Uint8Array | undefined,
  ): readonly AssignedPayload[] {
    const pieces: AssignedPayload[] = []
    let leftBytes = availableBytes
    for (const id of needed) {
      if (leftBytes <= 0) break
      const sentBytes = this.#sentBytes.get(id) ?? 0
      if (sentBytes === fullySent) continue
      const data = find(id)
      const piece = data?.subarray(sentBytes, sentBytes + leftBytes)
      const hasMore = data !== undefined && sentBytes + leftBytes < data.length
      this.#sentBytes.set(id, hasMore ? sentBytes + leftBytes : fullySent)
      leftBytes -= piece?.length ?? 0
      pieces.push({ id, ...(piece && { data: piece }), ...(hasMore && { hasMore }) })
    }
    return pieces
  }
}
