/** The verbs of the key-value store. */

import { SkeinError } from '../../base/errors.js'
import { retryClassOf } from '../../base/retry.js'
import { invalidOption } from '../../contract/call-options.js'
import { type Params, type Result, unknownOutcome } from '../../contract/control.js'
import type { kvVerbs } from '../../contract/kv.js'
import type { Op } from '../../store/command.js'
import type { Store } from '../../store/store.js'
import type { CallContext, Handlers } from './handlers.js'
import { ownCopy, pageOf, presentKey } from './present.js'
import { submissionOf, type Writer } from './writer.js'

export function kvHandlers(store: Store, { submit }: Writer): Handlers<keyof typeof kvVerbs> {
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
    'kv.transaction': async ({ checks, writes }, context) =>
      await submit([...checks.map((check): Op => ({ op: 'kv.check', ...check })), ...writes.flatMap(opsOf)], context),
    'kv.increment': async (params, context) => {
      const { result } = await store.submit([{ op: 'kv.increment', ...params }], submissionOf(context))
      if (result !== undefined) return result
      throw invalidOption(
        'requestId',
        'kv.increment: this requestId belongs to a different call; use a new id',
        context.requestId,
      )
    },
    'kv.put': (params, context) => submit([{ op: 'kv.put', ...params }], context),
    'kv.puts': async ({ puts }, context) => {
      // Without the signal: aborting cannot undo a proposal, and Node warns of so many listeners.
      const { signal: _, ...shared } = context
      const submitted = puts.map(([requestId, key, value]) => submit([{ op: 'kv.put', key, value }], { ...shared, requestId }))
      return answersOf(await Promise.allSettled(submitted), context)
    },
    'kv.delete': async ({ key, ifVersion }, context) => {
      // A put carries the condition, in the same command: all operations happen or none, and watchers hear only of the deletion.
      const condition: readonly Op[] = ifVersion === undefined ? [] : [{ op: 'kv.put', key, value: new Uint8Array(), ifVersion }]
      await submit([...condition, { op: 'kv.delete', key }], context)
      return null
    },
    'kv.list': async ({ prefix, after }) => {
      const { items, more } = pageOf(store.view().keys(prefix, after))
      return { items: items.map(presentKey), version: store.view().version, stale: false, more }
    },
  }
}

/** If one put may be retried, the whole call fails. The retry finds the outcomes of the others by their request ids. */
function answersOf(outcomes: readonly PromiseSettledResult<number>[], { requestId }: CallContext): Result<'kv.puts'> {
  return outcomes.map((outcome) => {
    if (outcome.status === 'fulfilled') return outcome.value
    const error: unknown = outcome.reason
    if (!(error instanceof SkeinError)) throw error
    if (retryClassOf(error) === undefined) return { code: error.code, message: error.message, detail: error.detail }
    const isNoneWritten = outcomes.every((each) => each.status === 'rejected' && retryClassOf(each.reason) !== 'unknown')
    throw isNoneWritten ? error : unknownOutcome('kv.puts', requestId, error)
  })
}

function opsOf({ key, value, ...lifetime }: Params<'kv.transaction'>['writes'][number]): readonly Op[] {
  if (value === undefined) return [{ op: 'kv.delete', key }]
  const put: Op = { op: 'kv.put', key, value }
  return lifetime.ttlMs === undefined && lifetime.lease === undefined ? [put] : [put, { op: 'kv.lifetime', key, ...lifetime }]
}
