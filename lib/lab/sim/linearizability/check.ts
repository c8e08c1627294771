import { inspect } from 'node:util'
import { assert } from '../../../base/assert.js'
import { SkeinError } from '../../../base/errors.js'
import { warnOfUnknownOptions } from '../../../base/values/unknown-options.js'
import type { Operation } from './history.js'
import { type HistoryModel, type ModelCall, subjectOf } from './model.js'
import { register } from './register.js'
import type { SearchResult } from './search.js'
import type { Subject } from './subject.js'
import { type TimedCall, Timeline } from './timeline.js'
import { describeImpossible, describeViolation } from './witness.js'

/** Bounds the search by which `checkHistory` looks for a linearizable order. */
export interface CheckOptions {
  /**
   * The number of search states to visit per key before reporting it as undecided. Default 1,000,000, which takes about 15
   * seconds.
   */
  readonly statesMax?: number | undefined
}

/** The result of a check. `states` counts the search states visited over all keys. */
export type HistoryVerdict =
  | { readonly outcome: 'linearizable'; readonly operations: number; readonly keys: number; readonly states: number }
  /**
   * `history` has the key's calls that had begun when the violation became certain. `witness` is a readable explanation. If the
   * violation involves several keys, `key` is the first, and `history` has the calls on all of them.
   */
  | {
      readonly outcome: 'violated'
      readonly key: string
      readonly states: number
      readonly history: readonly Operation[]
      readonly witness: string
    }
  /** No key is known to be violated, and these could not be decided within `statesMax`. */
  | { readonly outcome: 'undecided'; readonly keys: readonly string[]; readonly states: number }

/** A `HistoryVerdict` on the calls of your own model. */
export type ModelVerdict<Call> =
  | Exclude<HistoryVerdict, { outcome: 'violated' }>
  | (Omit<Extract<HistoryVerdict, { outcome: 'violated' }>, 'history'> & { readonly history: readonly Call[] })

/**
 * Checks that every key behaved like an atomic register, or like the given `model`. If several keys fail, the shortest counterexample is reported.
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION, which names the record and the field of a malformed operation, or says what is
 *   wrong with the model
 * @see Herlihy, Wing 1990, "Linearizability: a correctness condition for concurrent objects", theorem 1
 * @example
 * import { checkHistory } from 'skein/sim'
 *
 * const { outcome } = checkHistory([
 *   { client: 'a', op: 'put', key: 'x', value: 1, ok: true, invokeUs: 0, returnUs: 10 },
 *   { client: 'b', op: 'get', key: 'x', value: null, ok: true, invokeUs: 20, returnUs: 30 },
 * ])
 * console.log(outcome) // violated: the read missed a write that had completed
 */
export function checkHistory(history: readonly Operation[], options?: CheckOptions): HistoryVerdict
export function checkHistory<State, Call extends ModelCall>(
  history: readonly Call[],
  options: CheckOptions & { readonly model: HistoryModel<State, Call> },
): ModelVerdict<Call>
export function checkHistory(
  history: readonly object[],
  options: CheckOptions & { readonly model?: HistoryModel } = {},
): ModelVerdict<ModelCall> {
  warnOfUnknownOptions('checkHistory', options, ['statesMax', 'model'], {
    harm: { model: 'the history is checked as a register' },
  })
  const { statesMax = 1_000_000, model } = options
  if (!Number.isSafeInteger(statesMax) || statesMax < 1) {
    throw new SkeinError('ERR_SKEIN_INVALID_OPTION', `statesMax: expected a whole number from 1, got ${statesMax}`, {
      option: 'statesMax',
      got: statesMax,
    })
  }
  return model === undefined ? check(register, history, statesMax) : check(subjectOf(model), history, statesMax)
}

interface Counterexample<Call> {
  readonly key: string
  readonly history: readonly Call[]
  readonly witness: string
}

