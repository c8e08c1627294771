/**
 * A starting manager accepts links before it has loaded its tables, and relays control calls as a worker would. If no other
 * manager responds, such a call would retry until its deadline and a watch for ever. This file hands them to the local manager.
 */
import { once, setMaxListeners } from 'node:events'
import { SkeinError } from '../../base/errors.js'
import { isInconclusive } from '../../control/client/connection/link-caller.js'
import type { RpcHandler } from '../../overlay/transport/index.js'
import { wireNameOf } from '../../protocol/contract/authorize.js'
import { isStream, methodNames, traitsOf, type UnaryMethod, unknownOutcome } from '../../protocol/contract/control.js'
import { callEnvelopeSchema } from '../../protocol/contract/envelope.js'
import { readParameters } from '../rpc/read-parameters.js'

type Context = Parameters<RpcHandler>[1]

/**
 * Wraps the control handlers until `opened` aborts, which means that the local manager has opened. Then each unanswered call runs
 * again, under the same request id.
 */
export function repeatEarlyCalls(handlers: Map<string, RpcHandler>, opened: AbortSignal): void {
  setMaxListeners(0, opened)
  const wrap = (method: string, early: (run: Run, context: Context, value: unknown) => ReturnType<RpcHandler>): void => {
    const handler = handlers.get(method) as RpcHandler
    handlers.set(method, (value, context) => early((each) => handler(value, each), context, value))
    opened.addEventListener('abort', () => handlers.set(method, handler), { once: true })
  }
  for (const method of methodNames) {
    if (isStream(method)) wrap(wireNameOf(method), (run, context) => earlyStream(run, context, opened))
    else wrap(wireNameOf(method), (run, context, value) => earlyCall(run, context, opened, method, value))
  }
  wrap('join.credential', rejectEarly)
}

type Run = (context: Context) => ReturnType<RpcHandler>

async function earlyCall(
  run: Run,
  context: Context,
  opened: AbortSignal,
  method: UnaryMethod,
  envelope: unknown,
): Promise<unknown> {
  await delayIfFromManager(context, opened)
  if (opened.aborted) return await run(context)
  try {
    return await run(withAbortSignal(context, opened))
  } catch (error) {
    if (!opened.aborted || context.signal.aborted) throw error
  }
  try {
    return await run(context)
  } catch (error) {
    // The first run may have reached a leader.
    if (traitsOf(method).effect === 'read' || !isInconclusive(error)) throw error
    throw unknownOutcome(method, readParameters(callEnvelopeSchema, envelope).requestId, error)
  }
}

/** Rejects with ERR_SKEIN_NOT_LEADER, which makes a client try its other addresses. */
function rejectEarly(): Promise<never> {
  const message = 'this manager is still starting; try again in a moment, or ask another manager'
  return Promise.reject(new SkeinError('ERR_SKEIN_NOT_LEADER', message, { leader: undefined }))
}

/** A stream that another manager has begun to answer stays with that manager. */
async function* earlyStream(run: Run, context: Context, opened: AbortSignal): AsyncGenerator {
  await delayIfFromManager(context, opened)
  if (opened.aborted) return yield* run(context) as AsyncIterable<unknown>
  const unanswered = new AbortController()
  let hasResponse = false
  opened.addEventListener('abort', () => hasResponse || unanswered.abort(), { once: true })
  for await (const item of run(withAbortSignal(context, unanswered.signal)) as AsyncIterable<unknown>) {
    if (unanswered.signal.aborted) break
    hasResponse = true
    yield item
  }
  if (unanswered.signal.aborted) yield* run(context) as AsyncIterable<unknown>
}

/**
 * Delays another manager's call until this manager has opened. If it were relayed, two starting managers would pass it back and
 * forth without pause.
 */
async function delayIfFromManager({ identity }: Context, opened: AbortSignal): Promise<void> {
  if (identity.role === 'manager' && !opened.aborted) await once(opened, 'abort')
}

function withAbortSignal({ identity, link, binding, deadlineMs, chunks, signal }: Context, end: AbortSignal): Context {
  return { identity, link, binding, deadlineMs, chunks, signal: AbortSignal.any([signal, end]) }
}
