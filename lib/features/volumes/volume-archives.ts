/**
 * The client side of exporting a volume to a tar archive, and importing one. Both can resume, and skip the data that the other
 * side already has. Loaded on first use.
 */

import { type FileHandle, open, stat } from 'node:fs/promises'
import { pipeline, Readable } from 'node:stream'
import { createGunzip } from 'node:zlib'
import { abortedError, isSkeinError, messageOf, SkeinError } from '../../base/errors.js'
import { rename } from '../../base/storage/busy-files.js'
import { notifyListener } from '../../base/user-code.js'
import type { ClientCalls } from '../../control/client/calls.js'
import { warnerOf } from '../../model/call-warnings.js'
import { rejectUnknownOptions, sharedOptions, signalOf } from '../../protocol/contract/call-options.js'
import {
  type ExportCall,
  feedBytesMax,
  haveBytesMax,
  type TransferCall,
  type VolumeTransfer,
  type VolumeTransfers,
} from '../../protocol/contract/data/transfers.js'
import { changesIn, framesOf, type MirrorChange, PermanentMirrorError } from '../../runtime/files/mirror/changes.js'
import { RemoteIndex } from '../../runtime/files/mirror/remote-index.js'
import { exportPieceBytes, pieceDigestBytes, pieceDigestOf } from '../../runtime/files/mirror-to-tar.js'
import { changesOfTar } from '../../runtime/files/tar-to-mirror.js'

type Wait = (transfer: VolumeTransfer, o: TransferCall) => Promise<VolumeTransfer>

/** The timeout of each call. It is long because the last call of an import waits for the node's disk. */
const stepMs = 600_000
/** The magic bytes of unsupported formats, to give a clear error. */
const unsupportedFormats = { bzip2: /^425a68..3141/, xz: /^fd377a585a00/, zip: /^504b0304/, zstd: /^28b52ffd/ }

export function archivesOver(
  { call, caller }: ClientCalls,
  wait: Wait,
): Pick<VolumeTransfers, 'export' | 'exportFile' | 'import'> {
  /**
   * Streams the archive. Unless the caller names a snapshot (`copy`) or asks for `live` data, a temporary snapshot is taken first
   * if tasks use the volume. `have` holds the digests of the pieces that the caller already has.
   */
  async function* exported(name: string, have: Uint8Array, o: ExportCall = {}): AsyncGenerator<MirrorChange> {
    rejectUnknownOptions('volumes.export', o, ['copy', 'live', 'onProgress', 'onBytes', 'onWarning'], sharedOptions)
    const { live = false, signal } = o
    const own =
      live || o.copy !== undefined
        ? null
        : await call('volumes.copy', { name, forExport: true }, { deadlineMs: stepMs, ...signalOf(o) })
    const { id: copy = o.copy, omissions = [] } = own === null ? {} : await wait(own, o)
    const warn = warnerOf(o, 'volume')
    omissions.forEach(warn)
    try {
      for await (const change of changesIn(
        caller.stream('volumes.export', { name, live, have, ...(copy && { copy }) }, signal),
      )) {
        if (change.type === 'progress') notifyListener('onBytes', o.onBytes?.bind(o), change.doneBytes, change.totalBytes)
        else if (change.type === 'warning') warn(change.text)
        else yield change
      }
    } catch (cause) {
      if (signal?.aborted) throw abortedError('export', 'the export was aborted', cause)
      if (cause instanceof SkeinError) throw cause
      throw new SkeinError(
        'ERR_SKEIN_PRECONDITION',
        `the export of ${name} has failed: ${messageOf(cause)}`,
        { what: 'export', reason: 'transfer-failed' },
        { cause },
      )
    } finally {
      // Delete the export's temporary snapshot. One on another node is a scheduled snapshot that was reused, and stays. If this
      // call fails, the snapshot expires by itself.
      if (own !== null && own.from === own.to)
        await call('volumes.discard', { id: own.id }, { deadlineMs: 900 }).catch(() => undefined)
    }
  }
  return {
    async *export(name, o) {
      for await (const change of exported(name, new Uint8Array(), o)) if (change.type === 'data') yield change.bytes
    },
    async exportFile(name, file, o) {
      const onDisk = <T>(promise: Promise<T>): Promise<T> =>
        promise.catch((cause: unknown) => Promise.reject(notWritten(file, cause)))
      if ((await stat(file).catch(() => undefined))?.isFile() === false) throw notWritten(file, 'it is not a regular file')
      const part = await onDisk(open(`${file}.part`, 'r+').catch(() => open(`${file}.part`, 'wx+', 0o600)))
      let sizeBytes = 0
      try {
        for await (const change of exported(name, await digestsOf(part), o)) {
          if (change.type === 'end') sizeBytes = change.totalBytes
          for (let done = 0; change.type === 'data' && done < change.bytes.length;)
            done += (await onDisk(part.write(change.bytes, done, change.bytes.length - done, change.at + done))).bytesWritten
        }
        await onDisk(part.truncate(sizeBytes).then(() => part.sync()))
      } finally {
        await part.close()
      }
      await onDisk(rename(`${file}.part`, file))
      return sizeBytes
    },
    async import(name, archive, o = {}) {
      rejectUnknownOptions(
        'volumes.import',
        o,
        ['to', 'force', 'wait', 'outsideLinks', 'onProgress', 'onBytes', 'onWarning'],
        sharedOptions,
      )
      const step = { deadlineMs: stepMs, ...signalOf(o) }
      const destination = { name, force: o.force ?? false, ...(o.to && { to: o.to }) }
      const id = await call('volumes.upload', destination, step)
      const remote = await RemoteIndex.of(changesIn(caller.stream('volumes.inventory', { id }, o.signal)))
      const changes = changesOfTar(await unzipped(archive, o.onBytes?.bind(o)), remote, {
        allowsOutsideLinks: o.outsideLinks ?? false,
        ...(remote.destination && { destination: remote.destination }),
        onWarning: warnerOf(o, 'volume'),
      })
      let offset = 0
      // Read the next chunk while this one is being sent.
      let sending: Promise<unknown> = Promise.resolve()
      try {
        for await (const frames of framesOf(changes, feedBytesMax * 0.8)) {
          for (let at = 0; at < frames.length; at += feedBytesMax) {
            await sending
            sending = call('volumes.feed', { id, offset: offset + at, data: frames.subarray(at, at + feedBytesMax) }, step)
            sending.catch(() => undefined) // awaited above, or below
          }
          offset += frames.length
        }
        await sending
      } catch (cause) {
        await sending.catch(() => undefined) // the first error is the cause
        const isBadlyZipped = String((cause as { code?: string }).code).startsWith('Z_')
        const isDamaged = isBadlyZipped || isSkeinError(cause, 'ERR_SKEIN_BAD_MESSAGE')
        if (!(cause instanceof PermanentMirrorError) && !isDamaged) throw cause
        // Keep the upload of an archive that is merely truncated, so that a retry can resume it.
        if (cause instanceof PermanentMirrorError) await call('volumes.discard', { id }, step)
        throw new SkeinError(
          'ERR_SKEIN_INVALID_OPTION',
          `nothing was imported into ${name}: ${isBadlyZipped ? 'the archive is damaged: ' : ''}${messageOf(cause)}`,
          { option: 'archive' },
          { cause },
        )
      }
      await call('volumes.feed', { id, offset, data: new Uint8Array() }, step)
      const restore = await call('volumes.restore', { ...destination, copy: id }, step)
      return o.wait === false ? restore : await wait(restore, o)
    },
  }
}

