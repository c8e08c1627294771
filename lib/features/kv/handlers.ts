/** The RPC methods of the key-value store. */

import { SkeinError } from '../../base/errors.js'
import { retryClassOf } from '../../base/retry.js'
import { askLeader } from '../../control/manager/api/follower-reads.js'
import type { CallContext, Handlers } from '../../control/manager/api/handlers.js'
import { ownCopy, pageOf, presentKey } from '../../control/manager/api/present/present.js'
import { type CommandWriter, submissionOf } from '../../control/manager/api/writer.js'
import type { KeyValue } from '../../model/apps/kv.js'
import { defaultNamespace, inNamespace, type Visibility } from '../../model/tenants/namespace.js'
import type { kvMethods } from '../../protocol/contract/apps/kv.js'
import { invalidOption } from '../../protocol/contract/call-options.js'
import { type MethodParams, type UnaryMethod, unknownOutcome } from '../../protocol/contract/control.js'
import { fingerprintsOf } from '../../protocol/contract/fingerprint.js'
import type { Op } from '../../protocol/store/command.js'
import { namespacesSeen } from '../../protocol/store/resources/namespace/queries.js'
import type { Store } from '../../protocol/store/store.js'
import type { StoreView } from '../../protocol/store/view.js'
import { submitPuts } from './gathered-puts.js'

type KeyOp = Exclude<Extract<Op, { op: `kv.${string}` }>, { op: 'kv.expire' }>
type Transaction = MethodParams<'kv.transaction'>
/** Only the writes of a queue can increment. */
type Write = Transaction['writes'][number] & { readonly increment?: number }

/**
 * Reads hide keys that expired more than this long ago, because a new leader serves reads before it has deleted the keys that
 * expired during an outage. With a smaller margin, a read would often report a key as absent while a conditional write still
 * finds it.
 */
const overdueMs = 1_000

export function kvHandlers(store: Store, writer: CommandWriter): Handlers<keyof typeof kvMethods> {
  const unlessOverdue = (found: KeyValue | undefined): KeyValue | undefined =>
    found?.expiresAtMs !== undefined && found.expiresAtMs + overdueMs < store.time.peek() ? undefined : found
  const liveKey = (key: string, { namespace, onFollower }: CallContext): KeyValue | undefined => {
    const stored = store.view().key(key, namespace)
    if (onFollower === undefined || stored?.expiresAtMs === undefined) return unlessOverdue(stored)
    // Only the leader's clock expires keys. A follower's estimate of it may lag, but by less than `overdueMs`.
    if (!onFollower.knowsLeaderTime || stored.expiresAtMs <= store.time.peek()) throw askLeader
    return stored
  }
  function* withoutOverdue(keys: Iterable<KeyValue>): Generator<KeyValue> {
    for (const each of keys) if (unlessOverdue(each) !== undefined) yield each
  }
  const submit = (ops: readonly KeyOp[], context: CallContext): Promise<number> => {
    const { namespace } = context
    return writer.submit(namespace === defaultNamespace ? ops : ops.map((op) => ({ ...op, namespace })), context)
  }
  const resultOf = async (op: KeyOp, context: CallContext): Promise<number> => {
    const { result } = await store.submit([{ ...op, ...inNamespace(context.namespace) }], submissionOf(context))
    if (result !== undefined) return result
    throw invalidOption('requestId', `${op.op}: this requestId belongs to a different call; use a new id`, context.requestId)
  }
  return {
    'kv.get': async ({ key, stale }, context) => {
      // A stale read ignores expiry, because this manager may have missed a renewal of the key.
      const found = stale ? store.view().key(key, context.namespace) : liveKey(key, context)
      return found === undefined ? null : presentKey(found)
    },
    'kv.read': async ({ key }, context) => {
      const { value, version: keyVersion = 'absent', expiresAtMs } = liveKey(key, context) ?? {}
      return {
        value: value && ownCopy(value),
        version: store.view().version,
        keyVersion,
        ...(expiresAtMs !== undefined && { expiresAt: new Date(store.time.onWallClock(expiresAtMs)) }),
      }
    },
    'kv.transaction': async (changes, context) => await submit(transactionOps(changes), asPutIfOne(changes, context)),
    'kv.increment': (params, context) => resultOf({ op: 'kv.increment', ...params }, context),
    'kv.touch': async (params, context) => (await resultOf({ op: 'kv.touch', ...params }, context)) === 1,
    'kv.put': (params, context) => submit([{ op: 'kv.put', ...params }], context),
    'kv.puts': async ({ puts }, context) => responsesOf('kv.puts', await submitPuts(store, puts, context), context),
    'kv.delete': async ({ key, ifVersion }, context) => {
      // The condition is carried by a put in the same command. The command is atomic, and watchers see only the deletion.
      const condition: readonly KeyOp[] =
        ifVersion === undefined ? [] : [{ op: 'kv.put', key, value: new Uint8Array(), ifVersion }]
      await submit([...condition, { op: 'kv.delete', key }], context)
      return null
    },
    'kv.list': async (params, context) => {
      const { items, more } = pageOf(withoutOverdue(visibleKeys(store.view(), context, params)), params.limit)
      return { items: items.map(presentKey), version: store.view().version, stale: false, more }
    },
  }
}

