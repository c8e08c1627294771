/**
 * The depth-first search of the linearizability checker. To "place" an operation is to append it to the candidate order, and
 * `holds` is the key's value after that order. A `mismatch` is a compare-and-set (`cas`) that did not find its expected value,
 * `from`. An operation has an unknown outcome (`ok: null`) if its client never learnt whether it took effect.
 */
import { assert } from '../../../base/assert.js'
import type { Operation, Value } from './history.js'

/** The furthest point of a search: a legal partial order, the key's value after it, and the operations that did not fit. */
export interface DeepestSearchPoint {
  readonly order: readonly Operation[]
  readonly holds: Value
  /** Operations of known outcome that could come next by their times, and do not fit. */
  readonly stuck: readonly Operation[]
}

export type SearchResult =
  | { readonly outcome: 'linearizable'; readonly states: number; readonly order: readonly Operation[] }
  | { readonly outcome: 'violated'; readonly states: number; readonly deepest: DeepestSearchPoint }
  /** The bound was reached: neither an order nor its impossibility was found. */
  | { readonly outcome: 'undecided'; readonly states: number }

/** An operation of known outcome, with its values as numbers: each step of the search compares them. */
interface Known {
  readonly source: Operation
  readonly kind: 'put' | 'get' | 'cas' | 'mismatch'
  readonly from: number
  readonly value: number
  readonly invokeUs: number
  readonly returnUs: number
}

/** A write of unknown outcome: `from` is undefined for put. */
interface Unknown {
  readonly source: Operation
  readonly from: number | undefined
  readonly value: number
  readonly invokeUs: number
}

/**
 * A search state: the placed operations and the key's value. All operations before `low` are placed. Bit i of `window` stands for
 * operation low + i.
 */
interface SearchState {
  readonly low: number
  readonly window: bigint
  readonly placed: number
  /** Interned set of unknown writes that took effect. */
  readonly used: number
  readonly holds: number
  readonly before: SearchState | undefined
  /** What was placed since `before`, in order. */
  readonly step: readonly Operation[]
}

/** Candidates at one moment: known operations that may come next, and the time by which unknown ones must have been invoked. */
interface Frontier {
  readonly next: readonly number[]
  readonly untilUs: number
}

/**
 * Searches for a legal order of one key's operations, where A precedes B if A returned before B was invoked.
 * This is Wing and Gong's search with Lowe's memoization. Three rules speed it up without losing a solution:
 * - A read-only operation is placed as soon as it fits.
 * - A write of unknown outcome is placed only right before its observer. If unobserved, it may as well not have happened.
 * - Among equal candidates, the earliest to return is tried first.
 * @param statesMax Configurations visited before giving up as undecided.
 * @see Wing, Gong 1993, "Testing and verifying concurrent objects"; Lowe 2017, "Testing for linearizability"
 */
export function searchKey(history: readonly Operation[], statesMax: number): SearchResult {
  return new Search(history).run(statesMax)
}

class Search {
  readonly #known: readonly Known[]
  readonly #unknown: readonly Unknown[]
  readonly #values: readonly Value[]
  readonly #sets = new SetTable()
  /** The writes of unknown outcome, by the value that they write. */
  readonly #unknownWritesByValue = new Map<number, number[]>()
  #states = 0

