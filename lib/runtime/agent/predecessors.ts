/**
 * Decides which stopping tasks of this node a task must outwait, so that its data never has two writers. The leader orders them
 * too, but it does not wait for a node that is down. When that node returns, it is told to stop and to start at once. Pure.
 */

import { posix } from 'node:path'
import { copyPathOf, filesVolumeOf } from '../../model/data/files.js'
import type { AssignedTask } from '../../protocol/contract/peers/session.js'
import { filledSpec } from './templates.js'

/** The volumes and paths that the task writes and does not call shared. */
export function writtenData(task: AssignedTask, node: string): readonly string[] {
  if (task.spec.mounts === undefined) return []
  return (filledSpec(task, node).mounts ?? []).flatMap((mount) => {
    if (mount.type === 'tmpfs' || mount.source === undefined || mount.readOnly === true || mount.shared === true) return []
    if (mount.type === 'files') return filesVolumeOf(task.spec, copyPathOf(mount.copy ?? ''))
    return mount.type === 'bind' ? posix.resolve('/', mount.source) : mount.source
  })
}

/** Other replicas, and other services that stay, write the data side by side on purpose. A removed service may have been renamed. */
export function isPredecessor(stopping: AssignedTask, task: AssignedTask, node: string): boolean {
  const isReplaced = stopping.desired === 'remove' || (stopping.service === task.service && stopping.slot === task.slot)
  return isReplaced && writtenData(stopping, node).some((source) => writtenData(task, node).includes(source))
}
