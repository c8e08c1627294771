import type { ImageFacts } from '../../model/data/blob.js'

/** The blobs that the specs of a node's tasks name. The leader refuses any other. */
export interface TaskBlobs {
  /** Says what a blob is, without fetching it. `image` is set for the configuration of an image. */
  describe(
    task: string,
    digest: string,
    signal: AbortSignal,
  ): Promise<{ readonly sizeBytes: number; readonly image?: ImageFacts | undefined }>
  /** Yields the bytes, and goes on with another holder if one fails. Throws instead of ending if the digest is wrong. */
  read(task: string, digest: string, signal: AbortSignal): AsyncIterable<Uint8Array>
  /** Fetches the bytes into a verified temporary file, which only the peer's user may read. Disposing removes the file. */
  file(task: string, digest: string, signal: AbortSignal): Promise<{ readonly path: string } & AsyncDisposable>
}
