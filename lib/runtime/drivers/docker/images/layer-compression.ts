/**
 * Decompresses the gzip or zstd layers of an exported image. containerd's image store exports each layer with the compression
 * that it had in the registry.
 */
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { Duplex, PassThrough } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import zlib from 'node:zlib'

/** Node has zstd from 22.15 on. */
const { createZstdDecompress } = zlib as { readonly createZstdDecompress?: (options: zlib.ZlibOptions) => Duplex }

/** Chooses by the first bytes of a file. Data that this host cannot decompress passes unchanged. */
export async function decompressorFor(head: Buffer, chunkSize: number): Promise<Duplex> {
  if (head.toString('hex', 0, 2) === '1f8b') return zlib.createGunzip({ chunkSize })
  if (head.toString('hex', 0, 4) !== '28b52ffd') return new PassThrough()
  // The `zstd` program is preferred to Node's zlib, because it reliably reads the many frames of a `zstd:chunked` layer.
  const hasProgram = await new Promise((resolve) => execFile('zstd', ['--version'], (error) => resolve(error === null)))
  return hasProgram ? Duplex.from(throughZstd) : (createZstdDecompress?.({ chunkSize }) ?? new PassThrough())
}

async function* throughZstd(compressed: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  const child = spawn('zstd', ['-dc'], { stdio: ['pipe', 'pipe', 'ignore'] })
  await once(child, 'spawn')
  const exited = new Promise((resolve) => child.once('exit', resolve))
  pipeline(compressed, child.stdin).catch(() => undefined) // incomplete input makes the program fail
  try {
    yield* child.stdout
    if ((await exited) !== 0) throw new Error('zstd cannot decompress a layer of the image; build or pull it again')
  } finally {
    child.kill()
  }
}
