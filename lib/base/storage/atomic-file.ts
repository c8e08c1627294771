import { type FileHandle, open } from 'node:fs/promises'
import { dirname } from 'node:path'
import { rename } from './busy-files.js'
import { writeQueueOf } from './write-queue.js'

/** Writes a small file whole or not at all, also across a power cut: temporary file (0600), fsync, rename, fsync of the directory. */
export function writeFileAtomic(file: string, content: string): Promise<void> {
  const temporary = `${file}.tmp`
  return writeQueueOf(file).run(async () => {
    await syncedAfter(temporary, 'w', (handle) => handle.writeFile(content))
    await rename(temporary, file)
    await syncDirectory(dirname(file))
  })
}

/** Makes the names that were created or changed in the directory outlast a power cut. */
export async function syncDirectory(path: string): Promise<void> {
  if (process.platform === 'win32') return // Windows cannot sync a read-only handle, and NTFS journals its names
  await syncedAfter(path, 'r')
}

async function syncedAfter(path: string, flags: 'w' | 'r', write?: (handle: FileHandle) => Promise<void>): Promise<void> {
  const handle = await open(path, flags, 0o600)
  try {
    await write?.(handle)
    await handle.sync()
  } finally {
    await handle.close()
  }
}
