/** Checks a history against the caller's own model of an object, such as a queue or a lock. */
import { inspect, isDeepStrictEqual } from 'node:util'
import { deserialize, serialize } from 'node:v8'
import { messageOf, SkeinError } from '../../../base/errors.js'
import { checkTimes } from './history.js'
import { type Behaviour, search } from './search.js'
import type { Subject } from './subject.js'
import type { TimedCall } from './timeline.js'

/** One call of a client on an object that a `HistoryModel` describes. You can add fields of your own. */
export interface ModelCall {
  /** Identifies the caller. One client's calls keep their order when their times touch. */
  readonly client?: string | number | undefined
  /** The name of the call, such as `enqueue`. */
  readonly op: string
  /** Each key is a separate object. Default: one object. */
  readonly key?: string | undefined
  /** The call's argument. */
  readonly value?: unknown
  /** What the call returned. It must equal the model's result in depth, where null and undefined count as equal. */
  readonly result?: unknown
  /** True if the call returned, false if it was refused and had no effect, and null if its outcome is unknown. */
  readonly ok: boolean | null
  /** When the client began the call, in microseconds. */
  readonly invokeUs: number
  /** Null exactly when the outcome is unknown. */
  readonly returnUs: number | null
}

/** How an object behaves when it handles one call at a time. */
export interface HistoryModel<State = unknown, Call extends ModelCall = ModelCall> {
  /** Data that `structuredClone` can copy, without instances of your own classes. */
  readonly initial: State
  /** Returns the state after a call, and the call's right result. It gets a copy of the state, and must depend on nothing else. */
  step(state: State, call: Call): { readonly state: State; readonly result?: unknown }
}

export type TimedModelCall = ModelCall & TimedCall

/** @throws {SkeinError} ERR_SKEIN_INVALID_OPTION, also later, if the model throws or returns no state */
export function subjectOf(model: HistoryModel): Subject<TimedModelCall> {
  if (typeof model?.step !== 'function' || !('initial' in model)) throw badModel(`expected { initial, step }, got ${show(model)}`)
  const states = new StateTable()
  const describe = ({ op, value, result, ok }: ModelCall): string =>
    `${op}${value === undefined ? '' : ` ${show(value)}`}${ok === true && result !== undefined ? ` → ${show(result)}` : ''}`
  const step = (before: string, call: TimedModelCall): { readonly state: string; readonly result: unknown } => {
    let next: ReturnType<HistoryModel['step']> | undefined
    try {
      // The model could otherwise keep or change the call's own objects.
      next = model.step(states.copyOf(before), structuredClone(call))
    } catch (cause) {
      throw badModel(`step threw for ${describe(call)} in the state ${show(states.copyOf(before))}: ${messageOf(cause)}`, cause)
    }
    if (typeof next !== 'object' || next === null || !('state' in next))
      throw badModel(`step must return { state, result }, and returned ${show(next)} for ${describe(call)}`)
    return { state: states.nameOf(next.state), result: next.result }
  }
  const behaviour: Behaviour<TimedModelCall> = {
    initial: states.nameOf(model.initial),
    next(before, call) {
      const { state, result } = step(before, call)
      return call.ok === null || isDeepStrictEqual(result ?? null, call.result ?? null) ? state : undefined
    },
  }
  return {
    behaviour,
    read(input, bad) {
      const { client = '', key = '', op, ok, invokeUs, returnUs = ok === null ? null : undefined } = input as Partial<ModelCall>
      if (typeof op !== 'string') throw bad('op', 'a text', op)
      return { ...input, op, ...checkTimes({ client, key, ok, invokeUs, returnUs }, bad) }
    },
    matters: ({ ok }) => ok !== false,
    search: (calls, statesMax) => search(calls, behaviour, statesMax),
    describe,
    describeState: (state) => show(states.copyOf(state)),
    explain: (call, state) => `the model returns ${show(step(state, call).result)}`,
  }
}

/** Gives equal states one short name. */
class StateTable {
  readonly #names = new Map<string, string>()
  readonly #serialized: string[] = []

  nameOf(state: unknown): string {
    let bytes: string
    try {
      bytes = serialize(state).toString('latin1')
    } catch (cause) {
      throw badModel(`a state must be data that structuredClone can copy: ${messageOf(cause)}`, cause)
    }
    return this.#names.getOrInsertComputed(bytes, () => {
      const name = String(this.#serialized.push(bytes) - 1)
      if (!isDeepStrictEqual(this.copyOf(name), state)) throw badModel(`a state must be plain data, got ${show(state)}`)
      return name
    })
  }

  copyOf(name: string): unknown {
    return deserialize(Buffer.from(this.#serialized[Number(name)] as string, 'latin1'))
  }
}

function show(value: unknown): string {
  return inspect(value, { breakLength: Number.POSITIVE_INFINITY })
}

function badModel(reason: string, cause?: unknown): SkeinError {
  return new SkeinError('ERR_SKEIN_INVALID_OPTION', `model: ${reason}`, { option: 'model' }, { cause })
}
