/** Wraps bytes or a file for upload to the cluster, with a SHA-256 digest, a size, and reads at any offset. */

import { createHash } from 'node:crypto'
import { createReadStream } from 'node:fs'
import { open } from 'node:fs/promises'
import { sha256Hex } from '../../base/values/sha256.js'
import type { BlobSource } from './send.js'

export function sourceOfBytes(bytes: Uint8Array): BlobSource {
  const digest = `sha256:${sha256Hex(bytes)}`
  return { digest, sizeBytes: bytes.length, read: async (offset, length) => bytes.subarray(offset, offset + length) }
}

/** @param known The digest and size, if the caller has them. This saves reading the file twice. */
export async function sourceOfFile(
  path: string,
  signal: AbortSignal | undefined,
  known?: Omit<BlobSource, 'read'>,
): Promise<BlobSource> {
  const { digest, sizeBytes } = known ?? (await measure(path, signal))
  return { digest, sizeBytes, read: (offset, length) => readAt(path, offset, Math.min(length, sizeBytes - offset)) }
}

async function measure(path: string, signal: AbortSignal | undefined): Promise<Omit<BlobSource, 'read'>> {
  const hash = createHash('sha256')
  const stream = createReadStream(path, { highWaterMark: 1024 * 1024, signal })
  for await (const chunk of stream) hash.update(chunk)
  return { digest: `sha256:${hash.digest('hex')}`, sizeBytes: stream.bytesRead }
}

async function readAt(path: string, offset: number, length: number): Promise<Uint8Array> {
  const handle = await open(path)
  const { buffer, bytesRead } = await handle.read(Buffer.allocUnsafe(length), 0, length, offset).finally(() => handle.close())
  return buffer.subarray(0, bytesRead)
}
