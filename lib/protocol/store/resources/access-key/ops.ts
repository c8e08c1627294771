/**
 * The Raft log operations that create and revoke access keys (client credentials with a role), and record their use. Every
 * manager applies them deterministically. An anchor is the CA certificate by which a key's holder verifies the cluster.
 */

import { SkeinError } from '../../../../base/errors.js'
import { array, boolean, bytes, natural, oneOf, optional, string } from '../../../../base/wire/decode.js'
import {
  type AccessKeyRecord,
  accessKeysMax,
  holderOf,
  idOfKey,
  keyRoles,
  revokedKeysRetained,
} from '../../../../model/tenants/access-key.js'
import { inNamespace, namespaceOf } from '../../../../model/tenants/namespace.js'
import type { StoreDraft } from '../../draft.js'
import { operation } from '../../operation.js'
import { checkNamespace } from '../namespace/queries.js'
import { rejectOverQuota } from '../namespace/quotas.js'

const newKey = {
  name: string,
  keyRole: oneOf(...keyRoles),
  fingerprint: string,
  anchor: string,
  namespace: optional(string),
  /** The key is valid in all namespaces. */
  reachesAll: boolean,
  expiresAtMs: optional(natural),
  createdBy: string,
}

/** An `isAnonymous` operation makes no event, so its command names no requester. */
export const accessKeyOps = {
  'access.create': operation({ fields: newKey }, (draft, op) => {
    const { tables, atMs, version } = draft
    const { name, keyRole: role, fingerprint, anchor, reachesAll, expiresAtMs, createdBy } = op
    const [id, namespace] = [idOfKey(fingerprint), namespaceOf(op)]
    checkNamespace(tables, namespace)
    if ((tables.accessKeyByName(name, namespace) ?? tables.accessKey(id) ?? tables.revokedKey(id)) !== undefined) {
      const message = `access key ${name} exists already in namespace ${namespace}; revoke it first, or choose another name`
      throw new SkeinError('ERR_SKEIN_ALREADY_EXISTS', message, { kind: 'access key', name })
    }
    rejectOverQuota(tables, namespace, 'accessKeys', { subject: `access key ${name}`, more: 1 })
    if (tables.accessKeyCount() >= accessKeysMax) {
      const message = `access key ${name}: the cluster has ${accessKeysMax} already, as many as it may; its admin can revoke unused ones`
      throw new SkeinError('ERR_SKEIN_TOO_LARGE', message, { what: 'access keys', size: accessKeysMax + 1, limit: accessKeysMax })
    }
    const limits = {
      ...inNamespace(namespace),
      ...(reachesAll && { reachesAll }),
      ...(expiresAtMs !== undefined && { expiresAtMs }),
    }
    const record = { id, name, role, fingerprint, anchor, createdBy, createdAtMs: atMs, version, ...limits }
    draft.write({ kind: 'accessKey', key: id, record })
  }),
  /** Submitted with the first key that pins the anchor. `sealed` is its private key, which the leader has encrypted. */
  'access.anchor': operation(
    { fields: { id: string, certificate: bytes, sealed: bytes, root: string } },
    (draft, { id, certificate, sealed, root }) =>
      draft.write({ kind: 'keyAnchor', key: id, record: { id, certificate, sealed, root } }),
  ),
  'access.revoke': operation({ fields: { id: string } }, (draft, { id }) => {
    const key = draft.tables.accessKey(id)
    if (key === undefined)
      throw new SkeinError('ERR_SKEIN_NOT_FOUND', `access key ${id} is revoked already`, { kind: 'access key', ref: id })
    revokeKey(draft, key)
  }),
  'access.used': operation({ isAnonymous: true, fields: { ids: array(string), hourMs: natural } }, (draft, op) => {
    for (const id of op.ids) {
      const key = draft.tables.accessKey(id)
      if (key !== undefined && (key.usedAtMs ?? -1) < op.hourMs)
        draft.write({ kind: 'accessKey', key: id, record: { ...key, usedAtMs: op.hourMs } })
    }
  }),
}

export function revokeKey(draft: StoreDraft, key: AccessKeyRecord): void {
  const { tables, version, atMs } = draft
  draft.write({ kind: 'accessKey', key: key.id, record: undefined })
  const rowKey = `${String(version).padStart(16, '0')} ${key.id}`
  draft.write({ kind: 'revokedKey', key: rowKey, record: { ...holderOf(key), revokedAtMs: atMs } })
  if (tables.revokedKeyCount() <= revokedKeysRetained) return
  const [oldest = ''] = tables.revokedKeyRowKeys()
  draft.write({ kind: 'revokedKey', key: oldest, record: undefined })
}
