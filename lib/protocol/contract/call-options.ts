/**
 * Validates the options of a public call in the caller's process, and turns them into a `CallHead`: the request id, timeout and
 * signal that accompany the call's parameters. Unknown options are rejected, because a misspelt one would otherwise be silently
 * ignored.
 */
import { nanoid } from 'nanoid'
import type { Clock } from '../../base/clock.js'
import { invalidOption, listenerOf, rejectUnknownOptions } from '../../model/options.js'
import type { Call, CallHead } from './call.js'
import { deadlineMsMax, requestIdCharsMax } from './call.js'

export { invalidOption, rejectUnknownOptions }

/** The fence identifies the stack deploy or removal that a write belongs to. A symbol keeps it out of the public options. */
const fenceKey = Symbol('fence')
type FencedCall = Call & { readonly [fenceKey]?: CallHead['deploy'] }

const defaultDeadlineMs = 10_000
/** Every call accepts these options even if it does not use them, because programs share one object between calls. */
export const sharedOptions = ['signal', 'deadlineMs', 'requestId', 'onWarning'] as const satisfies readonly (keyof Call)[]

/**
 * Validates a call's options and fills in the defaults.
 * @param own the options this call accepts besides the shared options
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION
 */
export function headOf(
  call: string,
  o: FencedCall | undefined,
  own: readonly string[] = [],
  newId: () => string = nanoid,
): CallHead {
  if (o === undefined || o === null) return { requestId: newId(), deadlineMs: defaultDeadlineMs }
  rejectUnknownOptions(call, o, [...sharedOptions, ...own])
  const deadlineMs = o.deadlineMs ?? defaultDeadlineMs
  const requestId = o.requestId ?? newId()
  if (!(deadlineMs > 0 && deadlineMs <= deadlineMsMax)) {
    const message = `deadlineMs: expected milliseconds above 0, at most ${deadlineMsMax}, got ${deadlineMs}`
    throw invalidOption('deadlineMs', message, deadlineMs)
  }
  // A list or a buffer has a length too, and would make the leader reject the whole batch that carries this call.
  if (typeof requestId !== 'string')
    throw invalidOption('requestId', `requestId: expected a string, got ${typeof requestId}`, undefined)
  if (!(requestId.length > 0 && requestId.length <= requestIdCharsMax)) {
    const message = `requestId: expected 1 to ${requestIdCharsMax} characters, got ${requestId.length}`
    throw invalidOption('requestId', message, requestId)
  }
  return { requestId, deadlineMs, ...signalOf(o), ...(o[fenceKey] && { deploy: o[fenceKey] }) }
}

/** Marks a call as a write that belongs to the given deploy. */
export function withFence(o: Call, fence: CallHead['deploy']): FencedCall {
  return fence === undefined ? o : { ...o, [fenceKey]: fence }
}

export function signalOf(o: Call | undefined): Pick<CallHead, 'signal'> {
  return o?.signal === undefined ? {} : { signal: o.signal }
}

/** The options for a step that has its own deadline. */
export function stepOf(o: FencedCall | undefined, deadlineMs: number): Call {
  return { ...withoutRequestId(o), deadlineMs }
}

/** Options for one step of a compound call. Each step needs its own request id. */
export function withoutRequestId(o: FencedCall | undefined): Call {
  return withFence(
    { ...signalOf(o), ...listenerOf(o), ...(o?.deadlineMs !== undefined && { deadlineMs: o.deadlineMs }) },
    o?.[fenceKey],
  )
}

/** Returns a function that gives `head` with its timeout reduced to the time remaining. */
export function countdown(clock: Clock, head: CallHead): () => CallHead {
  const endMs = clock.now() + head.deadlineMs
  return () => ({ ...head, deadlineMs: Math.max(1, endMs - clock.now()) })
}
