import { Socket } from 'node:net'

type Done = (error?: Error | null) => void

/**
 * A connection to a task that keeps reading after a failed write. A server may reject an upload and close without reading it. Its
 * response then still waits in the kernel, and a plain socket would discard it because of the write's error.
 */
export class RequestSocket extends Socket {
  #failure: NodeJS.ErrnoException | undefined

  override _write(chunk: Buffer, encoding: BufferEncoding, done: Done): void {
    if (this.#failure === undefined) super._write(chunk, encoding, this.#tolerant(done))
    else done()
  }

  override _writev(chunks: { chunk: Buffer; encoding: BufferEncoding }[], done: Done): void {
    if (this.#failure === undefined) super._writev?.(chunks, this.#tolerant(done))
    else done()
  }

  /** The kernel reports a reset only once. If the write got it, the reader must not take the end for an orderly close. */
  override push(chunk: Buffer | null, encoding?: BufferEncoding): boolean {
    if (chunk !== null || this.#failure?.code !== 'ECONNRESET') return super.push(chunk, encoding)
    this.destroy(this.#failure)
    return false
  }

  #tolerant(done: Done): Done {
    return (error?: NodeJS.ErrnoException | null) => {
      if (error?.code === 'EPIPE' || error?.code === 'ECONNRESET') this.#failure = error
      done(this.#failure === undefined ? error : undefined)
    }
  }
}
