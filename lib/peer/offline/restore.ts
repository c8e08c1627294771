/** Founds a new cluster from a backup, as the directory of its first manager. */

import { type FileHandle, open } from 'node:fs/promises'
import { messageOf, SkeinError } from '../../base/errors.js'
import { systemClock, systemRandom } from '../../base/system.js'
import type { CopyPart } from '../../features/backup/index.js'
import { checkNodeName } from '../../model/nodes/check-node.js'
import { refuseUnknown } from '../../protocol/contract/call-options.js'
import { keyFromPassphrase } from '../../protocol/security/index.js'
import { thisHost } from '../host/system-world.js'
import { checkedAs, madeUpName } from '../options.js'

export interface RestoreOptions {
  /** The first manager's directory. It must be missing or empty. */
  readonly dir: string
  /** The passphrase that the backup was made with. */
  readonly passphrase: string
  /**
   * The first manager's name. If a node of the old cluster had this name, the manager inherits its labels and availability.
   * Default: the host name with a random suffix.
   */
  readonly name?: string | undefined
}

/** The directory that `restoreBackup` has prepared, and what the backup brought into it. */
export interface RestoredCluster {
  /** The directory on which to start the first manager. */
  readonly dir: string
  /** Id of the new cluster. */
  readonly cluster: string
  /** The first manager's node id. */
  readonly node: string
  /** The first manager's name. */
  readonly name: string
  /** The backup's metadata; `created` is in ISO 8601. */
  readonly backup: { readonly cluster: string; readonly created: string; readonly release: string }
  /** The number of restored services. */
  readonly services: number
  /** The number of restored keys. */
  readonly keys: number
  /** The number of restored secrets. */
  readonly secrets: number
  /** The number of restored configs. */
  readonly configs: number
  /** Names of the nodes that get their labels and availability back when they join. */
  readonly nodes: readonly string[]
  /**
   * The images and files that the backup did not hold, if there are any. Nothing is collected until each is pushed or deployed
   * again, or no longer needed.
   */
  readonly missing?: readonly string[]
}

/** Bytes read and loaded in one turn of the event loop. */
const chunkBytes = 128 * 1024

/**
 * Creates the directory of a new cluster's first manager from a backup. Start it with `createPeer({ dir })` or `skein up --dir`.
 * Nothing is written until the whole backup has been read and verified.
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION (no backup), ERR_SKEIN_LOCKED (another passphrase), ERR_SKEIN_CORRUPT (cut or
 * changed), ERR_SKEIN_PRECONDITION (of a newer release, or the directory is not empty), ERR_SKEIN_DIR_IN_USE,
 * ERR_SKEIN_DIR_UNUSABLE, ERR_SKEIN_STORAGE
 * @example
 * import { createPeer, restoreBackup } from 'skein'
 *
 * const { dir } = await restoreBackup('cluster.backup', { dir: '.skein', passphrase: 'a long passphrase' })
 * const peer = await createPeer({ dir })
 */
export async function restoreBackup(file: string, options: RestoreOptions): Promise<RestoredCluster> {
  refuseUnknown('restoreBackup', options, ['dir', 'passphrase', 'name'] satisfies (keyof RestoreOptions)[])
  const { dir, passphrase, name = madeUpName(thisHost().hostname, systemRandom) } = options
  if (typeof dir !== 'string' || dir === '')
    throw new SkeinError('ERR_SKEIN_INVALID_OPTION', 'dir: expected the path of a new directory', { option: 'dir', got: dir })
  checkedAs('name', name, checkNodeName)
  // Loaded lazily: the store and Raft storage are half of all modules, and most peers never restore.
  const [{ BackupReader, FoundedTables, headBytes, missingWords, readHead }, { planFounder, refuseUsed, writeFounder }] =
    await Promise.all([import('../../features/backup/index.js'), import('./founder-dir.js')])
  await refuseUsed(dir)
  const handle = await opened(file)
  try {
    const line = await firstBytes(handle, file, headBytes)
    const head = readHead(line, file)
    const { key } = await keyFromPassphrase(passphrase, Buffer.from(head.salt, 'base64'))
    const founder = await planFounder({ dir, name, nowMs: systemClock.wallMs(), random: systemRandom })
    const tables = new FoundedTables(head, founder)
    const copies = new Set<string>()
    const reader = new BackupReader(key, line, file, (part) => copies.add(part.file))
    for await (const chunk of chunksOf(handle, file, headBytes)) for (const row of reader.push(chunk)) tables.take(row)
    reader.finish()
    const whole = tables.finish(file, copies)
    // The copies may not fit into memory, so they take a second pass.
    async function* parts(): AsyncGenerator<CopyPart> {
      const found: CopyPart[] = []
      const again = new BackupReader(key, line, file, (part) => found.push(part))
      for await (const chunk of chunksOf(handle, file, headBytes)) {
        count(again.push(chunk))
        yield* found.splice(0)
      }
      again.finish()
    }
    await writeFounder(dir, founder, whole, copies.size === 0 ? [] : parts())
    const missing = missingWords(whole)
    const { cluster, created, release } = head
    return {
      dir,
      cluster: founder.cluster,
      node: founder.node.id,
      name,
      backup: { cluster, created, release },
      services: count(whole.services()),
      keys: count(whole.keys('')) + whole.keyUse.keys.ofTenants,
      secrets: count(whole.secrets()),
      configs: count(whole.configs()),
      nodes: [...whole.nodes()].flatMap((node) => (node.id === founder.node.id ? [] : [node.name])).sort(),
      ...(missing.length > 0 && { missing }),
    }
  } finally {
    await handle.close()
  }
}

function count(items: Iterable<unknown>): number {
  let number = 0
  for (const _ of items) number++
  return number
}

async function opened(file: string): Promise<FileHandle> {
  try {
    return await open(file, 'r')
  } catch (cause) {
    throw unreadable(file, cause)
  }
}

async function firstBytes(handle: FileHandle, file: string, count: number): Promise<Uint8Array> {
  for await (const chunk of chunksOf(handle, file, 0)) return chunk.subarray(0, count)
  return new Uint8Array()
}

async function* chunksOf(handle: FileHandle, file: string, from: number): AsyncGenerator<Uint8Array> {
  for (let position = from; ; ) {
    const buffer = Buffer.alloc(chunkBytes)
    const { bytesRead } = await handle.read(buffer, 0, chunkBytes, position).catch((cause: unknown) => {
      throw unreadable(file, cause)
    })
    if (bytesRead === 0) return
    position += bytesRead
    yield buffer.subarray(0, bytesRead)
  }
}

function unreadable(file: string, cause: unknown): SkeinError<'ERR_SKEIN_INVALID_OPTION'> {
  const words = `${file}: the backup cannot be read: ${messageOf(cause)}; give a file that \`skein backup\` wrote`
  return new SkeinError('ERR_SKEIN_INVALID_OPTION', words, { option: 'file', got: file }, { cause })
}
