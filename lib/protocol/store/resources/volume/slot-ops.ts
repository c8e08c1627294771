/**
 * The Raft log operations on the volumes that skein creates for a slot (replica): one for each VOLUME of its image, and each
 * anonymous volume. Every manager applies them. Pure.
 *
 * Each volume has an automatic binding to its node, whose `hold` is the reason why the slot must stay there, or `none`. A volume
 * that loses its task is "retired": kept as a data copy instead of being deleted at once.
 */

import { SkeinError } from '../../../../base/errors.js'
import { array, boolean, natural, number, oneOf, optional, string } from '../../../../base/wire/decode.js'
import { bindingHoldKinds, retiredRetentionMs, slotVolumeKinds } from '../../../../model/data/slot-volume.js'
import type { DataCopy } from '../../../../model/data/transfer.js'
import { sourceOf } from '../../../../model/data/volume.js'
import { isTerminal } from '../../../../model/tasks/task.js'
import { inNamespace } from '../../../../model/tenants/namespace.js'
import type { StoreDraft } from '../../draft.js'
import { operation } from '../../operation.js'
import { writeDataCopy } from '../transfer/ends.js'
import { activeTransferOf, isInUse, nodeOfCopy } from '../transfer/queries.js'
import { writeBinding } from './ops.js'
import { namespaceOfData } from './queries.js'

/** With `isAnonymous`, the log entry does not name the requester. */
export const slotVolumeOps = {
  /**
   * Records that these tasks have the volume on this node. A volume that the slot had left there is no longer retired. `isFound`
   * means that the volume was discovered rather than given to them now.
   */
  'slotVolume.use': operation(
    {
      isAnonymous: true,
      fields: {
        name: string,
        node: string,
        service: string,
        kind: oneOf(...slotVolumeKinds),
        tasks: array(string),
        template: optional(string),
        isFound: optional(boolean),
      },
    },
    (draft, { name, node, service, kind, tasks: input, template, isFound }) => {
      const { tables } = draft
      const [was, nodeName] = [tables.volume(name), tables.node(node)?.name]
      if (nodeName === undefined || (was !== undefined && was.automatic === undefined)) return
      if (was === undefined) revive(draft, name, node)
      const live = was?.automatic?.tasks.filter((id) => !isTerminal(tables.taskById(id)?.observed ?? 'shutdown')) ?? []
      const automatic = {
        hold: 'none' as const,
        ...was?.automatic,
        service,
        kind,
        tasks: [...new Set([...live, ...input])],
        usedAtMs: isFound ? (was?.automatic?.usedAtMs ?? 0) : draft.atMs,
        ...(template && { template }),
      }
      writeBinding(draft, { ...was, name, node, nodeName, hasData: true, automatic })
    },
  ),
  /**
   * Changes the hold of an automatic binding, or makes the binding ordinary, like that of a named volume. Releasing the hold is
   * skipped if a transfer has begun since the plan.
   */
  'slotVolume.hold': operation(
    { isAnonymous: true, fields: { name: string, hold: oneOf(...bindingHoldKinds, 'ordinary') } },
    (draft, { name, hold }) => {
      const was = draft.tables.volume(name)
      if (was?.automatic === undefined || (hold === 'none' && activeTransferOf(draft.tables, [name]) !== undefined)) return
      const automatic = { ...was.automatic, ...(hold === 'database' && { hadDatabase: true as const }) }
      writeBinding(draft, { ...was, automatic: hold === 'ordinary' ? undefined : { ...automatic, hold } })
    },
  ),
  /** Records whether an inspection found the volume empty. */
  'slotVolume.looked': operation({ isAnonymous: true, fields: { name: string, isEmpty: boolean } }, (draft, op) => {
    const was = draft.tables.volume(op.name)
    if (was?.automatic !== undefined) writeBinding(draft, { ...was, automatic: { ...was.automatic, isEmpty: op.isEmpty } })
  }),
  /**
   * Turns an automatic binding into the data copy `id`. `isMissed` means that a single replica has started without this data.
   * Skipped if a task has been given the volume since `usedAtMs`.
   */
  'slotVolume.retire': operation(
    { isAnonymous: true, fields: { name: string, usedAtMs: number, id: string, expires: boolean, isMissed: boolean } },
    (draft, { name, usedAtMs, id, expires, isMissed }) => {
      const { tables, atMs } = draft
      const { automatic, node = '', nodeName = '' } = tables.volume(name) ?? {}
      if (automatic?.usedAtMs !== usedAtMs || activeTransferOf(tables, [name]) !== undefined) return
      draft.write({ kind: 'volume', key: name, record: undefined })
      writeDataCopy(draft, {
        id,
        kind: 'replaced',
        names: [name],
        sources: [sourceOf(name)],
        node,
        nodeName,
        sizeBytes: 0,
        atMs,
        retired: { service: automatic.service, isMissed, wasEmpty: automatic.isEmpty === true },
        ...(expires && { expiresAtMs: atMs + retiredRetentionMs }),
        ...inNamespace(namespaceOfData(tables, name)),
      })
    },
  ),
  /** Records the size of a retired volume that is not empty, and the node that has it now. */
  'retired.measured': operation(
    { isAnonymous: true, fields: { id: string, node: string, sizeBytes: natural, diskBytes: natural } },
    (draft, { id, node, sizeBytes, diskBytes }) => {
      const [was, nodeName] = [draft.tables.dataCopy(id), draft.tables.node(node)?.name]
      if (was?.retired === undefined || nodeName === undefined) return
      writeDataCopy(draft, { ...was, node, nodeName, sizeBytes, retired: { ...was.retired, wasEmpty: false, diskBytes } })
    },
  ),
  /** No slot will return to the volume, so its seven-day retention period begins. */
  'retired.release': operation({ isAnonymous: true, fields: { id: string } }, (draft, { id }) => {
    releaseRetired(draft, draft.tables.dataCopy(id))
  }),
}

export function releaseRetired(draft: StoreDraft, copy: DataCopy | undefined): void {
  if (copy?.retired === undefined) return
  const { retired, expiresAtMs = draft.atMs + retiredRetentionMs } = copy
  writeDataCopy(draft, { ...copy, expiresAtMs, retired: { ...retired, isMissed: false } })
}

/** Pins the slots of these volumes to their data during a move or restore, and until a task has run with it. */
export function holdForTransfer(draft: StoreDraft, names: readonly string[]): void {
  for (const was of names.flatMap((name) => draft.tables.volume(name) ?? []))
    if (was.automatic?.hold === 'none') writeBinding(draft, { ...was, automatic: { ...was.automatic, hold: 'transfer' } })
}

/**
 * Takes a retired volume on this node back into use.
 * @throws {SkeinError} ERR_SKEIN_PRECONDITION if the volume was given up since the leader chose it. The node then asks again.
 */
function revive(draft: StoreDraft, name: string, node: string): void {
  const { tables } = draft
  const copy = [...tables.dataCopies()].find(
    (each) => each.retired && each.names[0] === name && (nodeOfCopy(tables, each)?.id ?? node) === node,
  )
  if (copy === undefined) return
  if (copy.isDropped || copy.expiresAtMs !== undefined || isInUse(tables, copy))
    throw new SkeinError('ERR_SKEIN_PRECONDITION', `the volume ${sourceOf(name)} was retired meanwhile; try again`, {
      what: 'volume',
      reason: 'changed',
    })
  draft.write({ kind: 'spare', key: copy.id, record: undefined })
}
