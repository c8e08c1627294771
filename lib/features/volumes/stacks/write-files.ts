/**
 * Writes the project files of a stack in Compose mode to a node that lacks them, for a move or a restore. The node keeps the
 * session state, so each chunk may come from a separate RPC call.
 */

import { sha256Hex } from '../../../base/values/sha256.js'
import { feedBytesMax } from '../../../protocol/contract/data/transfers.js'
import { frameOf, framesOf, type MirrorChange } from '../../../runtime/files/mirror/changes.js'
import { transferError } from '../transfers/begin.js'
import { type FilesDeps, markerOf, readFilesTimeoutMs } from './read-files.js'

/** An empty file that marks the write as incomplete. Its path `1` is the index of its location in `places`. */
const marker = {
  path: '1',
  type: 'file',
  mode: 0o644,
  uid: 0,
  gid: 0,
  modifiedUs: 0,
  sizeBytes: 0,
  link: '',
  isSparse: false,
} as const

export class FilesWriter {
  readonly #deps: FilesDeps
  readonly #node: string
  readonly #work: { readonly id: string; readonly places: readonly { readonly source: string }[] }
  readonly #signal: AbortSignal

  constructor(deps: FilesDeps, node: string, path: string, signal: AbortSignal) {
    const id = `files-${sha256Hex(path).slice(0, 16)}`
    this.#deps = deps
    this.#node = node
    this.#work = { id, places: [{ source: path }, { source: markerOf(path) }] }
    this.#signal = signal
  }

  /** Resolves with the offset of the first piece. */
  async begin(): Promise<number> {
    await this.#endSession()
    const frame = frameOf({ type: 'entry', entry: marker })
    await this.feed(0, frame)
    return frame.length
  }

  /** Sends encoded file changes at this offset of the stream. The offer is the address and token of the node's upload session. */
  async feed(offset: number, data: Uint8Array): Promise<unknown> {
    const offer = await this.#deps.engines.call(this.#node, 'offerUpload', this.#work, readFilesTimeoutMs)
    return await this.#deps.bulk.write(offer, offset, [data], this.#signal)
  }

  /** Removes the marker in a second session, once the files are on disk. */
  async finish(offset: number): Promise<void> {
    await this.#complete(offset)
    const changes: MirrorChange[] = [
      { type: 'remove', path: marker.path },
      { type: 'end', totalBytes: 0, changedBytes: 0 },
    ]
    const frames = Buffer.concat(changes.map(frameOf))
    await this.feed(0, frames)
    await this.#complete(frames.length)
  }

  /** Writes nothing if the first change cannot be read. */
  async writeAll(changes: AsyncIterable<MirrorChange>): Promise<void> {
    let offset: number | undefined
    try {
      for await (const frames of framesOf(changes, feedBytesMax)) {
        offset ??= await this.begin()
        await this.feed(offset, frames)
        offset += frames.length
      }
      await this.finish(offset ?? 0)
    } finally {
      await this.#endSession().catch(() => undefined) // the node ends an idle session by itself
    }
  }

  /** An empty chunk ends the stream. The node responds with the size only if everything has arrived. */
  async #complete(offset: number): Promise<void> {
    const sizeBytes = await this.feed(offset, new Uint8Array())
    if (typeof sizeBytes !== 'number') throw transferError('the project files have not arrived completely; repeat the command')
    await this.#endSession()
  }

  #endSession(): Promise<null> {
    return this.#deps.engines.call(this.#node, 'endData', { id: this.#work.id }, readFilesTimeoutMs)
  }
}
