/** The writes of the key-value store: the operations and the result of each RPC method. */

import type { Handlers } from '../../control/manager/api/handlers.js'
import { smallWriteHandlers } from '../../control/manager/api/small-writes.js'
import { supports } from '../../model/capabilities.js'
import { invalidOption } from '../../protocol/contract/call-options.js'
import type { MethodParams } from '../../protocol/contract/control.js'
import { fingerprintsOf } from '../../protocol/contract/fingerprint.js'
import type { Op } from '../../protocol/store/command.js'
import { levelRejection } from '../../protocol/store/level-reached.js'
import type { AcceptedOutcome, Store } from '../../protocol/store/store.js'

type KeyOp = Exclude<Extract<Op, { op: `kv.${string}` }>, { op: 'kv.expire' | 'kv.count' }>
type Transaction = MethodParams<'kv.transaction'>
/** Only the writes of a queue can increment. */
type Write = Transaction['writes'][number] & { readonly increment?: number }
type WriteMethod = 'kv.put' | 'kv.delete' | 'kv.transaction' | 'kv.increment' | 'kv.count' | 'kv.touch'

export function kvWriteHandlers(store: Store): Handlers<WriteMethod | 'kv.writes' | 'kv.puts'> {
  const handlers = smallWriteHandlers<WriteMethod, 'kv.writes'>(store, 'kv.writes', {
    'kv.put': { ops: (params) => [{ op: 'kv.put', ...params }], result: ({ version }) => version },
    'kv.delete': { ops: deleteOps, result: () => null },
    'kv.transaction': { ops: transactionOps, aliases: asPutIfOne, result: ({ version }) => version },
    'kv.increment': {
      ops: (params) => [{ op: 'kv.increment', ...params }],
      result: (outcome, _, { requestId }) => resultOf('kv.increment', outcome, requestId),
    },
    'kv.count': {
      ops(params) {
        const ops = [{ op: 'kv.count', ...params }] as const
        // The store would wait for the level to rise, but the caller has another way to count.
        const view = store.view()
        if (!supports(view.cluster, 'cappedCounts')) throw levelRejection(view.cluster, view.nodes(), ops)?.error
        return ops
      },
      result(outcome, { key }, { namespace, requestId }) {
        const before = resultOf('kv.count', outcome, requestId)
        const expiresAtMs = store.view().key(key, namespace)?.expiresAtMs
        return expiresAtMs === undefined ? { before } : { before, expiresAtMs: store.time.onWallClock(expiresAtMs) }
      },
    },
    'kv.touch': {
      ops: (params) => [{ op: 'kv.touch', ...params }],
      result: (outcome, _, { requestId }) => resultOf('kv.touch', outcome, requestId) === 1,
    },
  })
  return {
    ...handlers,
    'kv.puts': ({ puts }, context) =>
      handlers['kv.writes']({ writes: puts.map(([id, key, value]) => [id, 'kv.put', { key, value }]) }, context),
  }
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

/** The condition is carried by a put in the same command. The command is atomic, and watchers see only the deletion. */
function deleteOps({ key, ifVersion }: MethodParams<'kv.delete'>): readonly KeyOp[] {
  const deletion: KeyOp = { op: 'kv.delete', key }
  return ifVersion === undefined ? [deletion] : [{ op: 'kv.put', key, value: new Uint8Array(), ifVersion }, deletion]
}

/** Clients send a put with a lifetime as a transaction. Both forms count as the same request when a request id is reused. */
function asPutIfOne({ writes }: Transaction): readonly number[] {
  const [only] = writes
  if (writes.length > 1 || only?.value === undefined || (only.ttlMs ?? only.lease) === undefined) return []
  return fingerprintsOf('kv.put', { key: only.key, value: only.value })
}

function resultOf(method: WriteMethod, { result }: AcceptedOutcome, requestId: string): number {
  if (result !== undefined) return result
  throw invalidOption('requestId', `${method}: this requestId belongs to a different call; use a new id`, requestId)
}