function check<Call extends TimedCall>(subject: Subject<Call>, input: readonly object[], statesMax: number): ModelVerdict<Call> {
  const history = validateHistory(subject, input)
  const calls = history.filter(subject.matters)
  const violated: Counterexample<Call>[] = []
  const undecided: string[] = []
  const orders: (readonly Call[])[] = []
  let states = 0
  const find = (part: readonly Call[]) => subject.search(part, statesMax)
  const judge = (keys: readonly string[], own: readonly Call[]): void => {
    const result = find(own)
    states += result.states
    if (result.outcome === 'linearizable') orders.push(result.order)
    else if (result.outcome === 'undecided') undecided.push(...keys)
    else violated.push(shortestCounterexample(subject, keys, own, find))
  }
  for (const [key, own] of [...Map.groupBy(calls, (call) => call.key)].sort(([a], [b]) => (a < b ? -1 : 1))) {
    const impossible = subject.impossible?.(own)
    if (impossible === undefined) judge([key], own)
    else {
      const begun = own.filter(({ invokeUs }) => invokeUs <= (impossible.returnUs as number))
      violated.push({ key, history: begun, witness: describeImpossible(subject, impossible, own) })
    }
  }
  if (violated.length + undecided.length === 0 && orders.length > 1) {
    // Two clients that change keys at the same time can contradict each other, although each key alone has a legal order.
    const timeline = new Timeline(calls)
    if (!timeline.canInterleave(orders)) {
      const linked = timeline.linkedKeys()
      const keys = [...linked].sort()
      const own = calls.filter(({ key }) => linked.has(key))
      judge(keys, own)
    }
  }
  const [worst] = violated.sort((a, b) => a.history.length - b.history.length)
  if (worst !== undefined) return { outcome: 'violated', states, ...worst }
  if (undecided.length > 0) return { outcome: 'undecided', keys: undecided, states }
  return { outcome: 'linearizable', operations: history.length, keys: new Set(history.map(({ key }) => key)).size, states }
}

function validateHistory<Call extends TimedCall>(subject: Subject<Call>, history: readonly unknown[]): readonly Call[] {
  const rejection = (option: string, expected: string, got: unknown) =>
    new SkeinError('ERR_SKEIN_INVALID_OPTION', `${option}: expected ${expected}, got ${inspect(got, { depth: 0 })}`, { option })
  if (!Array.isArray(history)) throw rejection('history', 'a list of operations', history)
  return history.map((input: unknown, at) => {
    if (typeof input !== 'object' || input === null) throw rejection(`history[${at}]`, 'an operation', input)
    return subject.read(input, (field, ...what) => rejection(`history[${at}].${field}`, ...what))
  })
}

/** Finds the shortest non-linearizable prefix. Bisection works because every prefix of a linearizable history is linearizable. */
function shortestCounterexample<Call extends TimedCall>(
  subject: Subject<Call>,
  keys: readonly string[],
  calls: readonly Call[],
  find: (calls: readonly Call[]) => SearchResult<Call>,
): Counterexample<Call> {
  const returns = calls.flatMap(({ returnUs }) => returnUs ?? []).sort((a, b) => a - b)
  let [bad, good] = [returns.length - 1, -1]
  while (bad - good > 1) {
    const middle = Math.floor((bad + good) / 2)
    if (find([...prefixUntil(subject, calls, returns[middle] as number).keys()]).outcome === 'violated') bad = middle
    else good = middle
  }
  const prefix = prefixUntil(subject, calls, returns[bad] as number)
  const found = find([...prefix.keys()])
  assert(found.outcome === 'violated', 'a part that was found to be bad stays bad')
  const history = [...prefix.values()]
  const witness = describeViolation(subject, { keys, records: prefix, ...found.deepest })
  return { key: keys[0] as string, history, witness }
}

/** The history as it looked at that time, when calls under way had an unknown outcome. Maps each call to its full record. */
function prefixUntil<Call extends TimedCall>(subject: Subject<Call>, calls: readonly Call[], timeUs: number): Map<Call, Call> {
  const prefix = new Map<Call, Call>()
  for (const call of calls) {
    const isUnderWay = call.returnUs !== null && call.returnUs > timeUs
    if (call.invokeUs > timeUs || (isUnderWay && call.ok === false)) continue
    const then = isUnderWay ? { ...call, ok: null, returnUs: null } : call
    if (subject.matters(then)) prefix.set(then, call)
  }
  return prefix
}
