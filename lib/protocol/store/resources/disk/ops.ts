/**
 * The Raft log operations by which the leader records what is on the nodes' disks: the sizes of volumes, and the volume snapshots
 * that it finds there. Every manager applies them deterministically.
 */

import { array, natural, number, object, optional, string } from '../../../../base/wire/decode.js'
import { inNamespace } from '../../../../model/tenants/namespace.js'
import { operation } from '../../operation.js'
import { writeDataCopy } from '../transfer/ends.js'
import { namespaceOfData } from '../volume/queries.js'
import { writeHolds } from './rows.js'

const dataSizes = array(object({ name: string, sizeBytes: natural }))
/**
 * A snapshot: the `names` of its volumes, and the Docker volumes or host paths (`sources`) behind them. `undoUntilMs` marks data
 * that a restore has overwritten, and says when it expires.
 */
const copyFields = {
  names: array(string),
  sources: array(string),
  sizeBytes: natural,
  atMs: number,
  keep: optional(natural),
  undoUntilMs: optional(number),
}

/** An `isAnonymous` operation makes no event, so its command names no requester. */
export const diskOps = {
  /**
   * Sizes that are neither `changed` nor `gone` are kept. `holds` replaces the list of services that are held back on the node
   * because of a quota or a full disk.
   */
  'disk.measured': operation(
    { isAnonymous: true, fields: { node: string, changed: dataSizes, gone: array(string), holds: writeHolds } },
    (draft, { node, changed, gone, holds }) => {
      const outdated = new Set([...gone, ...changed.map(({ name }) => name)])
      const remaining = draft.tables.disk(node)?.sizes.filter(({ name }) => !outdated.has(name)) ?? []
      const sizes = [...remaining, ...changed.map(({ name, sizeBytes }) => ({ name, sizeBytes, atMs: draft.atMs }))]
      draft.write({ kind: 'disk', key: node, record: sizes.length + holds.length === 0 ? undefined : { node, sizes, holds } })
    },
  ),
  /**
   * Records a complete snapshot that was found on a node. For one that is already recorded, only the node and namespace are
   * updated.
   */
  'spare.found': operation({ fields: { id: string, node: string, ...copyFields } }, (draft, op) => {
    const { tables } = draft
    const { id, node, names, sources, sizeBytes, keep, undoUntilMs } = op
    const nodeName = tables.node(node)?.name
    if (nodeName === undefined) return
    const atMs = Math.min(op.atMs, draft.atMs)
    const found = {
      id,
      kind: 'copy',
      names,
      sources,
      node,
      nodeName,
      sizeBytes,
      atMs,
      isFound: true,
      ...(keep && { keep }),
      ...(undoUntilMs && { isUndo: true, expiresAtMs: undoUntilMs }),
    } as const
    const copy = tables.dataCopy(id) ?? found
    writeDataCopy(draft, { ...copy, node, nodeName, ...inNamespace(namespaceOfData(tables, copy.names[0] ?? '')) })
  }),
}
