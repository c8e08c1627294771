/**
 * Implements `kv.watch` in the client: the cluster's general change stream, filtered by a key prefix. It yields a `stale` event
 * whenever the stream has delivered nothing for too long.
 */

import { anySignal } from '../../base/async/any-signal.js'
import type { Clock } from '../../base/clock.js'
import { isSkeinError } from '../../base/errors.js'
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
  const changes = changesOf(caller, params, signal === undefined ? left.signal : anySignal([signal, left.signal]))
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

/** Managers before release 0.3.0 refuse `prefix`. They are asked for all keys, which are then filtered here. */
async function* changesOf(
  caller: ControlCaller,
  { prefix = '', ...rest }: Watch,
  signal: AbortSignal,
): AsyncGenerator<KeyChange, void> {
  let reached: Watch = rest
  for (const filter of [{ prefix }, {}]) {
    try {
      for await (const change of caller.stream('watch', { ...reached, ...filter }, signal)) {
        reached = { ...rest, since: change.version }
        const keyChange = keyChangeOf(change)
        if (!('key' in keyChange) || keyChange.key.startsWith(prefix)) yield keyChange
      }
      return
    } catch (error) {
      if (!isSkeinError(error, 'ERR_SKEIN_INVALID_OPTION') || !('prefix' in filter)) throw error
    }
  }
}

function keyChangeOf(change: Change): KeyChange {
  const { version } = change
  if (change.type === 'removed') return { type: 'removed', key: change.was.id, version, ...inNamespace(change.was.namespace) }
  if (change.type !== 'set') return change
  const { id: key, value, version: keyVersion, namespace }: KeyObject = change.object
  // Release 0.1.0 sends no values, so the reader has to list them.
  return value === undefined
    ? { type: 'resync', version }
    : withPrintableValue({ type: 'set', key, value, version, keyVersion, ...inNamespace(namespace) })
}
