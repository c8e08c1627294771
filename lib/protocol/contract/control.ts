/**
 * Derives parameter and result types from the declarations of the control API's RPC methods, and looks up their traits (declared
 * properties, such as read or write, and who may call). `ControlCaller` is the interface through which those calls reach a
 * manager.
 */

import { SkeinError } from '../../base/errors.js'
import type { CallHead, StreamHead } from './call.js'
import { controlMethods } from './cluster.js'
import type { MethodTraits } from './define.js'

type Methods = typeof controlMethods

export type AnyMethod = keyof Methods
/** A method that responds with a stream. */
export type StreamMethod = { [M in AnyMethod]: Methods[M]['effect'] extends 'stream' ? M : never }[AnyMethod]
/** A method that responds once. */
export type UnaryMethod = Exclude<AnyMethod, StreamMethod>

export type MethodParams<M extends AnyMethod> = NonNullable<Methods[M]['types']>[0]
/** The response, or one item of a stream. */
export type MethodResult<M extends AnyMethod> = NonNullable<Methods[M]['types']>[1]

export const methodNames = Object.keys(controlMethods) as readonly AnyMethod[]

export function isStream(method: AnyMethod): method is StreamMethod {
  return controlMethods[method].effect === 'stream'
}

export function traitsOf(method: StreamMethod): Extract<MethodTraits, { effect: 'stream' }>
export function traitsOf(method: AnyMethod): MethodTraits
export function traitsOf(method: AnyMethod): MethodTraits {
  return controlMethods[method] as MethodTraits
}

/** Delivers calls to a manager, either over a link or within the process. */
export interface ControlCaller {
  /** Aborts when the peer or client that makes the calls stops. */
  readonly stopping?: AbortSignal
  call<M extends UnaryMethod>(method: M, params: MethodParams<M>, head: CallHead): Promise<MethodResult<M>>
  stream<M extends StreamMethod>(
    method: M,
    params: MethodParams<M>,
    signal: AbortSignal | undefined,
    head?: StreamHead,
  ): AsyncIterable<MethodResult<M>>
}

/** The error for a write that may or may not have been applied. */
export function unknownOutcome(
  method: UnaryMethod,
  requestId: string,
  cause: unknown,
  reason = 'no response came',
): SkeinError<'ERR_SKEIN_OUTCOME_UNKNOWN'> {
  const message = `${method}: ${reason}; it may have happened. A retry with requestId ${requestId} is safe`
  return new SkeinError('ERR_SKEIN_OUTCOME_UNKNOWN', message, { requestId }, { cause })
}
