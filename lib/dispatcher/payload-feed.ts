import type { AssignedPayload } from '../api/session.js'

const whole = Number.POSITIVE_INFINITY

/** Tracks which secrets or configs have been sent to one worker, and picks the next pieces. Pure. */
export class PayloadFeed {
  /** Bytes sent per payload id, or `whole` once the last piece has been sent. */
  readonly #toldBytes = new Map<string, number>()

  /** Starts again from a worker that holds no payloads. */
  beginAnew(): void {
    this.#toldBytes.clear()
  }

  /** Forgets and returns the ids that were sent but are no longer needed. */
  dropped(needed: ReadonlySet<string>): readonly string[] {
    const ids = [...this.#toldBytes.keys()].filter((id) => !needed.has(id))
    for (const id of ids) this.#toldBytes.delete(id)
    return ids
  }

  /** Returns the next pieces, at most `roomBytes` in total. Call again until the result is empty. */
  next(needed: ReadonlySet<string>, roomBytes: number, find: (id: string) => Uint8Array | undefined): readonly AssignedPayload[] {
    const pieces: AssignedPayload[] = []
    let leftBytes = roomBytes
    for (const id of needed) {
      if (leftBytes <= 0) break
      const toldBytes = this.#toldBytes.get(id) ?? 0
      if (toldBytes === whole) continue
      const data = find(id)
      const piece = data?.subarray(toldBytes, toldBytes + leftBytes)
      const hasMore = data !== undefined && toldBytes + leftBytes < data.length
      this.#toldBytes.set(id, hasMore ? toldBytes + leftBytes : whole)
      leftBytes -= piece?.length ?? 0
      pieces.push({ id, ...(piece && { data: piece }), ...(hasMore && { hasMore }) })
    }
    return pieces
  }
}
