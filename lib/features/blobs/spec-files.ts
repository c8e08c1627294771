/** Replaces the paths of the caller's host in a spec by the digests of what they hold. */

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

/** Sends nothing. @throws {SkeinError} ERR_SKEIN_INVALID_SPEC, and as `readUpload` */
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
      const copy = mount.readOnly === true ? undefined : copyNameOf(`${spec.name}.service`, mount.target)
      mounts.push({ ...mount, source: basename(resolve(mount.source)) || '.', digest, ...(copy && { copy }) })
    }
  }
  return { spec: { ...spec, task: { ...task, ...(task.mounts && { mounts }) } }, uploads }
}

/** An absolute working directory inside the folder becomes a relative one. @throws {SkeinError} ERR_SKEIN_INVALID_SPEC */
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
      // A worker's key may confirm a service, and uploads nothing. The write refuses whatever else the caller may not do.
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
