/**
 * Handles the local paths in a service spec (`task.files` and mounts of type `files`), in the client. Their contents are uploaded
 * to the cluster as blobs, and the spec is rewritten to refer to them by digest.
 */

import { basename, isAbsolute, resolve } from 'node:path'
import { isSkeinError } from '../../base/errors.js'
import { relative } from '../../base/paths.js'
import type { ClientCalls } from '../../control/client/calls.js'
import { copyNameOf, isDigest, isUnsent } from '../../model/data/files.js'
import type { Mount } from '../../model/data/mount.js'
import { resolveServiceSpec } from '../../model/spec/resolve-service.js'
import type { ServiceSpec, TaskTemplate } from '../../model/spec/service.js'
import { invalidSpecError } from '../../model/validate.js'
import type { SendOptions } from '../../protocol/contract/services.js'
import { ignoreFile } from '../../runtime/files/folder.js'
import { blobsClient } from './client.js'
import { type BlobUpload, readUpload, reserveUpload, sendUpload, withHint } from './upload.js'

export const ignoreFileHint = `list what the task does not need in ${ignoreFile}`

/**
 * Hashes the local files and rewrites the spec, without uploading anything.
 * @throws {SkeinError} ERR_SKEIN_INVALID_SPEC, or any error of `readUpload`
 */
export async function readFilesOf(
  inputSpec: ServiceSpec,
  signal: AbortSignal | undefined,
): Promise<{ readonly spec: ServiceSpec; readonly uploads: readonly BlobUpload[] }> {
  const { spec } = resolveServiceSpec(inputSpec)
  const uploads: BlobUpload[] = []
  const read = async (where: string, name: string, use: 'code' | 'mount'): Promise<BlobUpload> => {
    const upload = await readUpload(resolve(name), { name, use }, signal).catch((error: unknown) => {
      throw withHint(error, ignoreFileHint)
    })
    if (upload === undefined) throw invalidSpecError(where, `${resolve(name)} does not exist on this machine`, name)
    uploads.push(upload)
    return upload
  }
  const { files } = spec.task
  const isLocal = files !== undefined && !isDigest(files)
  const task = isLocal ? withCode(spec.task, resolve(files), await read('task.files', files, 'code')) : spec.task
  const mounts: Mount[] = []
  for (const [index, mount] of (task.mounts ?? []).entries()) {
    if (mount.type !== 'files' || !isUnsent(mount)) mounts.push(mount)
    else {
      const { digest } = await read(`task.mounts[${index}].source`, mount.source, 'mount')
      // A writable mount gets its own copy of the files, stored under this name.
      const copy = mount.readOnly === true ? undefined : copyNameOf(`${spec.name}.service`, mount.target)
      mounts.push({ ...mount, source: basename(resolve(mount.source)) || '.', digest, ...(copy && { copy }) })
    }
  }
  return { spec: { ...spec, task: { ...task, ...(task.mounts && { mounts }) } }, uploads }
}

/**
 * Points `task.files` at the uploaded folder. An absolute working directory inside that folder becomes a relative one.
 * @throws {SkeinError} ERR_SKEIN_INVALID_SPEC
 */
export function withCode({ workingDir: input, ...task }: TaskTemplate, path: string, upload: BlobUpload): TaskTemplate {
  if (!upload.isDirectory)
    throw invalidSpecError('task.files', `${upload.folder.name} is a file; name the folder that holds it`, path)
  const workingDir = input !== undefined && isAbsolute(input) ? relative(path, input) : input
  if (workingDir?.split('/')[0] === '..')
    throw invalidSpecError(
      'task.workingDir',
      `${input} is outside ${upload.folder.name}, in which the task starts; leave it out`,
      input,
    )
  return { ...task, files: upload.digest, ...(workingDir && { workingDir }) }
}

/** Undoes `readFilesOf` in a spec that the leader has returned. */
export function withPathsOf(inputSpec: ServiceSpec | undefined, spec: ServiceSpec): ServiceSpec {
  const { files, workingDir, mounts } = inputSpec?.task ?? {}
  return {
    ...spec,
    task: { ...spec.task, ...(files && { files }), ...(workingDir && { workingDir }), ...(mounts && { mounts }) },
  }
}

export async function sendFilesOf(calls: ClientCalls, inputSpec: ServiceSpec, o: SendOptions = {}): Promise<ServiceSpec> {
  const { signal } = o
  const { blobs } = blobsClient(calls)
  const { spec, uploads } = await readFilesOf(inputSpec, signal)
  for (const upload of uploads) {
    const isStored = await reserveUpload(calls, upload, signal ? { signal } : {}).catch((error: unknown) => {
      // A worker's credentials may confirm an existing service, but may not upload. If the caller attempts more than that, the
      // later write of the service rejects it.
      if (isSkeinError(error, 'ERR_SKEIN_FORBIDDEN')) return true
      throw error
    })
    if (isStored) continue
    const what = upload.folder.name
    const onProgress = (doneBytes: number, sizeBytes: number): void => o.onProgress?.({ what, doneBytes, sizeBytes })
    await sendUpload(blobs, upload, { signal, onProgress })
  }
  return spec
}
