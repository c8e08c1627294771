/** The storage interface for off-site backups, and its errors. A target is the S3 bucket or directory that holds the backups. */
import { abortedError, SkeinError } from '../../../base/errors.js'

export interface StoredObject {
  readonly key: string
  readonly sizeBytes: number
  /** By the target's clock. */
  readonly modifiedAtMs: number
}

/** Keys are relative to the URL. Each method throws ERR_SKEIN_STORAGE or ERR_SKEIN_ABORTED. */
export interface ObjectStore {
  /** Contains no credentials. Errors name the target only by this text, so that it can be redacted for users who may not see it. */
  readonly url: string
  /** An object appears whole or not at all. */
  put(key: string, parts: readonly Uint8Array[], signal?: AbortSignal): Promise<void>
  /** @param into A buffer that the target may fill, in place of a new one. A larger object may then read as empty. */
  get(key: string, signal?: AbortSignal, into?: Buffer): Promise<Uint8Array | undefined>
  /** @param prefix Ends with a slash, unless the target is a bucket. */
  list(prefix: string, signal?: AbortSignal): Promise<readonly StoredObject[]>
  /** A missing object is no error. */
  delete(key: string, signal?: AbortSignal): Promise<void>
}

/** No backup has a larger object. Reads stop at this size, so that an object from another source cannot exhaust the memory. */
export const objectBytesMax = 64 * 1024 * 1024

export const targetFullMessage = 'the target is full; free some space there, or keep fewer backups'

export function targetFault(location: string, reason: string, cause?: unknown): SkeinError {
  return new SkeinError('ERR_SKEIN_STORAGE', `${location}: ${reason}`, { file: location }, { cause })
}

export function throwIfAborted(signal: AbortSignal | undefined): void {
  if (signal?.aborted) throw abortedError('backup', 'backup: aborted', signal.reason)
}

/** Deletes an object that was just written if the listing lacks it, since no clean-up would find it. @throws {SkeinError} ERR_SKEIN_STORAGE */
export async function requireListed(target: ObjectStore, key: string, signal: AbortSignal): Promise<void> {
  try {
    const listed = await target.list(key.slice(0, key.lastIndexOf('/') + 1), signal)
    if (listed.some((each) => each.key === key)) return
    throw targetFault(
      target.url,
      'an object was written, but is not listed; for S3, check that AWS_ENDPOINT_URL names only the server, without a bucket',
    )
  } catch (error) {
    await target.delete(key, signal).catch(() => undefined) // report the first error
    throw error
  }
}
