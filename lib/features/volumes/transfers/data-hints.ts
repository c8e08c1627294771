/**
 * The hints that `skein task why` prints about a task's volumes: which nodes have ("own") them, and how to recover if they are
 * unavailable.
 */

import { isLost } from '../../../model/data/rebuild.js'
import { ageText } from '../../../model/data/transfer.js'
import { bindCommand, describeData, shellName, waitsForData } from '../../../model/data/volume.js'
import { unknownNode } from '../../../model/legacy-text/markers.js'
import { isRebooting } from '../../../model/nodes/node.js'
import type { Task } from '../../../model/tasks/task.js'
import { newestBackupOf, restorePointsOf } from '../../../protocol/store/resources/backup/restore-points.js'
import { volumeOwnersOfTask } from '../../../protocol/store/resources/volume/queries.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { volumeOwnersFor } from '../../../scheduler/index.js'
import { holdsOn } from '../disks/holds.js'

/**
 * Names the nodes with the task's data, unless `reason` already does. For a task that waits for such a node, adds the commands
 * that unblock it.
 */
export function ownerNodesHint(view: StoreView, task: Task, reason: string, nowMs: number): string {
  const isPending = task.observed === 'pending'
  const owners = isPending ? volumeOwnersFor(view, task) : volumeOwnersOfTask(view, task)
  // `isLost` marks a volume whose data has yet to be restored after a disaster recovery.
  const awaited = owners.find(({ volume }) => isLost(view.volume(volume)))
  if (awaited !== undefined)
    return `; the command with --restore brings the data, and \`skein volume restore ${shellName(awaited.volume)} --from URL --run RUN\` takes it from another backup`
  const hints = owners
    .filter(({ volume }) => !reason.includes(describeData(volume)))
    .map(({ volume, nodeName }) => `; its ${describeData(volume)} is on ${nodeName}`)
  const away = owners.find(({ node }) => view.node(node)?.state !== 'ready' || view.node(node)?.availability !== 'active')
  const stuck = away ?? owners.find(({ node }) => node !== owners[0]?.node)
  if (!isPending || stuck === undefined) return hints.join('')
  if (stuck.node === unknownNode)
    return `${hints.join('')}; the backup does not say where the data is: name its node with \`${bindCommand(stuck.volume)}\`, with --empty to start without it`
  if (away === undefined)
    return `${hints.join('')}; bring the data together with \`skein volume move ${shellName(stuck.volume)} --to ${owners[0]?.nodeName}\``
  if (isRebooting(view.node(away.node), nowMs)) return `${hints.join('')}; wait for ${away.nodeName} to boot`
  if (view.node(away.node)?.state === 'ready')
    return `${hints.join('')}; run \`skein node activate ${away.nodeName}\`, or move the data with \`skein volume move ${shellName(stuck.volume)} --to NODE\``
  const isDown = (view.node(stuck.node)?.state ?? 'down') === 'down'
  const archive = isDown ? `; \`skein volume import ${shellName(stuck.volume)} FILE\` takes an archive of it` : ''
  return `${hints.join('')}; bring ${away.nodeName} back, or copy the data and run \`${bindCommand(stuck.volume)}\`, with --empty to start without it${archive}`
}

/**
 * Suggests the original that a move has kept, or the newest snapshot or backup, for a task whose data is unavailable. skein never
 * falls back on these automatically.
 */
export function restoreHint(view: StoreView, task: Task, nowMs: number): string {
  for (const { volume, node } of volumeOwnersOfTask(view, task)) {
    const isDown = (view.node(node)?.state ?? 'down') === 'down'
    // The data of a rebooting host is about to return, and a restore would replace it with older data.
    if (isDown && isRebooting(view.node(node), nowMs)) continue
    if (!isDown && !(task.observed === 'preparing' && waitsForData(task) && !holdsOn(view, task).length)) continue
    const source = [...view.dataCopies()].find((each) => each.kind === 'source' && !each.isDropped && each.names.includes(volume))
    if (source !== undefined && view.node(source.node)?.state === 'ready')
      return `; ${source.nodeName} keeps the ${describeData(volume)} as it was before its move: \`skein volume move ${shellName(volume)} --back\` starts from it, without the later changes`
    const undos =
      view.volume(volume)?.awaits === 'restore' ? [...view.dataCopies()].filter((each) => each.isUndo && !each.isDropped) : []
    const [undo] = undos.filter(({ names }) => names.includes(volume)).sort((a, b) => b.atMs - a.atMs)
    if (undo !== undefined && !isDown)
      return `; \`skein volume restore ${shellName(volume)} --copy ${undo.id}\` brings back the data of ${ageText(nowMs - undo.atMs)} ago`
    const snapshots = restorePointsOf(view, volume).filter(({ kind }) => kind === 'snapshot')
    const copy = snapshots.find(({ isUnreachable }) => !isUnreachable)
    const backup = newerBackupMessage(view, volume, copy?.takenAt.getTime(), nowMs)
    const offSite = backup === undefined ? '' : `; ${backup}`
    if (copy === undefined) {
      if (backup === undefined || view.volume(volume)?.isUnchanged) continue
      return offSite
    }
    const command = `skein volume restore ${shellName(volume)}`
    const reach = copy === snapshots[0] ? '' : ' that can be reached'
    return `; the newest snapshot of the ${describeData(volume)}${reach} is ${ageText(nowMs - copy.takenAt.getTime())} old, on ${copy.nodeName}: \`${command}\` starts from it, without the later changes${offSite}`
  }
  return ''
}

/** Names the volume's newest off-site backup, unless the snapshot is at least as new. Only the cluster's admin may see the URL. */
export function newerBackupMessage(
  view: StoreView,
  name: string,
  snapshotAtMs: number | undefined,
  nowMs: number,
): string | undefined {
  const backup = newestBackupOf(view, name)
  if (backup === undefined || backup.takenAt.getTime() <= (snapshotAtMs ?? 0)) return undefined
  const which = `${snapshotAtMs === undefined ? 'an' : 'a newer'} off-site backup of the ${describeData(name)}`
  const command = `skein volume restore ${shellName(name)} --from URL --run ${backup.id}`
  return `${which} is ${ageText(nowMs - backup.takenAt.getTime())} old: \`${command}\` restores it`
}
