/**
 * The order that a history's times impose on its calls. A precedes B if A returned before B began. If A returned at the very time
 * at which B began, as on a virtual clock, A precedes B only if one client made both.
 */

/** What the checker needs to know of any call. */
export interface TimedCall {
  /** Empty if the caller is unknown. */
  readonly client: string | number
  readonly key: string
  readonly ok: boolean | null
  readonly invokeUs: number
  readonly returnUs: number | null
}

/** A set of calls with a known outcome. It has all calls before `low`, and bit i of `window` stands for call low + i. */
export interface Placed {
  readonly low: number
  readonly window: bigint
}

export const nonePlaced: Placed = { low: 0, window: 0n }

/** The calls of known outcome that may come next, and the time by which a call of unknown outcome must have begun. */
export interface Frontier {
  readonly next: readonly number[]
  readonly untilUs: number
}

/** Calls are named by their index in `known` or `unknown`. */
export class Timeline<Call extends TimedCall> {
  /** The calls that returned, in the order in which they began. */
  readonly known: readonly Call[]
  /** The calls that may take effect at any time after they began, or never. */
  readonly unknown: readonly Call[]
  /** For a call, the known calls of its client that precede it although their times touch. */
  readonly #after = new Map<Call, readonly number[]>()

  /** @param history Calls of one client that begin and end at one time keep their order in this list. */
  constructor(history: readonly Call[]) {
    this.known = history.filter(({ returnUs }) => returnUs !== null).sort((a, b) => a.invokeUs - b.invokeUs)
    this.unknown = history.filter(({ returnUs }) => returnUs === null)
    const endings = new Map<TimedCall['client'], Map<number | null, readonly number[]>>()
    const endingsOf = ({ client }: Call) => endings.getOrInsertComputed(client, () => new Map())
    const follow = (call: Call): void => {
      const earlier = call.client === '' ? undefined : endingsOf(call).get(call.invokeUs)
      if (earlier !== undefined) this.#after.set(call, earlier)
    }
    const isInstant = ({ invokeUs, returnUs }: Call): boolean => invokeUs === returnUs
    for (const [at, call] of this.known.entries())
      if (!isInstant(call)) endingsOf(call).set(call.returnUs, [...(endingsOf(call).get(call.returnUs) ?? []), at])
    // The calls without a duration form a chain between those that end at their time and those that begin at it.
    for (const [at, call] of this.known.entries()) {
      if (!isInstant(call)) continue
      follow(call)
      endingsOf(call).set(call.returnUs, [at])
    }
    for (const call of history) if (!isInstant(call)) follow(call)
  }

  frontier(placed: Placed): Frontier {
    const next: number[] = []
    const bits = placed.window.toString(2)
    const has = (at: number): boolean => at < placed.low || bits[bits.length - 1 - (at - placed.low)] === '1'
    let untilUs = Number.POSITIVE_INFINITY
    for (let at = placed.low; at < this.known.length; at++) {
      if (has(at)) continue
      const call = this.known[at] as Call
      if (call.invokeUs > untilUs) break // an unplaced call returned before this one began
      if (this.#after.get(call)?.every(has) ?? true) next.push(at)
      untilUs = Math.min(untilUs, call.returnUs as number)
    }
    return { next, untilUs }
  }

  /** True if a call of unknown outcome may take effect next. */
  hasBegun(call: Call, { low, window }: Placed, untilUs: number): boolean {
    const has = (at: number): boolean => at < low || ((window >> BigInt(at - low)) & 1n) === 1n
    return call.invokeUs <= untilUs && (this.#after.get(call)?.every(has) ?? true)
  }

  /** True if these orders, one for each key, fit into one order of all calls. */
  canInterleave(orders: readonly (readonly Call[])[]): boolean {
    // Without calls whose times touch, they always do (Herlihy, Wing 1990, theorem 1).
    if (this.#after.size === 0) return true
    const queues = new Map(orders.map((order) => [order[0]?.key, order.toReversed()]))
    for (let placed = nonePlaced; placed.low < this.known.length;) {
      const { next, untilUs } = this.frontier(placed)
      const fitting = next.filter((at) => {
        const call = this.known[at] as Call
        const queue = queues.get(call.key) ?? []
        while (queue.at(-1)?.returnUs === null && this.hasBegun(queue.at(-1) as Call, placed, untilUs)) queue.pop()
        return queue.at(-1) === call && queue.pop() !== undefined
      })
      if (fitting.length === 0) return false
      placed = withPlaced(placed, fitting)
    }
    return true
  }

  /** The keys that a client leaves or turns to between two calls whose times touch. */
  linkedKeys(): ReadonlySet<string> {
    const pairs = [...this.#after].flatMap(([{ key }, earlier]) => earlier.map((at) => [key, (this.known[at] as Call).key]))
    return new Set(pairs.filter(([one, other]) => one !== other).flat())
  }
}

export function withPlaced({ low, window }: Placed, calls: readonly number[]): Placed {
  for (const at of calls) window |= 1n << BigInt(at - low)
  for (; (window & 1n) === 1n; window >>= 1n) low++
  return { low, window }
}
