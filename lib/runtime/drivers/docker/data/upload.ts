/**
 * The node's side of a volume import. The client reads a list of the files that are already there, and uploads the changes in
 * pieces, one per call. A helper container writes them to the volume.
 */
import { PassThrough } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { changesIn, concurrentImportMessage } from '../../../files/mirror/changes.js'
import type { DataCalls } from '../../engine-data.js'
import { createVolumes } from './locations.js'
import { type DataSessionDeps, TransferSession } from './session.js'

export class ImportSession extends TransferSession {
  readonly offer
  readonly #input = new PassThrough()
  readonly #bytesMax: number | undefined
  #received: Promise<number> | undefined
  #offset = 0
  #lastPiece: Buffer | undefined

  constructor(deps: DataSessionDeps, { id, places, bytesMax }: DataCalls['offerUpload'][0]) {
    super(deps, places, 'write', () => createVolumes(deps.engine, deps.cluster, id, places))
    this.#bytesMax = bytesMax
    this.#input.on('error', () => {}) // `#received` has the error
    this.offer = this.offered({
      read: (_params, signal) => this.run({ type: 'list' }, signal),
      write: async (offset, chunks) =>
        this.#take(Number(offset), await buffer(chunks)).catch((error: unknown) => Promise.reject(this.broken(error))),
    })
  }

  /** An empty piece ends the upload, and resolves with its size. A piece that comes twice is ignored. */
  async #take(offset: number, data: Buffer): Promise<number | null> {
    if (offset < this.#offset) {
      if (offset + data.length === this.#offset && this.#lastPiece?.equals(data)) return null
      throw new Error(concurrentImportMessage)
    }
    if (offset > this.#offset) throw new Error('the upload was interrupted; repeat the command, which resumes the upload')
    this.#offset += data.length
    this.#lastPiece = data
    this.#received ??= this.#receive()
    if (data.length > 0)
      return await Promise.race([this.#received, new Promise<null>((done) => this.#input.write(data, () => done(null)))])
    this.#input.end()
    return await this.#received
  }

  async #receive(): Promise<number> {
    let sizeBytes = 0
    for await (const change of changesIn(this.run({ type: 'receive', bytesMax: this.#bytesMax }, this.ended, this.#input)))
      if (change.type === 'end') sizeBytes = change.totalBytes
    return sizeBytes
  }
}
