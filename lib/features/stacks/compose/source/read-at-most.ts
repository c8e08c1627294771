import { close, constants, fstat, open, read } from 'node:fs'
import { Socket } from 'node:net'
import type { Readable } from 'node:stream'
import { isatty, ReadStream } from 'node:tty'
import { promisify } from 'node:util'
import { readStreamAtMost } from '../../../../base/async/read-stream.js'

// These use raw descriptors: a pipe's stream closes its descriptor, and a `FileHandle` would close it a second time.
const [openAsync, fstatAsync, readAsync, closeAsync] = [promisify(open), promisify(fstat), promisify(read), promisify(close)]

/**
 * Reads at most `bytesMax` bytes, so an endless device or pipe is safe. Waits for a pipe or a terminal until it ends or the
 * signal fires, even if the pipe has no writer yet. Rejects with the system's error.
 */
export async function readAtMost(file: string, bytesMax: number, signal?: AbortSignal): Promise<Uint8Array> {
  // Without O_NONBLOCK an idle pipe or device would block a pool thread, and the process could not exit.
  const fd = await openAsync(file, constants.O_RDONLY | (constants.O_NONBLOCK ?? 0)) // Windows has no such flag
  let stream: Readable | undefined
  try {
    if (isatty(fd)) stream = new ReadStream(fd)
    else if ((await fstatAsync(fd)).isFIFO()) stream = new Socket({ fd, readable: true, writable: false })
    return stream === undefined ? await contentOf(fd, bytesMax) : await readStreamAtMost(stream, bytesMax, { signal })
  } finally {
    if (stream === undefined) await closeAsync(fd)
  }
}

async function contentOf(fd: number, bytesMax: number): Promise<Uint8Array> {
  const bytes = Buffer.alloc(bytesMax)
  let length = 0
  while (length < bytesMax) {
    const { bytesRead } = await readAsync(fd, bytes, length, bytesMax - length, null)
    if (bytesRead === 0) break
    length += bytesRead
  }
  return bytes.subarray(0, length)
}