/**
 * Clients send a put with a lifetime as a transaction. This adds the fingerprint of the plain put, so that both forms count as
 * the same request when a request id is reused.
 */
function asPutIfOne({ writes }: Transaction, context: CallContext): CallContext {
  const [only] = writes
  if (writes.length > 1 || only?.value === undefined || (only.ttlMs ?? only.lease) === undefined) return context
  const ofPut = fingerprintsOf('kv.put', { key: only.key, value: only.value })
  return { ...context, fingerprints: [...ofPut, ...(context.fingerprints ?? [])] }
}

/**
 * The matching keys in the caller's namespace or, with `seesAll`, in every namespace, `default` first. `after` and `afterIn` are
 * the last key of the previous page and its namespace. `start` is an inclusive lower bound.
 */
function* visibleKeys(
  view: StoreView,
  visibility: Visibility,
  { prefix, after, afterIn, start }: MethodParams<'kv.list'>,
): Generator<KeyValue> {
  function* keysIn(namespace: string, past: string | undefined): Generator<KeyValue> {
    const startsLater = start !== undefined && (past === undefined || past < start)
    const atStart = startsLater && start.startsWith(prefix) ? view.key(start, namespace) : undefined
    if (atStart !== undefined) yield atStart
    yield* view.keys(prefix, startsLater ? start : past, namespace)
  }
  const first = visibility.seesAll ? (afterIn ?? defaultNamespace) : visibility.namespace
  yield* keysIn(first, after)
  const later = namespacesSeen(view, visibility).slice(1)
  for (const namespace of later) if (first === defaultNamespace || namespace > first) yield* keysIn(namespace, undefined)
}

/**
 * Converts a batch's outcomes to one response each. If any failure is retryable, the whole call fails instead. The retry finds
 * the outcomes of the others by their request ids.
 */
export function responsesOf<Reply>(
  method: UnaryMethod,
  outcomes: readonly PromiseSettledResult<Reply>[],
  { requestId }: CallContext,
): (Reply | Pick<SkeinError, 'code' | 'message' | 'detail'>)[] {
  return outcomes.map((outcome) => {
    if (outcome.status === 'fulfilled') return outcome.value
    const error: unknown = outcome.reason
    if (!(error instanceof SkeinError)) throw error
    if (retryClassOf(error) === undefined) return { code: error.code, message: error.message, detail: error.detail }
    const isNoneWritten = outcomes.every((each) => each.status === 'rejected' && retryClassOf(each.reason) !== 'unknown')
    throw isNoneWritten ? error : unknownOutcome(method, requestId, error)
  })
}

export function transactionOps({ checks, writes }: Transaction): readonly KeyOp[] {
  return [...checks.map((check): KeyOp => ({ op: 'kv.check', ...check })), ...writes.flatMap(opsOf)]
}

function opsOf({ key, value, increment, ...lifetime }: Write): readonly KeyOp[] {
  if (increment !== undefined) return [{ op: 'kv.increment', key, by: increment, ...lifetime }]
  if (value === undefined) return [{ op: 'kv.delete', key }]
  const put: KeyOp = { op: 'kv.put', key, value }
  return lifetime.ttlMs === undefined && lifetime.lease === undefined ? [put] : [put, { op: 'kv.lifetime', key, ...lifetime }]
}
