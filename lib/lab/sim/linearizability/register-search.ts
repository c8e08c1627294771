/**
 * A faster form of `search` for registers. To "place" an operation is to append it to the candidate order, and
 * `holds` has each key's value after that order. A `mismatch` is a compare-and-set (`cas`) that did not find its expected value,
 * `from`. An operation has an unknown outcome (`ok: null`) if its client never learnt whether it took effect.
 */
import { assert } from '../../../base/assert.js'
import type { Operation, Value } from './history.js'
import type { DeadEnd, SearchResult } from './search.js'
import { nonePlaced, type Placed, Timeline, withPlaced } from './timeline.js'

/** An operation of known outcome, with its values as numbers: each step of the search compares them. */
interface Known {
  readonly source: Operation
  /** The key's place in `holds`. */
  readonly slot: number
  readonly kind: 'put' | 'get' | 'cas' | 'mismatch'
  readonly from: number
  readonly value: number
  readonly returnUs: number
}

/** A write of unknown outcome: `from` is undefined for put. */
interface Unknown {
  readonly source: Operation
  readonly slot: number
  readonly from: number | undefined
  readonly value: number
}

/** A search state: the placed operations and the keys' values. */
interface SearchState extends Placed {
  readonly placed: number
  /** Interned set of unknown writes that took effect. */
  readonly used: number
  readonly holds: readonly number[]
  readonly before: SearchState | undefined
  /** What was placed since `before`, in order. */
  readonly step: readonly Operation[]
}

/**
 * Searches for a legal order of operations. Three rules speed it up without losing a solution:
 * - A read-only operation is placed as soon as it fits.
 * - A write of unknown outcome is placed only right before its observer. If unobserved, it may as well not have happened.
 * - Among equal candidates, the earliest to return is tried first.
 * @param statesMax Configurations visited before giving up as undecided.
 */
export function searchRegister(history: readonly Operation[], statesMax: number): SearchResult<Operation> {
  return new Search(history).run(statesMax)
}

class Search {
  readonly #known: readonly Known[]
  readonly #unknown: readonly Unknown[]
  readonly #timeline: Timeline<Operation>
  readonly #initial: readonly number[]
  readonly #sets = new SetTable()
  /** The writes of unknown outcome, by the value that they write. */
  readonly #unknownWritesByValue = new Map<number, number[]>()
  #states = 0

