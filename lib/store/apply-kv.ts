/** Applies operations on the key-value table. Pure. */
import { SkeinError } from '../base/errors.js'
import type { Op } from '../model/command.js'
import type { Draft } from './draft.js'

/** Longest key, in bytes of UTF-8. */
export const keyBytesMax = 512
/** Largest value of a key. */
export const valueBytesMax = 1024 * 1024
/** The limit on all keys and values together. Every manager holds them in memory. */
export const allKeysBytesMax = 512 * 1024 * 1024

type OpOf<Name extends Op['op']> = Extract<Op, { op: Name }>

export function putKey(draft: Draft, { key, value, ifVersion }: OpOf<'kv.put'>): void {
  refuseOver('key', Buffer.byteLength(key), keyBytesMax)
  refuseOver('value', value.byteLength, valueBytesMax)
  if (key === '')
    throw new SkeinError('ERR_SKEIN_INVALID_OPTION', 'key: expected at least one character, got ""', { option: 'key', got: key })
  const version = draft.tables.key(key)?.version
  if (ifVersion !== undefined && ifVersion !== (version ?? 'absent')) {
    const words = `key ${key}: expected ${describeVersion(ifVersion)}, but it is ${describeVersion(version ?? 'absent')}; read it again`
    const expected = ifVersion === 'absent' ? 0 : ifVersion
    throw new SkeinError('ERR_SKEIN_VERSION_CONFLICT', words, {
      expected,
      current: version === undefined ? undefined : { id: key, version },
    })
  }
  const grownBytes = value.byteLength - (draft.tables.key(key)?.value.byteLength ?? -Buffer.byteLength(key))
  if (grownBytes > 0) refuseOver('all keys together', draft.tables.keysBytes + grownBytes, allKeysBytesMax)
  draft.write({ kind: 'kv', key, record: { key, value, version: draft.version } })
}

/** Deleting a missing key succeeds. */
export function deleteKey(draft: Draft, { key }: OpOf<'kv.delete'>): void {
  if (draft.tables.key(key) !== undefined) draft.write({ kind: 'kv', key, record: undefined })
}

function describeVersion(version: number | 'absent'): string {
  return version === 'absent' ? 'absent' : `version ${version}`
}

function refuseOver(what: string, size: number, limit: number): void {
  if (size > limit) throw new SkeinError('ERR_SKEIN_TOO_LARGE', `${what}: ${size} bytes, at most ${limit}`, { what, size, limit })
}
