/** The input of the linearizability checker: a history of clients' operations on a key-value store, and its JSON Lines format. */
import { SkeinError } from '../../../base/errors.js'
import type { TimedCall } from './timeline.js'

/** What a key may hold; null is an absent key. */
export type Value = string | number | boolean | null

/**
 * One operation of a client on one key, as the client saw it; times in microseconds of one clock.
 *
 * | `ok` | put | get | cas |
 * | --- | --- | --- | --- |
 * | true | `value` was written | `value` was read | the key held `from` and then `value` |
 * | false | refused, no effect | refused, nothing read | the key did not hold `from`; with `refused`: never compared |
 * | null | may take effect at any time after `invokeUs`, or never | nothing read | as put |
 */
export interface Operation {
  /** Identifies the caller. One client's calls keep their order when their times touch. */
  readonly client: string | number
  /** `cas` is a compare-and-set. */
  readonly op: 'put' | 'get' | 'cas'
  /** Each key is a separate register. */
  readonly key: string
  /** Only for cas: what the key had to hold. */
  readonly from?: Value
  /** What was written or read. Null is an absent key. */
  readonly value: Value
  /** Null if the outcome is unknown. */
  readonly ok: boolean | null
  /** Why the operation was turned away before it was carried out; only with `ok: false`. */
  readonly refused?: string
  /** When the client began the call. */
  readonly invokeUs: number
  /** null exactly when the outcome is unknown. */
  readonly returnUs: number | null
}

/** One line of JSON per operation. */
export function formatHistory(history: readonly Operation[]): string {
  return history.map((operation) => `${JSON.stringify(operation)}\n`).join('')
}

/**
 * Reads a history of JSON lines; empty lines are skipped, unknown fields ignored.
 * @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE naming line and field
 */
export function parseHistory(text: string): readonly Operation[] {
  return text.split('\n').flatMap((line, at) => (line.trim() === '' ? [] : [parseLine(line, at + 1)]))
}

function parseLine(line: string, number: number): Operation {
  let fields: unknown
  try {
    fields = JSON.parse(line)
  } catch (cause) {
    throw bad(number, 'line', 'a JSON object', line.slice(0, 40), cause)
  }
  return checkedOperation(fields, (...what) => bad(number, ...what))
}

/** @param bad Makes the error for a field. */
export function checkedOperation(input: unknown, bad: (field: string, expected: string, got: unknown) => Error): Operation {
  const fields = input as Partial<Record<keyof Operation, unknown>> | null
  if (typeof fields !== 'object' || fields === null) throw bad('line', 'a JSON object', fields)
  const { op, from, value, refused } = fields
  if (op !== 'put' && op !== 'get' && op !== 'cas') throw bad('op', 'put, get or cas', op)
  const { client, key, ok, invokeUs, returnUs } = checkTimes(fields, bad)
  if (!isValue(value)) throw bad('value', 'a text, number, boolean or null', value)
  if (op === 'cas' ? !isValue(from) : from !== undefined) throw bad('from', 'a value, for cas and only there', from)
  if (refused !== undefined && (typeof refused !== 'string' || ok !== false)) {
    throw bad('refused', 'a reason, only with ok: false', refused)
  }
  return {
    client,
    op,
    key,
    ...(isValue(from) && { from }),
    value,
    ok,
    ...(typeof refused === 'string' && { refused }),
    invokeUs,
    returnUs,
  }
}

/** Validates the fields that every kind of call has. */
export function checkTimes(
  { client, key, ok, invokeUs, returnUs }: Partial<Record<keyof TimedCall, unknown>>,
  bad: (field: string, expected: string, got: unknown) => Error,
): TimedCall {
  if (typeof client !== 'string' && typeof client !== 'number') throw bad('client', 'a name or number', client)
  if (typeof key !== 'string') throw bad('key', 'a text', key)
  if (ok !== true && ok !== false && ok !== null) throw bad('ok', 'true, false or null', ok)
  if (!isTime(invokeUs)) throw bad('invokeUs', 'microseconds', invokeUs)
  if (ok === null ? returnUs !== null : !isTime(returnUs) || returnUs < invokeUs) {
    throw bad('returnUs', ok === null ? 'null when the outcome is unknown' : 'microseconds, from invokeUs', returnUs)
  }
  return { client, key, ok, invokeUs, returnUs: returnUs as number | null }
}

function isValue(value: unknown): value is Value {
  return value === null || typeof value === 'string' || typeof value === 'boolean' || isTime(value)
}

function isTime(value: unknown): value is number {
  return typeof value === 'number' && Number.isFinite(value)
}

function bad(line: number, field: string, expected: string, got: unknown, cause?: unknown): SkeinError {
  const message = `history, line ${line}: ${field}: expected ${expected}, got ${JSON.stringify(got)}`
  return new SkeinError('ERR_SKEIN_BAD_MESSAGE', message, { path: `line ${line}: ${field}` }, { cause })
}
