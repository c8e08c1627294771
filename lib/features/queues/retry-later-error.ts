import { isError, isSkeinError, SkeinError } from '../../base/errors.js'
import { transactionBytesMax } from '../../model/apps/kv.js'
import { levelFor } from '../../model/capabilities.js'
import { rejectUnknownOptions } from '../../protocol/contract/call-options.js'
import type { MethodParams } from '../../protocol/contract/control.js'
import { unexpectedOptionError } from '../coordination/duty-options.js'
import { errorText, stackText } from './error-text.js'
import { graphOf, type Wait, waitOf, waitOptions, weightOfGraph } from './graph.js'
import { dataOf, type KeyChanges, numberOf, type RequestWeight, tooLarge, weightOfKeys } from './input.js'
import type { RetryLaterOptions } from './types.js'

type End = Omit<MethodParams<'queues.exchange'>['ends'][number], 'id' | 'turn'>

/** Marks the class and its subclasses. `instanceof` would fail when two copies of skein are loaded. */
const mark = Symbol.for('skein.RetryLaterError')
const stepOf = Symbol.for('skein.step')
const label = 'RetryLaterError'

interface Step {
  readonly data: Uint8Array | undefined
  readonly wait: Wait | undefined
  readonly cause: unknown
}

/**
 * A handler throws this to put its job off, as when an API has responded with 429, or to end a step and wait for other jobs. That
 * uses no attempt, and is no failure. What the handler has staged with `commit` is applied in the same write.
 * @example
 * import { createQueue, RetryLaterError } from 'skein/queue'
 *
 * createQueue<string>(cluster, 'pings').work(async ({ data, signal }) => {
 *   const response = await fetch(data, { signal })
 *   if (response.status === 429) throw new RetryLaterError({ delayMs: 30_000 })
 * })
 */
export class RetryLaterError extends Error {
  /** `RetryLaterError`, unless a subclass sets its own name. */
  override name = 'RetryLaterError'
  /** The milliseconds after which the job may run again. */
  readonly delayMs: number

  /**
   * Takes `delayMs`, `after` or both.
   * @throws ERR_SKEIN_INVALID_OPTION, ERR_SKEIN_TOO_LARGE
   */
  constructor(o: RetryLaterOptions) {
    if (o?.delayMs === undefined && o?.after === undefined)
      throw unexpectedOptionError(label, 'delayMs', 'expected a time or jobs, as in { delayMs: 30_000 } or { after: [job] }', o)
    rejectUnknownOptions(label, o, ['delayMs', 'data', 'cause', ...waitOptions])
    const delayMs = numberOf(label, 'delayMs', o.delayMs, 0)
    const { cause } = o
    const step: Step = { data: o.data === undefined ? undefined : dataOf(label, o.data), wait: waitOf(label, o), cause }
    super(
      `the handler put the job off ${step.wait ? 'until other jobs have finished' : `for ${delayMs} ms`}`,
      cause === undefined ? {} : { cause },
    )
    this.delayMs = delayMs
    Object.defineProperty(this, stepOf, { value: step })
  }

  static {
    Object.defineProperty(RetryLaterError.prototype, mark, { value: true })
  }
}

/** @internal */
export function isRetryLater(error: unknown): error is RetryLaterError {
  return isError(error) && mark in error
}

/**
 * The outcome of an attempt that has thrown `error` after it staged `keys`.
 * @throws {SkeinError} ERR_SKEIN_TOO_LARGE, ERR_SKEIN_INVALID_OPTION
 * @internal
 */
export function postponementOf(error: RetryLaterError, keys: KeyChanges | undefined, namespace: string | undefined): End {
  const { data, wait, cause } = (error as { readonly [stepOf]?: Step })[stepOf] ?? {}
  const graph = graphOf(label, namespace, [wait])
  const stack = cause === undefined ? undefined : stackText(cause)
  const end: End = {
    outcome: 'released',
    delayMs: error.delayMs,
    ...(keys && { keys }),
    // Keys need a step too. An older leader rejects that, whereas it would silently drop the keys alone.
    ...((keys ?? data ?? graph ?? cause) !== undefined && { step: { ...(data && { data }), ...(graph && { graph }) } }),
    ...(cause !== undefined && { error: errorText(cause) }),
    ...(stack && { stack }),
  }
  const { bytes } = weightOfChanges(end)
  if (bytes <= transactionBytesMax) return end
  throw tooLarge(label, 'bytes of jobs, data and keys', bytes, transactionBytesMax, 'split the step, or give its jobs less data')
}

/**
 * The error for an attempt, if `error` has rejected a report because the cluster cannot store steps yet.
 * @internal
 */
export function stepRefusalOf(error: unknown): SkeinError | undefined {
  if (isSkeinError(error, 'ERR_SKEIN_PRECONDITION') && error.detail.reason === 'upgrade-required') return error
  // An older peer does not know the field.
  if (!isSkeinError(error, 'ERR_SKEIN_INVALID_OPTION') || !/^ends\.\d+\.step$/.test(error.detail.option)) return undefined
  const message = `${label} with after, data or a commit: this needs feature level ${levelFor('jobFlows')}; finish the cluster's upgrade, then retry the job`
  return new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'level', reason: 'upgrade-required' })
}

/** What an attempt's commit and step add to a request. @internal */
export function weightOfChanges({ keys, step }: End): RequestWeight {
  const ofKeys = weightOfKeys(keys)
  if (step === undefined) return ofKeys
  const { items, bytes } = weightOfGraph(step.graph)
  return { items: ofKeys.items + items, bytes: ofKeys.bytes + bytes + (step.data?.length ?? 0) }
}
