/** The RPC methods of the key-value store. */

import { askLeader } from '../../control/manager/api/follower-reads.js'
import type { CallContext, Handlers } from '../../control/manager/api/handlers.js'
import { ownCopy, pageOf, presentKey } from '../../control/manager/api/present/present.js'
import type { KeyValue } from '../../model/apps/kv.js'
import { defaultNamespace, type Visibility } from '../../model/tenants/namespace.js'
import type { kvMethods } from '../../protocol/contract/apps/kv.js'
import type { MethodParams } from '../../protocol/contract/control.js'
import { namespacesSeen } from '../../protocol/store/resources/namespace/queries.js'
import type { Store } from '../../protocol/store/store.js'
import type { StoreView } from '../../protocol/store/view.js'
import { kvWriteHandlers } from './writes.js'

/**
 * Reads hide keys that expired more than this long ago, because a new leader serves reads before it has deleted the keys that
 * expired during an outage. With a smaller margin, a read would often report a key as absent while a conditional write still
 * finds it.
 */
const overdueMs = 1_000

export function kvHandlers(store: Store): Handlers<keyof typeof kvMethods> {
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
    ...kvWriteHandlers(store),
    'kv.list': async (params, context) => {
      const { items, more } = pageOf(withoutOverdue(visibleKeys(store.view(), context, params)), params.limit)
      return { items: items.map(presentKey), version: store.view().version, stale: false, more }
    },
  }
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
