/**
 * Pins or unpins a volume snapshot, including one that is still being taken. Retention neither deletes nor counts a pinned
 * snapshot. Every manager applies this. Pure.
 */

import { SkeinError } from '../../../../base/errors.js'
import { isActive, sharesName } from '../../../../model/data/transfer.js'
import type { StoreDraft } from '../../draft.js'
import { rejectOverQuota } from '../namespace/quotas.js'
import { writeDataCopy, writeTransfer } from './ends.js'
import { copiesDisplacedBy, isRetainedSnapshot } from './queries.js'

/** @throws {SkeinError} ERR_SKEIN_NOT_FOUND, ERR_SKEIN_OVER_QUOTA */
export function pinCopy(draft: StoreDraft, id: string, isPinned: boolean): void {
  const { tables } = draft
  // The snapshots that are being taken. Only their transfers have a retention count (`keep`).
  const running = [...tables.transfers()].filter((each) => isActive(each) && each.keep !== undefined)
  const [copy, transfer] = [tables.dataCopy(id), running.find((each) => each.id === id)]
  const pinned = transfer ?? (copy !== undefined && isRetainedSnapshot(copy) ? copy : undefined)
  if (pinned === undefined) {
    const message = `snapshot ${id}: there is none; only those of the kind copy in \`skein volume snapshot ls\` can be pinned`
    throw new SkeinError('ERR_SKEIN_NOT_FOUND', message, { kind: 'copy', ref: id })
  }
  // A snapshot that is being taken passed the quota check on the assumption that an older one would be deleted. Pinning either of
  // them may prevent that.
  const affected = running.filter((each) => sharesName(each, pinned) && copiesDisplacedBy(tables, each).length > 0)
  if (isPinned && !pinned.isPinned && affected.length > 0)
    rejectOverQuota(tables, pinned.namespace, 'volumeCopies', { subject: `the pinned snapshot ${id}`, more: 1 })
  // Only a transfer has a `phase`. A finished snapshot is a data copy.
  if ('phase' in pinned) writeTransfer(draft, { ...pinned, isPinned })
  else writeDataCopy(draft, { ...pinned, isPinned })
}
