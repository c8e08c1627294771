/**
 * The Raft log operations on secrets and configs, which are together called payloads. Every manager applies them. Secret values
 * stay encrypted (`sealed`) throughout. Pure.
 */

import { SkeinError } from '../../../../base/errors.js'
import { bytes, optional, record, string } from '../../../../base/wire/decode.js'
import { levelFor } from '../../../../model/capabilities.js'
import { checkPayload, checkPayloadName, type PayloadHead, type PayloadKind } from '../../../../model/data/payload.js'
import { checkSealed } from '../../../../model/data/secret.js'
import { inNamespace } from '../../../../model/tenants/namespace.js'
import type { StoreDraft } from '../../draft.js'
import { labelChange, mergeLabels } from '../../labels.js'
import { operation } from '../../operation.js'
import { rejectInUse, throwNotFound } from '../../users.js'
import { labelBytes } from '../namespace/demand.js'
import { checkNamespace } from '../namespace/queries.js'
import { rejectOverQuota } from '../namespace/quotas.js'
import { reclaimPayloads } from './reclaim.js'

const named = { id: string, name: string, labels: record(string) }
const optionals = { namespace: optional(string), note: optional(string) }

/** The `needOf…` functions raise an operation's `level` if a newer field is used. */
export const payloadOps = {
  /** The leader encrypted the value for this id, so the log never holds the plaintext. */
  'secret.create': operation({ fields: { ...named, sealed: bytes, ...optionals } }, (draft, op) => {
    const { id, name, labels, ...rest } = newHead(draft, 'secret', op, op.sealed)
    draft.write({ kind: 'secret', key: id, record: { id, name, labels, sealed: checkSealed(op.sealed), ...rest } })
  }),
  /** Only labels may change. A null value removes a label. */
  'secret.update': operation({ fields: { id: string, labels: record(labelChange) } }, (draft, { id, labels }) => {
    const was = draft.tables.secret(id) ?? throwNotFound('secret', id)
    draft.write({ kind: 'secret', key: id, record: relabelled(draft, 'secret', was, labels) })
  }),
  /** Replaces the value of an ACME certificate's secret. It keeps its id, so that the specs that name it stay valid. */
  'secret.renew': operation(
    { level: levelFor('mountedCertificates'), fields: { id: string, labels: record(string), sealed: bytes } },
    (draft, { id, labels, sealed }) => {
      const was = relabelled(draft, 'secret', draft.tables.secret(id) ?? throwNotFound('secret', id), labels)
      draft.write({ kind: 'secret', key: id, record: { ...was, sealed: checkSealed(sealed), renewedAtMs: draft.atMs } })
    },
  ),
  /** Refused while a service's spec uses the secret. */
  'secret.remove': operation({ fields: { id: string } }, (draft, { id }) => {
    rejectInUse(draft.tables, 'secret', draft.tables.secret(id) ?? throwNotFound('secret', id))
    draft.write({ kind: 'secret', key: id, record: undefined })
  }),
  'config.create': operation({ fields: { ...named, data: bytes, ...optionals } }, (draft, op) => {
    const { id, name, labels, ...rest } = newHead(draft, 'config', op, op.data)
    draft.write({ kind: 'config', key: id, record: { id, name, labels, data: checkPayload('config', op.data), ...rest } })
  }),
  /** Only labels may change. A null value removes a label. */
  'config.update': operation({ fields: { id: string, labels: record(labelChange) } }, (draft, { id, labels }) => {
    const was = draft.tables.config(id) ?? throwNotFound('config', id)
    draft.write({ kind: 'config', key: id, record: relabelled(draft, 'config', was, labels) })
  }),
  /** Refused while a service's spec uses the config. */
  'config.remove': operation({ fields: { id: string } }, (draft, { id }) => {
    rejectInUse(draft.tables, 'config', draft.tables.config(id) ?? throwNotFound('config', id))
    draft.write({ kind: 'config', key: id, record: undefined })
  }),
}

/**
 * Checks the id, the name and the namespace's quotas, and returns the fields that secrets and configs have in common. It may
 * evict outdated payloads to stay within a quota.
 */
function newHead(
  draft: StoreDraft,
  kind: PayloadKind,
  { id, name, labels, namespace, note }: Pick<PayloadHead, 'id' | 'name' | 'labels' | 'namespace' | 'note'>,
  value: Uint8Array,
): PayloadHead {
  const { tables, atMs, version } = draft
  checkNamespace(tables, namespace)
  if (tables.payload(kind, id) !== undefined)
    throw new SkeinError('ERR_SKEIN_ALREADY_EXISTS', `${kind} id ${id} exists already`, { kind, name: id })
  if (tables.payloadByName(kind, checkPayloadName(name), namespace) !== undefined) {
    const message = `${kind} ${name} exists already, and its value never changes; give the new value another name`
    throw new SkeinError('ERR_SKEIN_ALREADY_EXISTS', message, { kind, name })
  }
  const [subject, more] = [`${kind} ${name}`, value.length + labelBytes(labels)]
  reclaimPayloads(draft, namespace, kind, more)
  rejectOverQuota(tables, namespace, `${kind}s`, { subject, more: 1 })
  rejectOverQuota(tables, namespace, `${kind}Bytes`, { subject, more })
  return {
    id,
    name,
    labels: mergeLabels({}, labels),
    createdAtMs: atMs,
    updatedAtMs: atMs,
    version,
    ...inNamespace(namespace),
    ...(note !== undefined && { note }),
  }
}

function relabelled<Payload extends PayloadHead>(
  { tables, atMs, version }: StoreDraft,
  kind: PayloadKind,
  was: Payload,
  labels: Readonly<Record<string, string | null>>,
): Payload {
  const merged = mergeLabels(was.labels, labels)
  const more = labelBytes(merged) - labelBytes(was.labels)
  rejectOverQuota(tables, was.namespace, `${kind}Bytes`, { subject: `${kind} ${was.name}`, more })
  return { ...was, labels: merged, updatedAtMs: atMs, version }
}
