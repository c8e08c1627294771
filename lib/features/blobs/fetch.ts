/**
 * Downloads and decrypts a blob (an image layer or uploaded files) from its holders, the nodes that store a replica. Blobs are
 * encrypted in pieces, so a download can resume on another holder.
 */
import { createHash } from 'node:crypto'
import type { Clock } from '../../base/clock.js'
import { isOneOf, messageOf, SkeinError } from '../../base/errors.js'
import { pause } from '../../base/pause.js'
import { shortDigest } from '../../model/data/blob.js'
import { headOf } from '../../protocol/contract/call-options.js'
import type { ControlCaller } from '../../protocol/contract/control.js'
import type { BlobLocation } from '../../protocol/contract/data/blobs.js'
import type { BulkTransport } from '../../protocol/contract/peers/bulk.js'
import type { TaskBlobs } from '../../runtime/drivers/task-blobs.js'
import type { BlobStore } from './blob-store.js'
import { openPieces, sealedOffsetOf } from './pieces.js'

export interface FetchDeps {
  readonly bulk: Pick<BulkTransport, 'read'>
  readonly clock: Clock
}

/** A fetch is given up after this long without a new piece. A holder restarts within that time, or is found to be down. */
const stalledMs = 30_000
const retryMs = 1_000
/** Long enough for an election. */
const locateWithinMs = 30_000

/** Like `fetchPieces`, but yields only the decrypted bytes. */
export async function* fetchBlob(...request: Parameters<typeof fetchPieces>): AsyncGenerator<Uint8Array> {
  for await (const { plain } of fetchPieces(...request)) yield plain
}

/**
 * Yields the verified pieces. After a failure, it resumes at the same piece with the next holder.
 * @param locate Looks up the holders and the key. It is called with `true` to report a damaged or missing replica.
 * @throws {SkeinError} ERR_SKEIN_CORRUPT, ERR_SKEIN_PRECONDITION (no holder responds), or whatever `locate` throws
 */
export async function* fetchPieces(
  { bulk, clock }: FetchDeps,
  locate: (isDoubted: boolean) => Promise<BlobLocation>,
  signal: AbortSignal,
): ReturnType<typeof openPieces> {
  const hash = createHash('sha256')
  let [index, advancedAtMs] = [0, clock.now()]
  for (let blob = await locate(false); ; blob = await locate(false)) {
    const failures: { readonly message: string; readonly isLasting: boolean }[] = []
    for (const { name, ...holder } of blob.holders) {
      try {
        const chunks = bulk.read(holder, { name: blob.file, offset: sealedOffsetOf(index) }, signal)
        for await (const piece of openPieces(blob, index, chunks)) {
          hash.update(piece.plain)
          index++
          yield piece
          advancedAtMs = clock.now()
        }
      } catch (error) {
        signal.throwIfAborted()
        const isLasting = isOneOf(error, ['ERR_SKEIN_CORRUPT', 'ERR_SKEIN_NOT_FOUND'])
        failures.push({ message: `${name}: ${messageOf(error)}`, isLasting })
        if (isLasting) await locate(true)
        continue
      }
      if (`sha256:${hash.digest('hex')}` === blob.digest) return
      throw damaged(blob, 'its bytes have another digest')
    }
    const reason = failures.map(({ message }) => message).join('; ')
    if (failures.length > 0 && failures.every(({ isLasting }) => isLasting)) throw damaged(blob, reason)
    if (clock.now() - advancedAtMs >= stalledMs) {
      const message = `blob ${shortDigest(blob.digest)} cannot be fetched (${reason}); bring its holders back, or deploy or push it again`
      throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'blob', reason: 'data-unavailable' })
    }
    await pause(clock, retryMs, signal)
    signal.throwIfAborted()
  }
}

function damaged({ digest }: BlobLocation, reason: string): SkeinError {
  const message = `blob ${shortDigest(digest)} is damaged (${reason}); deploy or push it again`
  return new SkeinError('ERR_SKEIN_CORRUPT', message, { file: digest })
}

/** The interface through which the drivers on `node` read their tasks' blobs. */
export function taskBlobs(deps: FetchDeps, caller: ControlCaller, node: string, blobStore: BlobStore): TaskBlobs {
  const locate = (task: string, digest: string, signal: AbortSignal, isDoubted = false) =>
    caller.call('blobs.locate', { ref: node, task, digest, isDoubted }, headOf('blobs', { signal, deadlineMs: locateWithinMs }))
  const read: TaskBlobs['read'] = (task, digest, signal) =>
    fetchBlob(deps, (isDoubted) => locate(task, digest, signal, isDoubted), signal)
  return {
    async describe(task, digest, signal) {
      const { sizeBytes, image } = await locate(task, digest, signal)
      return { sizeBytes, image }
    },
    read,
    file: async (task, digest, signal) =>
      await blobStore.scratch((await locate(task, digest, signal)).sizeBytes, read(task, digest, signal)),
  }
}
