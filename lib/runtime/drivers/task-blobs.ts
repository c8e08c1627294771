import type { ImageFacts } from '../../model/data/blob.js'

/**
 * A driver's access to the cluster's blobs: image layers and uploaded files, stored under their digests. The leader only allows
 * those that the specs of this node's tasks refer to.
 */
export interface TaskBlobs {
  /** Returns a blob's metadata without fetching it. `image` is set for the configuration of an image. */
  describe(
    task: string,
    digest: string,
    signal: AbortSignal,
  ): Promise<{ readonly sizeBytes: number; readonly image?: ImageFacts | undefined }>
  /** Yields the bytes. If the node that serves them fails, continues from another. Throws at the end if the digest is wrong. */
  read(task: string, digest: string, signal: AbortSignal): AsyncIterable<Uint8Array>
  /** Fetches the bytes into a verified temporary file, which only the peer's user may read. Disposing removes the file. */
  file(task: string, digest: string, signal: AbortSignal): Promise<{ readonly path: string } & AsyncDisposable>
}
