/** The types and traits that follow from a verb's declaration, and the interface that delivers verbs to a manager. */

import { SkeinError } from '../../base/errors.js'
import type { CallHead, StreamHead } from './call.js'
import { verbs } from './cluster.js'
import type { Traits } from './define.js'

type Verbs = typeof verbs

export type AnyVerb = keyof Verbs
/** A verb that answers with a stream. */
export type StreamVerb = { [V in AnyVerb]: Verbs[V]['effect'] extends 'stream' ? V : never }[AnyVerb]
/** A verb that answers once. */
export type Verb = Exclude<AnyVerb, StreamVerb>

export type Params<V extends AnyVerb> = NonNullable<Verbs[V]['types']>[0]
/** The answer, or one item of a stream. */
export type Result<V extends AnyVerb> = NonNullable<Verbs[V]['types']>[1]

export const verbNames = Object.keys(verbs) as readonly AnyVerb[]

export function isStream(verb: AnyVerb): verb is StreamVerb {
  return verbs[verb].effect === 'stream'
}

export function traitsOf(verb: StreamVerb): Extract<Traits, { effect: 'stream' }>
export function traitsOf(verb: AnyVerb): Traits
export function traitsOf(verb: AnyVerb): Traits {
  return verbs[verb] as Traits
}

/** Delivers verbs to a manager, either over a link or within the process. */
export interface ControlCaller {
  /** Aborts when the peer or client that makes the calls stops. */
  readonly stopping?: AbortSignal
  call<V extends Verb>(verb: V, params: Params<V>, head: CallHead): Promise<Result<V>>
  stream<V extends StreamVerb>(
    verb: V,
    params: Params<V>,
    signal: AbortSignal | undefined,
    head?: StreamHead,
  ): AsyncIterable<Result<V>>
}

/** The error for a write that may or may not have been applied. */
export function unknownOutcome(
  verb: Verb,
  requestId: string,
  cause: unknown,
  why = 'no response came',
): SkeinError<'ERR_SKEIN_OUTCOME_UNKNOWN'> {
  const message = `${verb}: ${why}; it may have happened. A retry with requestId ${requestId} is safe`
  return new SkeinError('ERR_SKEIN_OUTCOME_UNKNOWN', message, { requestId }, { cause })
}
