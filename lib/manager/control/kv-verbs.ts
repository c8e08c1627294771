/** The verbs of the key-value store. */

import { SkeinError } from '../../base/errors.js'
import { retryClassOf } from '../../base/retry.js'
import type { CallHead } from '../../contract/call.js'
import { invalidOption } from '../../contract/call-options.js'
import { type ControlVerbs, unknownOutcome, type Verb } from '../../contract/control.js'
import type { WireWrite } from '../../contract/state-verbs.js'
import type { Op } from '../../store/command.js'
import type { Store } from '../../store/store.js'
import { ownCopy, pageOf, presentKey } from './present.js'
import type { Handlers, Writer } from './writer.js'

export function kvVerbs(store: Store, { submit }: Writer): Handlers<Extract<Verb, `kv.${string}`>> {
  return {
    'kv.get': async ({ key }) => {
      const found = store.view().key(key)
      return found === undefined ? null : presentKey(found)
    },
    'kv.read': async ({ key }) => {
      const { value, version: keyVersion = 'absent', expiresAtMs } = store.view().key(key) ?? {}
      return {
        value: value && ownCopy(value),
        version: store.view().version,
        keyVersion,
        ...(expiresAtMs !== undefined && { expiresAt: new Date(store.time.onWallClock(expiresAtMs)) }),
      }
    },
    'kv.transaction': async ({ checks, writes }, head) =>
      await submit([...checks.map((check): Op => ({ op: 'kv.check', ...check })), ...writes.flatMap(opsOf)], head),
    'kv.increment': async (params, head) => {
      const { result } = await store.submit([{ op: 'kv.increment', ...params }], { ...head, by: head.by ?? 'client' })
      if (result !== undefined) return result
      throw invalidOption('requestId', 'kv.increment: this requestId belongs to a different call; use a new id', head.requestId)
    },
    'kv.put': (params, head) => submit([{ op: 'kv.put', ...params }], head),
    'kv.puts': async ({ puts }, head) => {
      // Without the signal: aborting cannot undo a proposal, and Node warns of so many listeners.
      const { signal: _, ...shared } = head
      const submitted = puts.map(([requestId, key, value]) => submit([{ op: 'kv.put', key, value }], { ...shared, requestId }))
      return answersOf(await Promise.allSettled(submitted), head)
    },
    'kv.delete': async ({ key, ifVersion }, head) => {
      // A put carries the condition, in the same command: all operations happen or none, and watchers hear only of the deletion.
      const condition: readonly Op[] = ifVersion === undefined ? [] : [{ op: 'kv.put', key, value: new Uint8Array(), ifVersion }]
      await submit([...condition, { op: 'kv.delete', key }], head)
      return null
    },
    'kv.list': async ({ prefix, after }) => {
      const { items, more } = pageOf(store.view().keys(prefix, after))
      return { items: items.map(presentKey), version: store.view().version, stale: false, more }
    },
  }
}

/** If one put may be retried, the whole call fails. The retry finds the outcomes of the others by their request ids. */
function answersOf(outcomes: readonly PromiseSettledResult<number>[], { requestId }: CallHead): ControlVerbs['kv.puts'][1] {
  return outcomes.map((outcome) => {
    if (outcome.status === 'fulfilled') return outcome.value
    const error: unknown = outcome.reason
    if (!(error instanceof SkeinError)) throw error
    if (retryClassOf(error) === undefined) return { code: error.code, message: error.message, detail: error.detail }
    const isNoneWritten = outcomes.every((each) => each.status === 'rejected' && retryClassOf(each.reason) !== 'unknown')
    throw isNoneWritten ? error : unknownOutcome('kv.puts', requestId, error)
  })
}

function opsOf({ key, value, ...lifetime }: WireWrite): readonly Op[] {
  if (value === undefined) return [{ op: 'kv.delete', key }]
  const put: Op = { op: 'kv.put', key, value }
  return lifetime.ttlMs === undefined && lifetime.lease === undefined ? [put] : [put, { op: 'kv.lifetime', key, ...lifetime }]
}
