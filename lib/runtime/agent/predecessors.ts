/**
 * Decides which stopping tasks on this node must exit before a new task starts, so that its volumes never have two writers. The
 * leader also orders the tasks, but does not wait for a node that is down. When that node returns, it receives the stop and the
 * start together. Pure.
 */

import { posix } from 'node:path'
import { copyPathOf, filesVolumeOf } from '../../model/data/files.js'
import type { AssignedTask } from '../../protocol/contract/peers/session.js'
import { filledSpec } from './templates.js'

/** The volumes and paths that the task writes, except mounts that are marked `shared`. */
export function writtenData(task: AssignedTask, node: string): readonly string[] {
  if (task.spec.mounts === undefined) return []
  return (filledSpec(task, node).mounts ?? []).flatMap((mount) => {
    if (mount.type === 'tmpfs' || mount.source === undefined || mount.readOnly === true || mount.shared === true) return []
    // A `files` mount is a writable copy of uploaded files, which is kept in a volume.
    if (mount.type === 'files') return filesVolumeOf(task.spec, copyPathOf(mount.copy ?? ''))
    return mount.type === 'bind' ? posix.resolve('/', mount.source) : mount.source
  })
}

/**
 * True if `stopping` writes the same data, and is either the same replica or being removed, as after a service was renamed. Other
 * replicas and services share the data on purpose.
 */
export function isPredecessor(stopping: AssignedTask, task: AssignedTask, node: string): boolean {
  const isReplaced = stopping.desired === 'remove' || (stopping.service === task.service && stopping.slot === task.slot)
  return isReplaced && writtenData(stopping, node).some((source) => writtenData(task, node).includes(source))
}
