/**
 * Validates a task's uploaded files and its working directory. `files` is the code of a process: a local path until the client
 * uploads it, and a digest afterwards. A mount of type `files` gives uploaded files to a container. Its `copy` names the writable
 * copy that the node keeps.
 */

import { isDigest, unsentPathOf } from '../../data/files.js'
import { isContainer } from '../../nodes/driver-abilities.js'
import { checkSchema, invalidSpecError, text } from '../../validate.js'
import type { TaskTemplate } from '../service.js'

const absoluteForm = /^(?:\/|[A-Za-z]:[\\/])/
const absolute = text(absoluteForm, 'an absolute path')
const inside = text(/^(?!\/|(?:.*\/)?\.\.(?:\/|$))/s, 'a relative path inside the files that are sent')

/** @throws {SkeinError} ERR_SKEIN_INVALID_SPEC */
export function checkFiles(task: TaskTemplate): void {
  const { files, workingDir, mounts = [] } = task
  if (files !== undefined && isContainer(task))
    throw invalidSpecError('task.files', 'applies only to processes; give a container its files by a mount', undefined)
  // The client makes an absolute directory relative when it sends the folder.
  const isAbsolute = files === undefined || (!isDigest(files) && absoluteForm.test(workingDir ?? ''))
  if (workingDir !== undefined) checkSchema(isAbsolute ? absolute : inside, workingDir, 'task.workingDir')
  for (const [index, mount] of mounts.entries()) {
    if (mount.type !== 'files') continue
    const where = `task.mounts[${index}]`
    if (mount.subpath !== undefined) checkSchema(inside, mount.subpath, `${where}.subpath`)
    if (mount.copy === undefined && (mount.subpath !== undefined || (mount.digest !== undefined && !mount.readOnly)))
      throw invalidSpecError(`${where}.copy`, 'is missing; only a whole, read-only mount needs no copy', undefined)
  }
}

/**
 * Rejects files that the client has not uploaded, because the managers cannot read the caller's disk.
 * @throws {SkeinError} ERR_SKEIN_INVALID_SPEC
 */
export function rejectUnsent(task: TaskTemplate): void {
  const path = unsentPathOf(task)
  if (path !== undefined)
    throw invalidSpecError(
      path,
      'names files that have not been sent; write the spec with services.create or services.update, which upload them',
      undefined,
    )
}
