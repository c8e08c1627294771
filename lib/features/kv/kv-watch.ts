/**
 * Implements `kv.watch` in the client: the cluster's general change stream, filtered by a key prefix. It yields a `stale` event
 * whenever the stream has delivered nothing for too long.
 */

import type { Clock } from '../../base/clock.js'
import { settlesWithin } from '../../base/pause.js'
import { inNamespace } from '../../model/tenants/namespace.js'
import type { KeyChange } from '../../protocol/contract/apps/kv.js'
import type { ControlCaller, MethodParams } from '../../protocol/contract/control.js'
import type { Change, KeyObject } from '../../protocol/contract/watch.js'
import { withPrintableValue } from './printable.js'

type Watch = MethodParams<'watch'>

/** Managers send a heartbeat every 10 s. The rest allows for a slow connection. */
const silenceMs = 15_000

export async function* watchKeys(
  caller: ControlCaller,
  clock: Clock,
  params: Watch,
  signal: AbortSignal | undefined,
): AsyncGenerator<KeyChange> {
  const left = new AbortController()
  const changes = changesOf(caller, params, signal === undefined ? left.signal : AbortSignal.any([signal, left.signal]))
  let version = params.since ?? 0
  try {
    for (;;) {
      const next = changes.next()
      while (!(await settlesWithin(next, clock, silenceMs))) yield { type: 'stale', version }
      const { done, value } = await next
      if (done) return
      version = value.version
      yield value
    }
  } finally {
    left.abort()
    void changes.return().catch(() => undefined) // not awaited: a link that hangs must not hold up the reader
  }
}

async function* changesOf(caller: ControlCaller, params: Watch, signal: AbortSignal): AsyncGenerator<KeyChange, void> {
  for await (const change of caller.stream('watch', params, signal)) yield keyChangeOf(change)
}

function keyChangeOf(change: Change): KeyChange {
  const { version } = change
  if (change.type === 'removed') return { type: 'removed', key: change.was.id, version, ...inNamespace(change.was.namespace) }
  if (change.type !== 'set') return change
  const { id: key, value = new Uint8Array(), version: keyVersion, namespace }: KeyObject = change.object
  return withPrintableValue({ type: 'set', key, value, version, keyVersion, ...inNamespace(namespace) })
}
