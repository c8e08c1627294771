/**
 * Searches for a legal order of calls on any kind of object. To "place" a call is to append it to the candidate order.
 * @see Wing, Gong 1993, "Testing and verifying concurrent objects"; Lowe 2017, "Testing for linearizability"
 */
import { nonePlaced, type Placed, type TimedCall, Timeline, withPlaced } from './timeline.js'

/** The furthest point of a search: a legal order of some calls, and the calls that could come next by their times. */
export interface DeadEnd<Call> {
  readonly order: readonly Call[]
  readonly stuck: readonly Call[]
}

export type SearchResult<Call> =
  | { readonly outcome: 'linearizable'; readonly states: number; readonly order: readonly Call[] }
  | { readonly outcome: 'violated'; readonly states: number; readonly deepest: DeadEnd<Call> }
  /** The bound was reached: neither an order nor its impossibility was found. */
  | { readonly outcome: 'undecided'; readonly states: number }

/** How an object behaves. Its states are texts, so that the search can recognise those that it has seen. */
export interface Behaviour<Call> {
  readonly initial: string
  /** Undefined if the call cannot have had its result in this state. */
  next(state: string, call: Call): string | undefined
}

interface SearchState<Call> extends Placed {
  readonly count: number
  /** Bit i is set if the unknown call i took effect. */
  readonly used: bigint
  readonly state: string
  readonly last: { readonly call: Call; readonly before: SearchState<Call> } | undefined
}

/** @param statesMax The states to visit before giving up as undecided. */
export function search<Call extends TimedCall>(
  history: readonly Call[],
  ofOneKey: Behaviour<Call>,
  statesMax: number,
): SearchResult<Call> {
  const keys = [...new Set(history.map(({ key }) => key))]
  const behaviour = keys.length === 1 ? ofOneKey : ofKeys(keys, ofOneKey)
  const timeline = new Timeline(history)
  const { known, unknown } = timeline
  const seen = new Set<string>()
  let deepest: SearchState<Call> = { ...nonePlaced, count: 0, used: 0n, state: behaviour.initial, last: undefined }
  const stack = [deepest]
  for (let before = stack.pop(); before !== undefined; before = stack.pop()) {
    if (before.count === known.length) return { outcome: 'linearizable', states: seen.size, order: orderOf(before) }
    const key = `${before.low},${before.window.toString(32)},${before.used.toString(32)},${before.state}`
    if (seen.has(key)) continue
    if (seen.size === statesMax) return { outcome: 'undecided', states: statesMax }
    seen.add(key)
    if (before.count > deepest.count) deepest = before
    const { next, untilUs } = timeline.frontier(before)
    // The last pushed is tried first: the known call that returned earliest.
    for (const [at, call] of unknown.entries()) {
      const used = before.used | (1n << BigInt(at))
      if (used === before.used || !timeline.hasBegun(call, before, untilUs)) continue
      const state = behaviour.next(before.state, call)
      if (state !== undefined && state !== before.state) stack.push({ ...before, used, state, last: { call, before } })
    }
    for (const at of next.toSorted((a, b) => (known[b]?.returnUs as number) - (known[a]?.returnUs as number) || b - a)) {
      const call = known[at] as Call
      const state = behaviour.next(before.state, call)
      if (state !== undefined)
        stack.push({ ...withPlaced(before, [at]), count: before.count + 1, used: before.used, state, last: { call, before } })
    }
  }
  const stuck = timeline.frontier(deepest).next.map((at) => known[at] as Call)
  return { outcome: 'violated', states: seen.size, deepest: { order: orderOf(deepest), stuck } }
}

/** Several objects that behave alike, one for each key. */
function ofKeys<Call extends TimedCall>(keys: readonly string[], each: Behaviour<Call>): Behaviour<Call> {
  return {
    initial: JSON.stringify(keys.map(() => each.initial)),
    next(state, call) {
      const states = JSON.parse(state) as string[]
      const at = keys.indexOf(call.key)
      const next = each.next(states[at] as string, call)
      return next === undefined ? undefined : JSON.stringify(states.with(at, next))
    },
  }
}

function orderOf<Call>(end: SearchState<Call>): readonly Call[] {
  const order: Call[] = []
  for (let { last } = end; last !== undefined; { last } = last.before) order.push(last.call)
  return order.reverse()
}
