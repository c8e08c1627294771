/**
 * Receives resumable uploads of blobs (image layers and uploaded files) on the leader. Blobs are encrypted ("sealed") in pieces
 * of a fixed size.
 */
import { createHash, type Hash } from 'node:crypto'
import { isOneOf, SkeinError } from '../../../base/errors.js'
import type { StoredBlob } from '../../../model/data/blob.js'
import { inNamespace } from '../../../model/tenants/namespace.js'
import { blobStoreOf } from '../../../protocol/contract/peers/blob-store.js'
import { missingBlob } from '../../../protocol/store/resources/blob/ops.js'
import { blobKey } from '../../../protocol/store/resources/blob/rows.js'
import { openPieces, pieceBytes, pieceCountOf, sealedOffsetOf, sealPiece } from '../pieces.js'
import { type BlobDeps, rethrowWithNodeName } from './deps.js'
import { liveHolders } from './placement.js'

/** What the leader has seen of one upload. */
interface Progress {
  readonly blob: StoredBlob
  readonly node: string
  readonly key: Uint8Array
  readonly plain: Hash
  readonly sealed: Hash
  pieces: number
}

/** The leader encrypts and verifies each upload, and passes it on to one node. That node never sees the key. */
export class BlobUploads {
  /** The files that have their final name on a node, but are not in the tables yet. */
  readonly finishing = new Set<string>()
  readonly #deps: BlobDeps
  readonly #signal: AbortSignal
  readonly #progress = new Map<string, Progress>()
  /** The last write of each blob. Two clients may send the same blob at once. */
  readonly #queueTails = new Map<string, Promise<unknown>>()

  constructor(deps: BlobDeps, signal: AbortSignal) {
    this.#deps = deps
    this.#signal = signal
  }

  /** Implements `blobs.write`. Resolves with the offset to send next, or with null once the blob is stored. */
  write(namespace: string, digest: string, offset: number, data: Uint8Array): Promise<number | null> {
    const key = blobKey(namespace, digest)
    const write = () => this.#write(namespace, digest, offset, data)
    const queued = (this.#queueTails.get(key) ?? Promise.resolve()).then(write, write)
    this.#queueTails.set(key, queued)
    return queued.finally(() => this.#queueTails.get(key) === queued && this.#queueTails.delete(key))
  }

  /** Forgets the uploads that were abandoned and collected. */
  prune(): void {
    const view = this.#deps.store.view()
    for (const [id, { blob }] of this.#progress) if (view.blob(blob.digest, blob.namespace)?.id !== id) this.#progress.delete(id)
  }

  async #write(namespace: string, digest: string, offset: number, data: Uint8Array): Promise<number | null> {
    const view = this.#deps.store.view()
    const blob = view.blob(digest, namespace)
    if (blob === undefined) throw missingBlob(digest)
    if (liveHolders(view, blob).length > 0) return null
    const known = this.#progress.get(blob.id)
    // After a failure it is unknown what the node has, so only a write that succeeds puts the progress back.
    this.#progress.delete(blob.id)
    const progress = known !== undefined && known.node === blob.uploadAt ? known : await this.#catchUp(blob)
    const isDone = (): boolean => progress.pieces === pieceCountOf(blob.sizeBytes)
    if (!isDone() && offset === progress.pieces * pieceBytes && (data.length > 0 || blob.sizeBytes === 0))
      await this.#append(progress, data)
    if (isDone()) return await this.#finish(progress)
    this.#progress.set(blob.id, progress)
    return progress.pieces * pieceBytes
  }

  /** Rebuilds the progress by reading back what the node has stored. The upload may have begun under another leader. */
  async #catchUp(blob: StoredBlob): Promise<Progress> {
    const { store, bulk, openSecret } = this.#deps
    const node = store.view().node(blob.uploadAt ?? '')
    if (node === undefined)
      throw new SkeinError('ERR_SKEIN_PRECONDITION', 'the node that received it was lost', {
        what: 'transfer',
        reason: 'interrupted',
      })
    const key = openSecret(blob)
    const plain = createHash('sha256')
    const sealed = createHash('sha256')
    const progress = { blob, node: node.id, key, plain, sealed, pieces: 0 }
    try {
      const chunks = bulk.read(blobStoreOf(node), { name: `${blob.id}.part`, offset: 0 }, this.#signal)
      for await (const piece of openPieces({ ...blob, key }, 0, chunks)) recordPiece(progress, piece.plain, piece.sealed)
    } catch (error) {
      // The upload goes on after its last good piece.
      if (!isOneOf(error, ['ERR_SKEIN_NOT_FOUND', 'ERR_SKEIN_CORRUPT'])) rethrowWithNodeName(store.view(), node.id)(error)
    }
    return progress
  }

  async #append(progress: Progress, data: Uint8Array): Promise<void> {
    const { blob, node, key, pieces: first } = progress
    const end = first * pieceBytes + data.length
    if (end > blob.sizeBytes || (end < blob.sizeBytes && data.length % pieceBytes !== 0)) {
      const message = `data: expected a multiple of ${pieceBytes} bytes, or the rest of the ${blob.sizeBytes} that were announced`
      throw new SkeinError('ERR_SKEIN_INVALID_OPTION', message, { option: 'data' })
    }
    const pieces = Array.from({ length: pieceCountOf(data.length) }, (_, at) => {
      const plain = data.subarray(at * pieceBytes, (at + 1) * pieceBytes)
      const sealed = sealPiece({ ...blob, key }, first + at, plain)
      recordPiece(progress, plain, sealed)
      return sealed
    })
    await this.#sendRequest(node, {
      type: 'append',
      part: `${blob.id}.part`,
      offset: sealedOffsetOf(first),
      data: Buffer.concat(pieces),
    })
  }

  async #finish({ blob: { namespace, digest, id }, node, plain, sealed }: Progress): Promise<null> {
    const part = `${id}.part`
    if (`sha256:${plain.digest('hex')}` !== digest) {
      await this.#sendRequest(node, { type: 'remove', names: [part] })
      const message = 'the bytes that arrived have another digest, so it changed while it was sent; try again'
      throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'digest', reason: 'changed' })
    }
    const file = sealed.digest('hex')
    this.finishing.add(file)
    try {
      await this.#sendRequest(node, { type: 'finish', part, file })
      await this.#deps.store.submit([{ op: 'blob.store', ...inNamespace(namespace), digest, id, file, node }], { by: 'leader' })
      return null
    } finally {
      this.finishing.delete(file)
    }
  }

  async #sendRequest(node: string, request: Parameters<BlobDeps['callBlobStore']>[1]): Promise<void> {
    await this.#deps.callBlobStore(node, request, this.#signal).catch((error: unknown) => {
      // The caller goes on with the next leader.
      if (this.#signal.aborted)
        throw new SkeinError('ERR_SKEIN_NOT_LEADER', 'this manager is no longer the leader', { leader: undefined })
      rethrowWithNodeName(this.#deps.store.view(), node)(error)
    })
  }
}

function recordPiece(progress: Progress, plain: Uint8Array, sealed: Uint8Array): void {
  progress.plain.update(plain)
  progress.sealed.update(sealed)
  progress.pieces++
}
