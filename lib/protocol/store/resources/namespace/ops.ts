/** The Raft log operations that create, update, purge and remove namespaces. Every manager applies them deterministically. */

import { SkeinError } from '../../../../base/errors.js'
import { anything, natural, optional, type Reader, record, string } from '../../../../base/wire/decode.js'
import { nameKey } from '../../../../model/apps/lease.js'
import { defaultNamespace, namespacesMax } from '../../../../model/tenants/namespace.js'
import { type SettingsChange, withSettings } from '../../../../model/tenants/namespace-settings.js'
import { defaultNetwork } from '../../../../model/traffic/network.js'
import { labelChange, mergeLabels } from '../../labels.js'
import { operation } from '../../operation.js'
import type { StoreView } from '../../view.js'
import { revokeKey } from '../access-key/ops.js'
import { forgetBlobsIn } from '../blob/ops.js'
import { forgetReleasesIn } from '../release/ops.js'
import { dropUndoCopiesIn } from '../transfer/ends.js'
import { changeSettings } from './change.js'
import { contentsOf, findNamespace, stillStopping } from './queries.js'

/** The most objects of one sort that an error lists. */
const namedMax = 5

/** The leader has validated the change. */
const settings = optional(record(anything) as Reader<SettingsChange>)

export const namespaceOps = {
  /** Also creates the namespace's network `default`, with the same id. */
  'namespace.create': operation({ fields: { id: string, name: string, labels: record(string), settings } }, (draft, op) => {
    const { id, name } = op
    const { tables, atMs, version } = draft
    if (name === defaultNamespace || tables.namespace(name) !== undefined || tables.network(id) !== undefined) {
      const state = tables.namespace(name)?.isPurging ? 'is still being removed; wait for that' : 'exists already; use it'
      const message = `namespace ${name} ${state}, or choose another name`
      throw new SkeinError('ERR_SKEIN_ALREADY_EXISTS', message, { kind: 'namespace', name })
    }
    if (tables.namespaceCount() >= namespacesMax) {
      const message = `namespace ${name}: the cluster has ${namespacesMax} already, as many as it may; remove unused ones`
      throw new SkeinError('ERR_SKEIN_TOO_LARGE', message, {
        what: 'namespaces',
        size: namespacesMax + 1,
        limit: namespacesMax,
      })
    }
    const head = { id, createdAtMs: atMs, updatedAtMs: atMs, version }
    draft.write({ kind: 'namespace', key: name, record: { ...head, name, labels: mergeLabels({}, op.labels) } })
    draft.write({ kind: 'network', key: id, record: { ...head, name: defaultNetwork.name, labels: {}, namespace: name } })
    changeSettings(draft, withSettings(findNamespace(tables, name), op.settings ?? {}))
  }),
  /** A null value removes a label. */
  'namespace.update': operation(
    { fields: { name: string, labels: record(labelChange), settings, ifVersion: optional(natural) } },
    (draft, op) => {
      const was = findNamespace(draft.tables, op.name)
      if (op.ifVersion !== undefined && op.ifVersion !== was.version) {
        const message = `namespace ${op.name}: changed since version ${op.ifVersion}, now at ${was.version}; read it again`
        throw new SkeinError('ERR_SKEIN_VERSION_CONFLICT', message, { expected: op.ifVersion, current: { version: was.version } })
      }
      const record = { ...was, labels: mergeLabels(was.labels, op.labels), updatedAtMs: draft.atMs, version: draft.version }
      changeSettings(draft, withSettings(record, op.settings ?? {}))
    },
  ),
  /**
   * Revokes the namespace's access keys, and closes it to new objects. `features/namespaces/purge-controller` then deletes its
   * contents.
   */
  'namespace.purge': operation({ fields: { name: string } }, (draft, { name }) => {
    const was = findNamespace(draft.tables, name)
    if (was.isPurging) return
    for (const key of [...draft.tables.accessKeysIn(name)]) revokeKey(draft, key)
    draft.write({
      kind: 'namespace',
      key: name,
      record: { ...was, isPurging: true, updatedAtMs: draft.atMs, version: draft.version },
    })
  }),
  /** Refused while the namespace holds anything. A later namespace of the same name must inherit nothing. */
  'namespace.remove': operation({ fields: { name: string } }, (draft, { name }) => {
    const { id } = findNamespace(draft.tables, name)
    rejectContents(draft.tables, name)
    forgetBlobsIn(draft, name)
    dropUndoCopiesIn(draft, name)
    // No locks or keys are left, so the leases hold nothing, and the records of duties (singletons and cron jobs) are only
    // history.
    const { leases } = draft.tables
    for (const lease of leases.ofTenant(name)) draft.write({ kind: 'lease', key: lease.id, record: undefined })
    for (const duty of leases.dutiesIn(name)) draft.write({ kind: 'duty', key: nameKey(duty), record: undefined })
    // A queue without jobs has only settings.
    for (const queue of draft.tables.queues.allIn(name)) draft.write({ kind: 'queue', key: nameKey(queue), record: undefined })
    for (const key of [...draft.tables.accessKeysIn(name)]) revokeKey(draft, key)
    forgetReleasesIn(draft, name)
    draft.write({ kind: 'network', key: id, record: undefined })
    draft.write({ kind: 'namespace', key: name, record: undefined })
  }),
}

function rejectContents(view: StoreView, name: string): void {
  const contents = Object.entries(contentsOf(view, name)).filter(([, names]) => names.length > 0)
  if (contents.length === 0) return
  const lists = contents.map(([sort, names]) => {
    const more = names.length > namedMax ? ` and ${names.length - namedMax} more` : ''
    return `${sort}: ${names.slice(0, namedMax).join(', ')}${more}`
  })
  const remove = "its deployers or the cluster's admin can remove"
  const wait = 'wait until the tasks have stopped; if their node is down, bring it back or give it up with skein node rm --force'
  const isStopping = contents.some(([sort]) => sort === stillStopping)
  const hint = !isStopping ? `${remove} those` : contents.length === 1 ? wait : `${wait}; ${remove} the rest`
  const message = `namespace ${name} is not empty (${lists.join('; ')}); ${hint}`
  throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'namespace is not empty', reason: 'not-empty' })
}
