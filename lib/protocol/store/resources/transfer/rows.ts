/**
 * Defines the store's tables of transfers and data copies. A transfer is a move, the reversal of a move (`return`), a restore or
 * a snapshot (`copy`) of volume data. A data copy, stored as `spare`, is data on a node that no task uses, such as a snapshot or
 * a move's source.
 */

import { array, boolean, natural, number, object, oneOf, optional, record, string } from '../../../../base/wire/decode.js'
import { pauseText } from '../../../../model/data/restore-point.js'
import {
  type DataCopy,
  isActive,
  isStoredSeparately,
  type NodeRef,
  type Transfer,
  type TransferPart,
} from '../../../../model/data/transfer.js'
import { describeData, unscopedData } from '../../../../model/data/volume.js'
import { unchanged } from '../../backup-rule.js'
import { SortedTable } from '../../collections/sorted-table.js'
import { count, fields, openFields, plain, text, texts } from '../../forms.js'
import { defineResource, type EmitEvent, kindOfRow } from '../../resource.js'

export const transferKind = oneOf('move', 'return', 'restore', 'copy')
/** Tasks keep running during `copying`. `syncing` is the last copy pass, and `starting` waits for healthy tasks on the target. */
export const transferPhase = oneOf('preparing', 'copying', 'stopping', 'syncing', 'starting', 'done', 'failed', 'cancelled')
/** The volumes and directories that a transfer copies. */
export const transferParts = array(
  object({
    source: string,
    labels: optional(record(string)),
    overwrites: optional(boolean),
    index: optional(natural),
    origin: optional(string),
  }),
)
const nodeRef = fields<NodeRef>({ node: text, nodeName: text })

/** `code` identifies a kind of row on disk, and `form` is its codec. Rows with `backup: 'dropped'` are left out of backups. */
export const transfers = defineResource({
  kinds: {
    transfer: kindOfRow({
      code: 31,
      key: string,
      form: openFields<Transfer>({
        id: text,
        kind: plain(transferKind),
        names: texts,
        parts: plain<readonly TransferPart[]>(transferParts),
        from: nodeRef,
        to: nodeRef,
        phase: plain(transferPhase),
        pass: count,
        isCaughtUp: plain(boolean),
        interruptions: count,
        copiedBytes: count,
        totalBytes: count,
        reason: text,
        startedAtMs: plain(number),
        phaseAtMs: plain(number),
      }),
      // The old cluster may have finished the move. Undoing it would then delete the only data.
      backup: 'dropped',
      events: eventsOf,
    }),
    spare: kindOfRow({
      code: 32,
      key: string,
      form: openFields<DataCopy>({
        id: text,
        kind: plain(oneOf('copy', 'upload', 'source', 'replaced', 'partial')),
        names: texts,
        sources: texts,
        node: text,
        nodeName: text,
        sizeBytes: count,
        atMs: plain(number),
      }),
      backup: {
        // A backup keeps the records of snapshots, uploads and replicas' former (retired) volumes, unless they are being deleted.
        save: (copy) => ((isStoredSeparately(copy) || copy.retired) && !copy.isDropped ? copy : undefined),
        restore: unchanged,
      },
    }),
  },
  open() {
    const [transfer, spare] = [new SortedTable<Transfer>(), new SortedTable<DataCopy>()]
    return {
      tables: { transfer, spare },
      view: {
        transfer: (id: string) => transfer.get(id),
        transfers: (): Iterable<Transfer> => transfer.values(),
        dataCopy: (id: string) => spare.get(id),
        dataCopies: (): Iterable<DataCopy> => spare.values(),
      },
    }
  },
})

const switchActions = { move: 'moved', return: 'returned', restore: 'restored', copy: 'copied' } as const

/** Emits an event when a transfer begins, and when it stops copying because it has succeeded, failed or been cancelled. */
function eventsOf(was: Transfer | undefined, now: Transfer | undefined, emit: EmitEvent): void {
  if (now === undefined || (was !== undefined && (isActive(now) || !isActive(was)))) return
  const { kind, names, from, to, phase, reason } = now
  const [name = ''] = names.map(unscopedData)
  const others = names.length > 1 ? `, with the ${names.slice(1).map(describeData).join(', ')}` : ''
  const pause = now.pausedMs ? `, after a pause of ${pauseText(now.pausedMs)}` : ''
  const way = `from ${from.nodeName} to ${to.nodeName}${others}${pause}`
  if (phase === 'failed') emit('volume', kind === 'copy' ? 'uncopied' : 'failed', name, `${kind} ${way}: ${reason}`)
  else if (phase === 'cancelled') emit('volume', 'cancelled', name, `${kind} ${way}`)
  else if (was !== undefined) emit('volume', switchActions[kind], name, [way, ...(now.omissions ?? [])].join('; '))
  else if (now.scheduledAtMs === undefined) emit('volume', 'begun', name, `${kind} ${way}`)
}