  constructor(history: readonly Operation[]) {
    const slots = new Map<string, number>()
    const slotOf = ({ key }: Operation): number => slots.getOrInsert(key, slots.size)
    const numbers = new Map<string, Map<Value, number>>()
    let count = 0
    // Each value of each key has its own number, except that null is always 0.
    const numberOf = ({ key }: Operation, value: Value): number =>
      value === null ? 0 : numbers.getOrInsertComputed(key, () => new Map()).getOrInsertComputed(value, () => ++count)
    this.#timeline = new Timeline(history)
    this.#known = this.#timeline.known.map((source) => ({
      source,
      slot: slotOf(source),
      kind: source.ok === false ? 'mismatch' : source.op,
      from: numberOf(source, source.from ?? null),
      value: numberOf(source, source.value),
      returnUs: source.returnUs as number,
    }))
    this.#unknown = this.#timeline.unknown.map((source) => ({
      source,
      slot: slotOf(source),
      from: source.op === 'put' ? undefined : numberOf(source, source.from ?? null),
      value: numberOf(source, source.value),
    }))
    this.#initial = Array<number>(slots.size).fill(0)
    this.#unknown.forEach(({ value }, at) => {
      this.#unknownWritesByValue.set(value, [...(this.#unknownWritesByValue.get(value) ?? []), at])
    })
  }

  run(statesMax: number): SearchResult<Operation> {
    const seen = new Set<string>()
    const first: SearchState = {
      ...nonePlaced,
      placed: 0,
      used: SetTable.empty,
      holds: this.#initial,
      before: undefined,
      step: [],
    }
    const stack: SearchState[] = [first]
    let deepest = first
    for (;;) {
      const top = stack.pop()
      if (top === undefined) return { outcome: 'violated', states: this.#states, deepest: this.#describe(deepest) }
      const config = this.#placeReaders(top)
      if (config.placed === this.#known.length) {
        return { outcome: 'linearizable', states: this.#states, order: orderOf(config) }
      }
      const key = `${config.low},${config.window.toString(32)},${config.used},${config.holds.join()}`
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
      const fitting = this.#timeline.frontier(current).next.filter((at) => onlyReads(this.#knownAt(at), current.holds))
      if (fitting.length === 0) return current
      current = this.#place(current, fitting, current.holds, [], 'same step')
    }
  }

  /** Every way to go on from here by one known operation, the likeliest first. */
  #branches(config: SearchState): SearchState[] {
    const { next, untilUs } = this.#timeline.frontier(config)
    const ready: SearchState[] = []
    const viaUnknown: SearchState[] = []
    const byReturn = [...next].sort((a, b) => this.#knownAt(a).returnUs - this.#knownAt(b).returnUs)
    for (const at of byReturn) {
      const { slot, kind, from, value } = this.#knownAt(at)
      const place = (next: number, writes: readonly number[]) => this.#place(config, [at], config.holds.with(slot, next), writes)
      if (kind === 'put' || (kind === 'cas' && from === config.holds[slot])) ready.push(place(value, []))
      else if (kind === 'mismatch') {
        for (const write of this.#valueChangingWrites(slot, config, untilUs))
          viaUnknown.push(place(this.#unknownAt(write).value, [write]))
      } else {
        const needed = kind === 'get' ? value : from
        for (const writes of this.#waysTo(slot, needed, config, untilUs, [])) viaUnknown.push(place(value, writes))
      }
    }
    return [...ready, ...viaUnknown]
  }

  /** Unknown writes that would change what the key holds. */
  #valueChangingWrites(slot: number, config: SearchState, untilUs: number): number[] {
    const holds = config.holds[slot]
    return [...this.#unknown.keys()].filter((write) => {
      const { from, value } = this.#unknownAt(write)
      const fits = from === undefined || from === holds
      return fits && value !== holds && this.#isAvailable(write, slot, config, untilUs)
    })
  }

  /** Chains of unknown writes after which the key holds `needed`; a cas in it may need another unknown write before. */
  *#waysTo(
    slot: number,
    needed: number,
    config: SearchState,
    untilUs: number,
    after: readonly number[],
  ): Generator<readonly number[]> {
    for (const write of this.#unknownWritesByValue.get(needed) ?? []) {
      const { from } = this.#unknownAt(write)
      if (after.includes(write) || !this.#isAvailable(write, slot, config, untilUs)) continue
      const chain = [write, ...after]
      if (from === undefined || from === config.holds[slot]) yield chain
      else yield* this.#waysTo(slot, from, config, untilUs, chain)
    }
  }

  #isAvailable(write: number, slot: number, config: SearchState, untilUs: number): boolean {
    const unknown = this.#unknownAt(write)
    return (
      unknown.slot === slot && !this.#sets.has(config.used, write) && this.#timeline.hasBegun(unknown.source, config, untilUs)
    )
  }

  /**
   * Returns the state after placing the unknown `writes` and then the `known` operations, both given as indexes. `holds` has the
   * resulting values. 'same step' extends the last step instead of adding one.
   */
  #place(
    config: SearchState,
    known: readonly number[],
    holds: readonly number[],
    writes: readonly number[],
    how: 'new step' | 'same step' = 'new step',
  ): SearchState {
    const { low, window } = withPlaced(config, known)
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

  #describe(config: SearchState): DeadEnd<Operation> {
    return {
      order: orderOf(config),
      stuck: this.#timeline.frontier(config).next.map((at) => this.#knownAt(at).source),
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

/** True if the operation matches the key's value and does not change it. */
function onlyReads({ slot, kind, from, value }: Known, holds: readonly number[]): boolean {
  return (kind === 'get' && value === holds[slot]) || (kind === 'mismatch' && from !== holds[slot])
}

function orderOf(config: SearchState): readonly Operation[] {
  const steps: (readonly Operation[])[] = []
  for (let at: SearchState | undefined = config; at !== undefined; at = at.before) steps.push(at.step)
  return steps.reverse().flat()
}
