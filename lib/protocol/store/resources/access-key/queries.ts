/**
 * Reads the replicated store to check whether an access key is expired, revoked or unknown, and to find the keys that a key has
 * created.
 */
import { SkeinError } from '../../../../base/errors.js'
import { type AccessKeyRecord, holderOf, type KeyHolder, labelOfKey } from '../../../../model/tenants/access-key.js'
import type { StoreView } from '../../view.js'

type KeyView = Pick<StoreView, 'accessKey' | 'revokedKey'>

/** The reason why the key with this id is refused, if there is one. */
export function rejectionOfKey(view: KeyView, id: string, wallMs: number): SkeinError<'ERR_SKEIN_BAD_ACCESS_KEY'> | undefined {
  const key = view.accessKey(id)
  if (key !== undefined)
    return wallMs >= (key.expiresAtMs ?? Infinity) ? invalidKeyError('expired', holderOf(key), key.expiresAtMs) : undefined
  const revoked = view.revokedKey(id)
  return revoked === undefined ? unknownKey() : invalidKeyError('revoked', revoked, revoked.revokedAtMs)
}

/** The unexpired keys that an admin's key has created, and those that these have created. */
export function keysCreatedBy(
  view: Pick<StoreView, 'accessKeys'>,
  key: AccessKeyRecord,
  wallMs: number,
): readonly AccessKeyRecord[] {
  const found = new Set([key])
  for (const creator of found) {
    if (creator.role !== 'admin') continue
    const label = labelOfKey(holderOf(creator))
    // An earlier key may have had the same name.
    for (const each of view.accessKeys()) if (each.createdBy === label && each.version > creator.version) found.add(each)
  }
  return [...found].filter((each) => each !== key && (each.expiresAtMs ?? Infinity) > wallMs)
}

export function unknownKey(): SkeinError<'ERR_SKEIN_BAD_ACCESS_KEY'> {
  const reason = 'it was revoked long ago, or made after the backup that the cluster was restored from'
  const message = `this access key is unknown: ${reason}; an admin can make another with skein access create`
  return new SkeinError('ERR_SKEIN_BAD_ACCESS_KEY', message, { reason: 'unknown' })
}

function invalidKeyError(reason: 'expired' | 'revoked', key: KeyHolder, atMs = 0): SkeinError<'ERR_SKEIN_BAD_ACCESS_KEY'> {
  const admin = key.namespace === undefined ? "the cluster's admin" : `an admin of namespace ${key.namespace}`
  const summary = `${reason === 'revoked' ? 'was revoked' : 'expired'} at ${new Date(atMs).toISOString()}`
  const message = `access ${labelOfKey(key)} ${summary}; ${admin} can make another with skein access create`
  return new SkeinError('ERR_SKEIN_BAD_ACCESS_KEY', message, { reason })
}
