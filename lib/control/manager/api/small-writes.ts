/**
 * Builds the handlers of small writes, which arrive alone or in a batch (see `WriteBatcher`). One description of a write serves
 * both, so that its result does not depend on how it was sent.
 */

import { SkeinError } from '../../../base/errors.js'
import { retryClassOf } from '../../../base/retry.js'
import { defaultNamespace } from '../../../model/tenants/namespace.js'
import type { WriteRejection } from '../../../protocol/contract/apps/batched-writes.js'
import { invalidOption } from '../../../protocol/contract/call-options.js'
import { type MethodParams, type MethodResult, type UnaryMethod, unknownOutcome } from '../../../protocol/contract/control.js'
import { fingerprintsOf } from '../../../protocol/contract/fingerprint.js'
import { readParams } from '../../../protocol/contract/read-params.js'
import type { Op } from '../../../protocol/store/command.js'
import type { AcceptedOutcome, Store } from '../../../protocol/store/store.js'
import type { RequestedWrite } from '../../../protocol/store/write-run.js'
import type { CallContext, Handlers } from './handlers.js'
import { requestIdIn } from './visibility.js'
import { fenced, submissionOf } from './writer.js'

type Request = Pick<CallContext, 'namespace' | 'requestId'>

export interface SmallWrite<Params, Result> {
  /** The caller's namespace is added to them. */
  ops(params: Params): readonly Op[]
  /** The fingerprints of other calls that count as the same request. */
  aliases?(params: Params): readonly number[]
  result(outcome: AcceptedOutcome, params: Params, request: Request): Result
  /** Adds to the error of a refused write. */
  explain?(error: unknown, params: Params, request: Request): unknown
}

export type SmallWrites<Methods extends UnaryMethod> = { readonly [M in Methods]: SmallWrite<MethodParams<M>, MethodResult<M>> }

type AnyWrite = SmallWrite<unknown, unknown>

interface Planned extends RequestedWrite, Request {
  readonly write: AnyWrite
  readonly params: unknown
}

/** Returns a handler for each write, and one for the method that carries a batch of them. */
export function smallWriteHandlers<Methods extends UnaryMethod, Batch extends 'kv.writes' | 'claims.writes'>(
  store: Store,
  batchMethod: Batch,
  table: SmallWrites<Methods>,
): Handlers<Methods | Batch> {
  const writes = new Map(Object.entries(table) as [string, AnyWrite][])
  const alone = (write: AnyWrite) => async (params: unknown, context: CallContext) => {
    const { namespace, requestId, fingerprints = [] } = context
    const planned = plan(write, params, namespace, requestId, fingerprints)
    const options = { ...submissionOf(context), fingerprints: planned.fingerprints }
    let outcome: AcceptedOutcome
    try {
      outcome = await store.submit(fenced(store.view(), planned.ops, context), options)
    } catch (error) {
      throw write.explain?.(error, params, planned) ?? error
    }
    return write.result(outcome, params, planned)
  }
  const planOf = ([id, name, input]: MethodParams<'kv.writes'>['writes'][number], namespace: string): Planned => {
    const write = writes.get(name)
    if (write === undefined) throw invalidOption('method', `${batchMethod} cannot carry ${name.slice(0, 80)}`, undefined)
    const params = readParams(name as Methods, input)
    return plan(write, params, namespace, requestIdIn(store.view(), namespace, id), fingerprintsOf(name as Methods, params))
  }
  const together = async (batch: MethodParams<'kv.writes'>, context: CallContext) => {
    const plans = batch.writes.map((each) => settle(() => planOf(each, context.namespace)))
    const valid = plans.filter((each) => each.status === 'fulfilled').map(({ value }) => value)
    const outcomes = (await store.submitAll(valid, submissionOf(context))).values()
    const results = plans.map((each) =>
      each.status === 'rejected' ? each : resultOf(each.value, outcomes.next().value as PromiseSettledResult<AcceptedOutcome>),
    )
    return responsesOf(batchMethod, results, context)
  }
  const handlers = Object.fromEntries([...writes].map(([name, write]) => [name, alone(write)]))
  return { ...handlers, [batchMethod]: together } as unknown as Handlers<Methods | Batch>
}

/**
 * Converts a batch's outcomes to one response each. If any failure is retryable, the whole call fails instead. The retry finds
 * the outcomes of the others by their request ids.
 */
export function responsesOf<Reply>(
  method: UnaryMethod,
  outcomes: readonly PromiseSettledResult<Reply>[],
  { requestId }: CallContext,
): (Reply | WriteRejection)[] {
  return outcomes.map((outcome) => {
    if (outcome.status === 'fulfilled') return outcome.value
    const error: unknown = outcome.reason
    if (!(error instanceof SkeinError)) throw error
    if (retryClassOf(error) === undefined) return { code: error.code, message: error.message, detail: error.detail }
    const isNoneWritten = outcomes.every((each) => each.status === 'rejected' && retryClassOf(each.reason) !== 'unknown')
    throw isNoneWritten ? error : unknownOutcome(method, requestId, error)
  })
}

function plan(write: AnyWrite, params: unknown, namespace: string, requestId: string, own: readonly number[]): Planned {
  const ops = namespace === defaultNamespace ? write.ops(params) : write.ops(params).map((op) => ({ ...op, namespace }))
  const fingerprints = write.aliases?.(params).concat(own) ?? own
  return { requestId, fingerprints, ops, namespace, write, params }
}

function resultOf(planned: Planned, outcome: PromiseSettledResult<AcceptedOutcome>): PromiseSettledResult<unknown> {
  const { write, params } = planned
  if (outcome.status === 'fulfilled') return settle(() => write.result(outcome.value, params, planned))
  return { status: 'rejected', reason: write.explain?.(outcome.reason, params, planned) ?? outcome.reason }
}

function settle<T>(action: () => T): PromiseSettledResult<T> {
  try {
    return { status: 'fulfilled', value: action() }
  } catch (reason) {
    return { status: 'rejected', reason }
  }
}
