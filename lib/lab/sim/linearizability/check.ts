import { inspect } from 'node:util'
import { assert } from '../../../base/assert.js'
import { SkeinError } from '../../../base/errors.js'
import { warnOfUnknownOptions } from '../../../base/values/unknown-options.js'
import { checkedOperation, type Operation } from './history.js'
import { searchKey } from './search.js'
import { describeViolation } from './witness.js'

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
  /** `history` is the shortest prefix of the key's history without a legal order. `witness` is a readable explanation. */
  | {
      readonly outcome: 'violated'
      readonly key: string
      readonly states: number
      readonly history: readonly Operation[]
      readonly witness: string
    }
  /** No key is known to be violated, and these could not be decided within `statesMax`. */
  | { readonly outcome: 'undecided'; readonly keys: readonly string[]; readonly states: number }

/**
 * Checks that every key behaved like an atomic register. Keys are checked separately, because linearizability is a local
 * property. If several keys fail, the shortest counterexample is reported.
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION, which names the record and the field of a malformed operation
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
export function checkHistory(history: readonly Operation[], options: CheckOptions = {}): HistoryVerdict {
  warnOfUnknownOptions('checkHistory', options, ['statesMax'])
  const { statesMax = 1_000_000 } = options
  if (!Number.isSafeInteger(statesMax) || statesMax < 1) {
    throw new SkeinError('ERR_SKEIN_INVALID_OPTION', `statesMax: expected a whole number from 1, got ${statesMax}`, {
      option: 'statesMax',
      got: statesMax,
    })
  }
  const keys = [...byKey(validateHistory(history))].sort(([a], [b]) => (a < b ? -1 : 1))
  const violated: { readonly key: string; readonly history: readonly Operation[] }[] = []
  const undecided: string[] = []
  let states = 0
  for (const [key, operations] of keys) {
    const result = searchKey(operations, statesMax)
    states += result.states
    if (result.outcome === 'violated') violated.push({ key, history: shortestBadPrefix(operations, statesMax) })
    else if (result.outcome === 'undecided') undecided.push(key)
  }
  const worst = violated.sort((a, b) => a.history.length - b.history.length)[0]
  if (worst !== undefined) {
    const found = searchKey(worst.history, statesMax)
    assert(found.outcome === 'violated', 'a part that was found to be bad stays bad')
    return { outcome: 'violated', states, ...worst, witness: describeViolation(worst.key, worst.history, found.deepest) }
  }
  if (undecided.length > 0) return { outcome: 'undecided', keys: undecided, states }
  return { outcome: 'linearizable', operations: history.length, keys: keys.length, states }
}

/** Validates and normalises the operations. A caller may omit `client`, and use undefined for fields that are null or unused. */
function validateHistory(history: readonly Operation[]): readonly Operation[] {
  const rejection = (option: string, expected: string, got: unknown) =>
    new SkeinError('ERR_SKEIN_INVALID_OPTION', `${option}: expected ${expected}, got ${inspect(got, { depth: 0 })}`, { option })
  if (!Array.isArray(history)) throw rejection('history', 'a list of operations', history)
  return history.map((input: Operation, at) => {
    if (typeof input !== 'object' || input === null) throw rejection(`history[${at}]`, 'an operation', input)
    const { client = '', op, ok, from, value, returnUs } = input
    const isUnread = op === 'get' && value === undefined && (ok !== true || 'value' in input)
    const normalised = {
      ...input,
      client,
      from: op === 'cas' ? (from ?? ('from' in input ? null : undefined)) : undefined,
      value: isUnread ? null : value,
      returnUs: ok === null ? (returnUs ?? null) : returnUs,
    }
    return { ...input, ...checkedOperation(normalised, (field, ...what) => rejection(`history[${at}].${field}`, ...what)) }
  })
}

function byKey(history: readonly Operation[]): ReadonlyMap<string, readonly Operation[]> {
  const keys = new Map<string, Operation[]>()
  for (const operation of history) {
    const found = keys.get(operation.key)
    if (found === undefined) keys.set(operation.key, [operation])
    else found.push(operation)
  }
  return keys
}

/** Finds the shortest non-linearizable prefix. Bisection works because every prefix of a linearizable history is linearizable. */
function shortestBadPrefix(history: readonly Operation[], statesMax: number): readonly Operation[] {
  const returns = history.flatMap(({ returnUs }) => returnUs ?? []).sort((a, b) => a - b)
  let [bad, good] = [returns.length - 1, -1]
  while (bad - good > 1) {
    const middle = Math.floor((bad + good) / 2)
    const isBad = searchKey(prefixUntil(history, returns[middle] ?? 0), statesMax).outcome === 'violated'
    if (isBad) bad = middle
    else good = middle
  }
  return prefixUntil(history, returns[bad] ?? 0)
}

/** The history as it looked at that time: writes still under way have an unknown outcome, reads under way have seen nothing. */
function prefixUntil(history: readonly Operation[], timeUs: number): readonly Operation[] {
  return history.flatMap((operation): Operation[] => {
    const { invokeUs, returnUs, op, ok } = operation
    if (invokeUs > timeUs) return []
    if (returnUs === null || returnUs <= timeUs) return [operation]
    return op === 'get' || ok === false ? [] : [{ ...operation, ok: null, returnUs: null }]
  })
}