  constructor(history: readonly Operation[]) {
    const numbers = new Map<Value, number>([[null, 0]])
    const numberOf = (value: Value): number => {
      const found = numbers.get(value) ?? numbers.size
      numbers.set(value, found)
      return found
    }
    this.#known = history.flatMap((source) => knownOf(source, numberOf)).sort((a, b) => a.invokeUs - b.invokeUs)
    this.#unknown = history.flatMap((source) => unknownOf(source, numberOf))
    this.#values = [...numbers.keys()]
    this.#unknown.forEach(({ value }, at) => {
      this.#unknownWritesByValue.set(value, [...(this.#unknownWritesByValue.get(value) ?? []), at])
    })
  }

  run(statesMax: number): SearchResult {
    const seen = new Set<string>()
    const first: SearchState = { low: 0, window: 0n, placed: 0, used: SetTable.empty, holds: 0, before: undefined, step: [] }
    const stack: SearchState[] = [first]
    let deepest = first
    for (;;) {
      const top = stack.pop()
      if (top === undefined) return { outcome: 'violated', states: this.#states, deepest: this.#describe(deepest) }
      const config = this.#placeReaders(top)
      if (config.placed === this.#known.length) {
        return { outcome: 'linearizable', states: this.#states, order: orderOf(config) }
      }
      const key = `${config.low},${config.window.toString(36)},${config.used},${config.holds}`
      if (seen.has(key)) continue
      seen.add(key)
      if (++this.#states > statesMax) return { outcome: 'undecided', states: statesMax }
      if (config.placed > deepest.placed) deepest = config
      // The last pushed is tried first.
      stack.push(...this.#branches(config).reverse())
    }
  }

  /** Places every operation that only reads and fits: doing so at once never rules anything out. */
  #placeReaders(config: SearchState): SearchState {
    let current = config
    for (;;) {
      const fitting = this.#frontier(current).next.filter((at) => onlyReads(this.#knownAt(at), current.holds))
      if (fitting.length === 0) return current
      current = this.#place(current, fitting, current.holds, [], 'same step')
    }
  }

  #frontier({ low, window }: SearchState): Frontier {
    const next: number[] = []
    let untilUs = Number.POSITIVE_INFINITY
    let bits = window
    for (let at = low; at < this.#known.length; at++, bits >>= 1n) {
      if ((bits & 1n) === 1n) continue
      const { invokeUs, returnUs } = this.#knownAt(at)
      if (invokeUs > untilUs) break // an unplaced operation returned before this one began
      next.push(at)
      untilUs = Math.min(untilUs, returnUs)
    }
    return { next, untilUs }
  }

  /** Every way to go on from here by one known operation, the likeliest first. */
  #branches(config: SearchState): SearchState[] {
    const { next, untilUs } = this.#frontier(config)
    const { holds } = config
    const ready: SearchState[] = []
    const viaUnknown: SearchState[] = []
    const byReturn = [...next].sort((a, b) => this.#knownAt(a).returnUs - this.#knownAt(b).returnUs)
    for (const at of byReturn) {
      const { kind, from, value } = this.#knownAt(at)
      if (kind === 'put') ready.push(this.#place(config, [at], value, []))
      else if (kind === 'cas' && from === holds) ready.push(this.#place(config, [at], value, []))
      else if (kind === 'mismatch') {
        for (const write of this.#valueChangingWrites(config, untilUs)) {
          viaUnknown.push(this.#place(config, [at], this.#unknownAt(write).value, [write]))
        }
      } else {
        const needed = kind === 'get' ? value : from
        for (const writes of this.#waysTo(needed, config, untilUs, [])) viaUnknown.push(this.#place(config, [at], value, writes))
      }
    }
    return [...ready, ...viaUnknown]
  }

  /** Unknown writes that would change what the key holds. */
  #valueChangingWrites({ holds, used }: SearchState, untilUs: number): number[] {
    return [...this.#unknown.keys()].filter((write) => {
      const { from, value, invokeUs } = this.#unknownAt(write)
      const fits = from === undefined || from === holds
      return fits && value !== holds && invokeUs <= untilUs && !this.#sets.has(used, write)
    })
  }

  /** Chains of unknown writes after which the key holds `needed`; a cas in it may need another unknown write before. */
  *#waysTo(needed: number, config: SearchState, untilUs: number, after: readonly number[]): Generator<readonly number[]> {
    for (const write of this.#unknownWritesByValue.get(needed) ?? []) {
      const { from, invokeUs } = this.#unknownAt(write)
      if (invokeUs > untilUs || after.includes(write) || this.#sets.has(config.used, write)) continue
      const chain = [write, ...after]
      if (from === undefined || from === config.holds) yield chain
      else yield* this.#waysTo(from, config, untilUs, chain)
    }
  }

  /**
   * Returns the state after placing the unknown `writes` and then the `known` operations, both given as indexes. `holds` is the
   * resulting value. 'same step' extends the last step instead of adding one.
   */
  #place(
    config: SearchState,
    known: readonly number[],
    holds: number,
    writes: readonly number[],
    how: 'new step' | 'same step' = 'new step',
  ): SearchState {
    let { low, window } = config
    for (const at of known) window |= 1n << BigInt(at - low)
    while ((window & 1n) === 1n) {
      window >>= 1n
      low++
    }
    const placed = [...writes.map((write) => this.#unknownAt(write).source), ...known.map((at) => this.#knownAt(at).source)]
    return {
      low,
      window,
      placed: config.placed + known.length,
      used: writes.reduce((used, write) => this.#sets.add(used, write), config.used),
      holds,
      before: how === 'new step' ? config : config.before,
      step: how === 'new step' ? placed : [...config.step, ...placed],
    }
  }

  #describe(config: SearchState): DeepestSearchPoint {
    return {
      order: orderOf(config),
      holds: this.#values[config.holds] as Value,
      stuck: this.#frontier(config).next.map((at) => this.#knownAt(at).source),
    }
  }

  #knownAt(index: number): Known {
    const found = this.#known[index]
    assert(found !== undefined, 'an index of a known operation')
    return found
  }

  #unknownAt(index: number): Unknown {
    const found = this.#unknown[index]
    assert(found !== undefined, 'an index of an unknown write')
    return found
  }
}

/** Interns sets of small numbers, so that search states can compare their sets by id. */
class SetTable {
  static readonly empty = 0
  readonly #sets: ReadonlySet<number>[] = [new Set()]
  readonly #ids = new Map<string, number>()
  readonly #additions = new Map<string, number>()

  has(id: number, member: number): boolean {
    return this.#sets[id]?.has(member) ?? false
  }

  add(id: number, member: number): number {
    const addition = `${id}+${member}`
    const known = this.#additions.get(addition)
    if (known !== undefined) return known
    const set = new Set([...(this.#sets[id] ?? []), member])
    const text = [...set].sort((a, b) => a - b).join()
    const result = this.#ids.get(text) ?? this.#sets.push(set) - 1
    this.#ids.set(text, result)
    this.#additions.set(addition, result)
    return result
  }
}

function knownOf(source: Operation, numberOf: (value: Value) => number): Known[] {
  const { op, from, ok, refused, value, invokeUs, returnUs } = source
  if (ok === null || returnUs === null) return []
  const isMismatch = op === 'cas' && ok === false && refused === undefined
  if (ok === false && !isMismatch) return [] // turned away: no effect, and nothing was seen
  return [
    { source, kind: isMismatch ? 'mismatch' : op, from: numberOf(from ?? null), value: numberOf(value), invokeUs, returnUs },
  ]
}

function unknownOf(source: Operation, numberOf: (value: Value) => number): Unknown[] {
  const { op, from, ok, value, invokeUs } = source
  if (ok !== null || op === 'get') return []
  return [{ source, from: op === 'put' ? undefined : numberOf(from ?? null), value: numberOf(value), invokeUs }]
}

/** True if the operation matches the key's value and does not change it. */
function onlyReads({ kind, from, value }: Known, holds: number): boolean {
  return (kind === 'get' && value === holds) || (kind === 'mismatch' && from !== holds)
}

function orderOf(config: SearchState): readonly Operation[] {
  const steps: (readonly Operation[])[] = []
  for (let at: SearchState | undefined = config; at !== undefined; at = at.before) steps.push(at.step)
  return steps.reverse().flat()
}
