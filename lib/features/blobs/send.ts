/**
 * The client side of a resumable upload of blobs (image layers or packed files). It reserves the blobs, which protects them from
 * garbage collection, writes the missing ones through the leader, and waits until they are replicated.
 */
import type { Clock } from '../../base/clock.js'
import { isSkeinError, SkeinError } from '../../base/errors.js'
import { pause } from '../../base/pause.js'
import { notifyListener } from '../../base/user-code.js'
import { sum } from '../../base/values/sum.js'
import type { MethodParams, MethodResult } from '../../protocol/contract/control.js'
import { type TransferOptions, writeBytesMax } from '../../protocol/contract/data/blobs.js'
import { pieceBytes } from './pieces.js'

export interface BlobSource {
  readonly digest: string
  readonly sizeBytes: number
  /** Returns `length` bytes, or fewer at the end. */
  read(offset: number, length: number): Promise<Uint8Array>
}

/**
 * A blob whose bytes are on a node. `pass` asks the leader to fetch and write one part. Like `blobs.write`, it resolves with the
 * next offset, or with null once the blob is stored.
 */
export interface RemoteSource extends Omit<BlobSource, 'read'> {
  pass(offset: number, length: number): Promise<number | null>
}

export type UploadSource = BlobSource | RemoteSource

type UploadMethod = 'blobs.reserve' | 'blobs.write' | 'blobs.await'

export type BlobCaller = <M extends UploadMethod>(method: M, params: MethodParams<M>) => Promise<MethodResult<M>>

/** An upload is given up after this long without progress. A node that has died is found to be down well before. */
const stalledMs = 60_000
const retryMs = 1_000
/** A reservation lasts an hour. */
const renewAfterMs = 600_000
/**
 * The write size doubles while a write takes less than this, and halves otherwise, so that progress is reported on a slow
 * connection too.
 */
const writeMs = 500

/**
 * Sends the blobs that the cluster lacks, and waits for their second replicas. Resolves with the number of bytes sent.
 * @throws {SkeinError} ERR_SKEIN_STORAGE, ERR_SKEIN_TOO_LARGE, ERR_SKEIN_PRECONDITION, ERR_SKEIN_ABORTED
 */
export async function sendBlobs(
  call: BlobCaller,
  clock: Clock,
  input: readonly UploadSource[],
  o: TransferOptions,
): Promise<number> {
  const sources = new Map(input.map((source) => [source.digest, source]))
  const blobs = [...sources.values()].map(({ digest, sizeBytes }) => ({ digest, sizeBytes }))
  /** The offsets of the blobs that were missing. */
  const offsets = new Map<UploadSource, number>()
  let [sentBytes, lengthBytes, advancedAtMs, reservedAtMs] = [0, pieceBytes, clock.now(), 0]

  const reserve = async (): Promise<readonly UploadSource[]> => {
    reservedAtMs = clock.now()
    return (await call('blobs.reserve', { blobs })).flatMap((digest) => sources.get(digest) ?? [])
  }
  const renew = async (): Promise<unknown> => clock.now() - reservedAtMs > renewAfterMs && (await reserve())

  async function send(source: UploadSource): Promise<void> {
    const { sizeBytes } = source
    // A small blob is usually new, so it is sent at once. For a large one, an empty write first asks where to resume.
    let length = sizeBytes <= pieceBytes ? sizeBytes : 0
    for (let offset = 0; ;) {
      const beganMs = clock.now()
      const next = await write(call, source, offset, length)
      const isQuick = clock.now() - beganMs < writeMs
      lengthBytes = Math.min(writeBytesMax, Math.max(pieceBytes, isQuick ? lengthBytes * 2 : lengthBytes / 2))
      sentBytes += length
      offset = next ?? sizeBytes
      if (offset > (offsets.get(source) ?? 0)) advancedAtMs = clock.now()
      offsets.set(source, offset)
      notifyListener(
        'onProgress of an upload',
        o.onProgress?.bind(o),
        sum(offsets.values()),
        sum([...offsets.keys()].map((each) => each.sizeBytes)),
      )
      if (next === null) return
      await renew()
      length = Math.min(lengthBytes, sizeBytes - offset)
    }
  }

  async function attempt(): Promise<void> {
    const missing = await reserve()
    for (const source of missing) offsets.set(source, offsets.get(source) ?? 0)
    for (const source of missing) await send(source)
    for (;;) {
      const response = await call('blobs.await', { digests: [...sources.keys()] })
      if (response.state === 'safe') return
      if (response.state === 'waiting') throw interrupted(`no second node can store a replica (${response.why})`)
      if (response.state === 'lost') throw interrupted('the node that received it was lost')
      advancedAtMs = clock.now()
      await renew()
    }
  }

  for (;;) {
    try {
      await attempt()
      return sentBytes
    } catch (error) {
      const isTransient = isSkeinError(error, 'ERR_SKEIN_PRECONDITION') && error.detail.what === 'transfer'
      if (!isTransient || clock.now() - advancedAtMs >= stalledMs) throw error
      await pause(clock, retryMs, o.signal)
    }
  }
}

async function write(call: BlobCaller, source: UploadSource, offset: number, length: number): Promise<number | null> {
  if ('pass' in source) return await source.pass(offset, length)
  const data = await source.read(offset, length)
  if (data.length === length) return await call('blobs.write', { digest: source.digest, offset, data })
  throw new SkeinError('ERR_SKEIN_PRECONDITION', 'it changed while it was sent; try again', { what: 'digest', reason: 'changed' })
}

function interrupted(message: string): SkeinError {
  return new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'transfer', reason: 'interrupted' })
}
