/** Resumes followed logs after a leader change. The new request overlaps the old, and duplicate lines are dropped. Pure. */

/** A resumed request starts this long before the newest line, because node clocks differ and lines arrive with delays. */
const overlapMs = 30_000

/** How far one stream of one task was read. */
interface StreamPosition {
  atMs: number
  /** The number of lines read with the timestamp `atMs`. */
  count: number
  /** After resuming, the number of duplicates still expected at `atMs`. Undefined once a new line has arrived. */
  repeats: number | undefined
}

interface LineOrigin {
  readonly task: string
  /** In an access log, several nodes have lines about one task. */
  readonly node?: string
  readonly stream: string
  readonly at: Date
}

/** A reader's position in followed logs. */
export class LogPosition<Request extends { readonly tail?: number; readonly sinceMs?: number }> {
  readonly #request: Request
  readonly #reached = new Map<string, StreamPosition>()
  /** With a `tail`, the time of each task's first line. The oldest entry comes first. */
  readonly #firstMs = new Map<string, number>()
  #newestMs: number | undefined
  #isResumed = false

  constructor(request: Request) {
    this.#request = request
  }

  /** The request that starts or resumes the stream. */
  request(): Request {
    if (this.#newestMs === undefined) return this.#request
    this.#isResumed = true
    for (const each of this.#reached.values()) each.repeats = each.count
    // `tail` applies only to the first request.
    const { tail: _, ...request } = this.#request
    return { ...request, sinceMs: Math.max(request.sinceMs ?? 0, this.#newestMs - overlapMs) } as Request
  }

  /** False for a line that the reader has already received. */
  isNew({ task, node, stream, at }: LineOrigin): boolean {
    const atMs = at.getTime()
    const key = `${task} ${node} ${stream}`
    const reached = this.#reached.get(key)
    if (reached === undefined && this.#isBeforeTail(task, atMs)) return false
    if (reached?.repeats !== undefined) {
      if (atMs < reached.atMs) return false
      if (atMs === reached.atMs && reached.repeats-- > 0) return false
    }
    this.#newestMs = Math.max(this.#newestMs ?? atMs, atMs)
    this.#reached.set(key, { atMs, count: reached?.atMs === atMs ? reached.count + 1 : 1, repeats: undefined })
    return true
  }

  /** A resumed request has no `tail`, so it also brings the older lines of streams and tasks that the tail has left out. */
  #isBeforeTail(task: string, atMs: number): boolean {
    if (this.#request.tail === undefined) return false
    const [firstOfAllMs = 0] = this.#firstMs.values()
    if (this.#isResumed) return atMs <= (this.#firstMs.get(task) ?? firstOfAllMs)
    if (!this.#firstMs.has(task)) this.#firstMs.set(task, atMs)
    return false
  }
}
