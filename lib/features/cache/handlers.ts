/**
 * The leader's RPC handlers for the cache. Entries are kept only in the leader's memory, and are dropped when its Raft term ends.
 */

import { makeId } from '../../base/ids.js'
import { setImmediate } from '../../base/timers.js'
import type { Handlers } from '../../control/manager/api/handlers.js'
import type { FeatureDeps } from '../../control/manager/feature-list.js'
import { cacheBytesRange, isScan } from '../../model/apps/cache.js'
import { defaultNamespace, type NamespaceRef, namespaceOf } from '../../model/tenants/namespace.js'
import type { cacheMethods } from '../../protocol/contract/apps/cache.js'
import { footprintOf } from '../../protocol/store/footprint.js'
import { findNamespace } from '../../protocol/store/resources/namespace/queries.js'
import { TermCache } from './term-cache.js'

export type CacheDeps = Pick<
  FeatureDeps,
  'clock' | 'random' | 'store' | 'writer' | 'leading' | 'term' | 'linearizable' | 'leaderWaitMs' | 'notLeader'
> &
  Partial<Pick<FeatureDeps, 'memory' | 'node'>>

const tidyEveryMs = 1_000
const defaultNamespaceRef: NamespaceRef = { id: '', name: defaultNamespace }

export function cacheHandlers(deps: CacheDeps): Handlers<keyof typeof cacheMethods> {
  const { clock, store } = deps
  let current: TermCache | undefined
  let scans = Promise.resolve()
  const cacheBytes = (): number => store.view().cluster?.cacheBytes ?? cacheBytesRange.usual
  let fittingBytes = Number.POSITIVE_INFINITY
  /** The entries are in the leader's heap, and take at most a third of what the app and the tables leave free. */
  const measure = (): void => {
    const memory = deps.memory?.of(deps.node ?? '')
    if (memory === undefined) return
    const otherBytes = Math.max(0, memory.otherHeapBytes - (current?.sizeBytes ?? 0))
    const freeBytes = memory.heapLimitBytes - otherBytes - footprintOf(store.view()).heapBytes
    fittingBytes = Math.max(cacheBytesRange.least, Math.floor(freeBytes / 3))
  }
  const bytesMax = (): number => Math.min(cacheBytes(), fittingBytes)
  const exists = ({ id, name }: NamespaceRef): boolean => name === defaultNamespace || store.view().namespace(name)?.id === id
  const tidy = (): void => {
    measure()
    current?.tidy(exists, bytesMax(), clock.now())
  }
  /**
   * Gives each key scan its own turn of the event loop. One confirmation of leadership can unblock the scans of many callers,
   * which together would delay heartbeats.
   */
  const awaitScanTick = (): Promise<void> => {
    scans = scans.then(() => setImmediate())
    return scans
  }
  const open = (term: AbortSignal): TermCache => {
    measure()
    const cancel = clock.every(tidyEveryMs, tidy)
    term.addEventListener('abort', () => {
      cancel()
      current = undefined
    })
    return new TermCache(makeId(deps.random))
  }
  return {
    'cache.batch': async (batch, { namespace, deadlineMs, witness }) => {
      const term = deps.term()
      // A deposed leader would serve values that its successor has replaced, and would acknowledge deletes in vain.
      await deps.linearizable(Math.min(deadlineMs, deps.leaderWaitMs), witness)
      if (batch.ops.some(isScan)) await awaitScanTick()
      if (term.aborted || !deps.leading()) throw deps.notLeader()
      const owner =
        namespace === defaultNamespace ? defaultNamespaceRef : { id: findNamespace(store.view(), namespace).id, name: namespace }
      current ??= open(term)
      return current.run(owner, batch, bytesMax(), clock.now())
    },
    'caches.status': async (_, { namespace, isClusterWide }) => {
      tidy()
      const items = current?.usage().filter((usage) => isClusterWide || namespaceOf(usage) === namespace) ?? []
      return { cacheBytes: cacheBytes(), items }
    },
    'caches.configure': async (settings, context) => {
      await deps.writer.submit([{ op: 'cache.configure', ...settings }], context)
      return null
    },
  }
}
