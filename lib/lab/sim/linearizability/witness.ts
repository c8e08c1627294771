/**
 * Explains a linearizability violation in text: the longest legal order of calls that the checker found, and why no remaining call
 * can come next.
 */
import type { DeadEnd } from './search.js'
import type { Subject } from './subject.js'
import type { TimedCall } from './timeline.js'

/** Number of placed calls to print. Earlier calls are only counted. */
const tailMax = 12

export interface Violation<Call> extends DeadEnd<Call> {
  readonly keys: readonly string[]
  /** The calls that have no legal order, each with its record. They differ for a call that was still under way. */
  readonly records: ReadonlyMap<Call, Call>
}

export function describeViolation<Call extends TimedCall>(subject: Subject<Call>, violation: Violation<Call>): string {
  const { keys, records, order, stuck } = violation
  const calls = [...records.values()]
  const { initial, next } = subject.behaviour
  const stateOf = (key: string): string =>
    order.reduce((state, call) => (call.key === key ? (next(state, call) ?? state) : state), initial)
  const named = (key: string): string => (keys.length > 1 ? `key ${JSON.stringify(key)}` : key === '' ? 'the object' : 'the key')
  const line = (call: Call): string =>
    `  ${describeCall(subject, records.get(call) as Call)}${keys.length > 1 ? `, on ${named(call.key)}` : ''}`
  const reason = (call: Call): string => {
    const state = stateOf(call.key)
    if (next(state, call) !== undefined) return 'it fits, but then the rest does not'
    return subject.explain(
      call,
      state,
      calls.filter(({ key }) => key === call.key),
    )
  }
  const earlier = Math.max(0, order.length - tailMax)
  const states = keys.map((key) => `${named(key)} holds ${subject.describeState(stateOf(key))}`)
  return [
    `${titleOf(keys)}no legal order of these ${calls.length} operations exists; the longest found places ${order.length}.`,
    ...(earlier > 0 ? [`  … ${earlier} before`] : []),
    ...order.slice(earlier).map(line),
    `Now ${states.join(', ')}, and one of these must be next, by their times, but none fits:`,
    ...stuck.flatMap((call) => [line(call), `    ${reason(call)}`]),
  ].join('\n')
}

/** @param calls All calls on its key. */
export function describeImpossible<Call extends TimedCall>(subject: Subject<Call>, call: Call, calls: readonly Call[]): string {
  const reason = subject.explain(call, subject.behaviour.initial, calls)
  return `${titleOf([call.key])}this operation fits no order:\n  ${describeCall(subject, call)}\n    ${reason}`
}

export function seconds(timeUs: number): string {
  return `${(timeUs / 1e6).toFixed(6)} s`
}

function titleOf(keys: readonly string[]): string {
  if (keys.length === 1 && keys[0] === '') return ''
  return `${keys.length > 1 ? 'keys' : 'key'} ${keys.map((key) => JSON.stringify(key)).join(', ')}: `
}

function describeCall<Call extends TimedCall>(subject: Subject<Call>, call: Call): string {
  const { client, invokeUs, returnUs } = call
  const [until, outcome] = returnUs === null ? ['?', ' (outcome unknown)'] : [seconds(returnUs), '']
  return `${seconds(invokeUs)}–${until} client ${client}: ${subject.describe(call)}${outcome}`
}