async function digestsOf(file: FileHandle): Promise<Uint8Array> {
  const [piece, digests] = [Buffer.allocUnsafe(exportPieceBytes), [] as Buffer[]]
  while (digests.length < haveBytesMax / pieceDigestBytes) {
    const { bytesRead } = await file.read(piece, 0, piece.length, digests.length * exportPieceBytes)
    if (bytesRead === 0) break
    digests.push(pieceDigestOf(piece.subarray(0, bytesRead)))
  }
  return Buffer.concat(digests)
}

async function unzipped(
  archive: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  onBytes?: (bytes: number) => void,
): Promise<AsyncIterable<Uint8Array>> {
  const counted = (async function* () {
    let bytes = 0
    for await (const chunk of archive) {
      bytes += chunk.length
      notifyListener('onBytes', onBytes, bytes)
      if (chunk.length > 0) yield chunk
    }
  })()
  const { value: first = new Uint8Array() } = await counted.next()
  const packer = Object.entries(unsupportedFormats).find(([, magic]) =>
    magic.test(Buffer.from(first.subarray(0, 10)).toString('hex')),
  )
  const allChunks = (async function* () {
    if (packer !== undefined)
      throw new PermanentMirrorError(`the archive is packed with ${packer[0]}; give a plain or gzipped tar archive`)
    if (first.length === 0) throw new PermanentMirrorError('the archive is empty')
    yield first
    yield* counted
  })()
  // The reader of the unzipped stream sees every error.
  return first[0] === 0x1f && (first[1] ?? 0x8b) === 0x8b
    ? pipeline(Readable.from(allChunks), createGunzip(), () => {})
    : allChunks
}

function notWritten(file: string, cause: unknown): SkeinError {
  const reason =
    (cause as NodeJS.ErrnoException).code === 'ENOSPC'
      ? 'the disk is full; free some space, and repeat the command'
      : messageOf(cause)
  return new SkeinError('ERR_SKEIN_STORAGE', `${file} cannot be written: ${reason}`, { file }, { cause })
}
