/** The operations on namespaces. Pure. */

import { SkeinError } from '../../../base/errors.js'
import { defaultNamespace, namespacesMax } from '../../../model/namespace.js'
import { defaultNetwork } from '../../../model/network.js'
import { record, string } from '../../../wire/decode.js'
import { labelChange, mergeLabels } from '../../labels.js'
import { operation } from '../../operation.js'
import type { View } from '../../view.js'
import { contentsOf, findNamespace } from './queries.js'

/** The most objects of one sort that an error lists. */
const namedMax = 5

export const namespaceOps = {
  /** Also creates the namespace's network `default`, with the same id. */
  'namespace.create': operation({ level: 5, fields: { id: string, name: string, labels: record(string) } }, (draft, op) => {
    const { id, name } = op
    const { tables, atMs, version } = draft
    if (name === defaultNamespace || tables.namespace(name) !== undefined || tables.network(id) !== undefined) {
      const words = `namespace ${name} exists already; use it, or choose another name`
      throw new SkeinError('ERR_SKEIN_ALREADY_EXISTS', words, { kind: 'namespace', name })
    }
    if (tables.namespaceCount() >= namespacesMax) {
      const words = `namespace ${name}: the cluster has ${namespacesMax} already, as many as it may; remove unused ones`
      throw new SkeinError('ERR_SKEIN_TOO_LARGE', words, { what: 'namespaces', size: namespacesMax + 1, limit: namespacesMax })
    }
    const head = { id, createdAtMs: atMs, updatedAtMs: atMs, version }
    draft.write({ kind: 'namespace', key: name, record: { ...head, name, labels: mergeLabels({}, op.labels) } })
    draft.write({ kind: 'network', key: id, record: { ...head, name: defaultNetwork.name, labels: {}, namespace: name } })
  }),
  /** A null value removes a label. */
  'namespace.update': operation({ level: 5, fields: { name: string, labels: record(labelChange) } }, (draft, op) => {
    const was = findNamespace(draft.tables, op.name)
    const record = { ...was, labels: mergeLabels(was.labels, op.labels), updatedAtMs: draft.atMs, version: draft.version }
    draft.write({ kind: 'namespace', key: op.name, record })
  }),
  /** Refused while the namespace holds anything. A later namespace of the same name must inherit nothing. */
  'namespace.remove': operation({ level: 5, fields: { name: string } }, (draft, { name }) => {
    const { id } = findNamespace(draft.tables, name)
    refuseContents(draft.tables, name)
    draft.write({ kind: 'network', key: id, record: undefined })
    draft.write({ kind: 'namespace', key: name, record: undefined })
  }),
}

function refuseContents(view: View, name: string): void {
  const held = Object.entries(contentsOf(view, name)).filter(([, names]) => names.length > 0)
  if (held.length === 0) return
  const lists = held.map(([sort, names]) => {
    const more = names.length > namedMax ? ` and ${names.length - namedMax} more` : ''
    return `${sort}: ${names.slice(0, namedMax).join(', ')}${more}`
  })
  const words = `namespace ${name} is not empty (${lists.join('; ')}); its deployers or the cluster's admin can remove those`
  throw new SkeinError('ERR_SKEIN_PRECONDITION', words, { what: 'namespace is not empty' })
}
