/**
 * Applies the key-value checks and writes that an app commits atomically with adding or completing a queue job. Runs on every
 * manager, as part of the job's Raft command. Pure.
 */
import { SkeinError } from '../../../../base/errors.js'
import { array, bytes, integer, natural, object, optional, type Read, type Reader, string } from '../../../../base/wire/decode.js'
import { inNamespace } from '../../../../model/tenants/namespace.js'
import type { StoreDraft } from '../../draft.js'
import { kvOps } from '../kv/ops.js'

const version: Reader<number | 'absent'> = (value, path) => (value === 'absent' ? value : natural(value, path))

export const keyChanges = object({
  checks: array(object({ key: string, version: optional(version), value: optional(bytes) })),
  /** Without `value` and `increment`, the key is deleted. */
  writes: array(object({ key: string, value: optional(bytes), increment: optional(integer), ttlMs: optional(natural) })),
})
export type KeyChanges = Read<typeof keyChanges>

/** @throws {SkeinError} as the operations on keys */
export function changeKeys(draft: StoreDraft, { checks, writes }: KeyChanges, namespace: string | undefined): void {
  const where = inNamespace(namespace)
  for (const check of checks) kvOps['kv.check'].apply(draft, { ...check, ...where })
  for (const { key, value, increment, ...lifetime } of writes) {
    if (increment !== undefined) kvOps['kv.increment'].apply(draft, { key, by: increment, ...lifetime, ...where })
    else if (value === undefined) kvOps['kv.delete'].apply(draft, { key, ...where })
    else {
      kvOps['kv.put'].apply(draft, { key, value, ...where })
      if (lifetime.ttlMs !== undefined) kvOps['kv.lifetime'].apply(draft, { key, ...lifetime, ...where })
    }
  }
}

/**
 * Makes all the changes, or makes none and returns the reason. The reason is stored in the replicated state, so it must not
 * include error messages that another skein version may reword.
 */
export function tryToChangeKeys(
  draft: StoreDraft,
  { checks, writes }: KeyChanges,
  namespace: string | undefined,
): string | undefined {
  let step = ''
  try {
    // `part` is a nested transaction: if it throws, only its own writes are undone.
    draft.part((part) => {
      for (const check of checks) {
        step = `the check of key ${check.key} failed`
        changeKeys(part, { checks: [check], writes: [] }, namespace)
      }
      for (const write of writes) {
        step = `the write of key ${write.key} was refused`
        changeKeys(part, { checks: [], writes: [write] }, namespace)
      }
    })
    return undefined
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error
    return `${step} (${error.code})`
  }
}
