/**
 * Restores a backup as a new cluster, by writing the data directory of its first manager (the founder). The caller then starts a
 * peer on that directory.
 */

import { createReadStream } from 'node:fs'
import { messageOf, SkeinError } from '../../base/errors.js'
import { systemClock, systemRandom } from '../../base/system.js'
import { rejectNonBooleans } from '../../control/client/workflow.js'
import type { BackupRunInfo, CopyPart } from '../../features/backup/index.js'
import { runWithOptions } from '../../model/call-warnings.js'
import { checkNodeName } from '../../model/nodes/check-node.js'
import type { WarningListener, WarningOptions } from '../../model/warning.js'
import { rejectUnknownOptions } from '../../protocol/contract/call-options.js'
import type { RunSource } from '../../protocol/contract/data/off-site.js'
import { keyFromPassphrase } from '../../protocol/security/index.js'
import type { Tables } from '../../protocol/store/tables.js'
import { thisHost } from '../host/system-info.js'
import { checkedAs, generateNodeName } from '../options.js'

/** The first manager that `restoreBackup` prepares, and the passphrase. */
export interface RestoreOptions extends WarningOptions {
  /** The first manager's directory. It must be missing or empty. */
  readonly dir: string
  /** The passphrase that the backup was made with. */
  readonly passphrase: string
  /**
   * The first manager's name. If a node of the old cluster had this name, the manager inherits its labels and availability.
   * Default: the host name with a random suffix.
   */
  readonly name?: string | undefined
  /** Keeps the jobs, one-time services and pre-deploy commands that had completed from running again. Default true. */
  readonly skipCompletedJobs?: boolean | undefined
}

/** The backup from which `restoreRun` bootstraps a cluster, and the first manager. */
export interface RestoreRunOptions extends RunSource, Omit<RestoreOptions, 'passphrase'> {
  /** Keeps services, schedules, ACME and the webhook paused until `rebuild.endRehearsal`. Default false. */
  readonly rehearse?: boolean | undefined
  /** Called with what the backup lacks, with each newer backup that was passed over, and with the result's `warnings`. */
  readonly onWarning?: WarningListener | undefined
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
  /** What to know before the cluster starts, if anything: the completed jobs that are skipped or run again, and the access keys that work again. */
  readonly warnings?: readonly string[]
}

/** Bytes read and loaded in one turn of the event loop. */
const chunkBytes = 128 * 1024

/** Implements the public function of this name. */
export async function restoreBackup(file: string, options: RestoreOptions): Promise<RestoredCluster> {
  rejectUnknownOptions('restoreBackup', options, [
    'dir',
    'passphrase',
    'name',
    'skipCompletedJobs',
    'onWarning',
  ] satisfies (keyof RestoreOptions)[])
  return await runWithOptions(options, 'backup', (o) => restoreChunks(chunksOf(file), file, o))
}

/** `restoreBackup` for a backup that arrives as a stream. @param file For messages. @internal */
export async function restoreChunks(
  chunks: AsyncIterable<Uint8Array>,
  file: string,
  { dir, name, passphrase, skipCompletedJobs }: RestoreOptions,
): Promise<RestoredCluster> {
  rejectNonBooleans('restoreBackup', { skipCompletedJobs })
  const keyOf = async (salt: Uint8Array) => (await keyFromPassphrase(passphrase, salt)).key
  return await bootstrapFromBackup(chunks, file, { ...checkedFounder(dir, name), keyOf, skipCompletedJobs })
}

/**
 * Validates the first manager's directory and name. The name defaults to a generated one.
 * @internal
 */
export function checkedFounder(dir: string, name = generateNodeName(thisHost().hostname, systemRandom)) {
  if (typeof dir !== 'string' || dir === '')
    throw new SkeinError('ERR_SKEIN_INVALID_OPTION', 'dir: expected the path of a new directory', { option: 'dir', got: dir })
  checkedAs('name', name, checkNodeName)
  return { dir, name }
}

interface BootstrapOptions {
  readonly dir: string
  readonly name: string
  keyOf(salt: Uint8Array): Promise<Uint8Array>
  /** Set for an off-site backup. */
  readonly run?: BackupRunInfo
  readonly skipCompletedJobs?: boolean | undefined
}

/**
 * Writes the directory in one pass over the backup. Its blobs (`copies`) may not fit into memory, so they are written as they
 * arrive.
 * @internal
 */
export async function bootstrapFromBackup(
  chunks: AsyncIterable<Uint8Array>,
  file: string,
  { dir, name, keyOf, run, skipCompletedJobs }: BootstrapOptions,
): Promise<RestoredCluster> {
  // Loaded lazily: the store and Raft storage are half of all modules, and most peers never restore.
  const [
    { BackupReader, RestoredTables, headBytes, missingBlobWarnings, readHead, restoreWarnings },
    { planFounder, rejectUsedDir, writeFounder },
  ] = await Promise.all([import('../../features/backup/index.js'), import('./founder-dir.js')])
  await rejectUsedDir(dir)
  const source = chunks[Symbol.asyncIterator]()
  try {
    const start = await takeUntil(source, (bytes) => bytes.length >= headBytes)
    const line = start.subarray(0, headBytes)
    const head = readHead(line, file)
    const founder = await planFounder({ dir, name, nowMs: systemClock.wallMs(), random: systemRandom })
    // `found` queues the blob parts that are decrypted but not yet written. `copies` names all blob files seen so far.
    const tables = new RestoredTables(head, founder, { skipCompletedJobs })
    const found = [] as CopyPart[]
    const copies = new Set<string>()
    const reader = new BackupReader(await keyOf(Buffer.from(head.salt, 'base64')), line, file, (part) => found.push(part))
    let finishedTables: Tables | undefined
    // Decrypts one chunk into table rows and blob parts. Undefined means the end of the input, which verifies the backup and
    // completes the tables.
    const take = (chunk: Uint8Array | undefined): void => {
      for (const row of chunk === undefined ? [] : reader.push(chunk)) tables.take(row)
      for (const part of found) copies.add(part.file)
      if (chunk !== undefined) return
      reader.finish()
      finishedTables = tables.finish(file, copies, run)
    }
    take(start.subarray(headBytes))
    // A backup without blobs is verified before anything is written.
    while (finishedTables === undefined && found.length === 0) take((await source.next()).value)
    async function* parts(): AsyncGenerator<CopyPart> {
      for (yield* found.splice(0); finishedTables === undefined; yield* found.splice(0)) take((await source.next()).value)
    }
    await writeFounder(dir, founder, () => finishedTables as Tables, parts())
    const restored = finishedTables as Tables
    const missing = missingBlobWarnings(restored)
    const { cluster, created, release } = head
    const warnings = restoreWarnings(restored, created, founder.nowMs, tables.repeated)
    const nodes = [...restored.nodes(), ...(restored.cluster?.rebuild?.nodes ?? [])].map((node) => node.name)
    return {
      dir,
      cluster: founder.cluster,
      node: founder.node.id,
      name,
      backup: { cluster, created, release },
      services: count(restored.services()),
      keys: count(restored.keys('')) + restored.keyUse.keys.ofTenants,
      secrets: count(restored.secrets()),
      configs: count(restored.configs()),
      nodes: nodes.filter((each) => each !== name).sort(),
      ...(missing.length > 0 && { missing }),
      ...(warnings.length > 0 && { warnings }),
    }
  } finally {
    await source.return?.()
  }
}

/** Reads whole chunks until they suffice, or the source has ended. @internal */
export async function takeUntil(source: AsyncIterator<Uint8Array>, suffices: (bytes: Buffer) => boolean): Promise<Buffer> {
  let bytes = Buffer.alloc(0)
  while (!suffices(bytes)) {
    const { done, value } = await source.next()
    if (done) break
    bytes = Buffer.concat([bytes, value])
  }
  return bytes
}

function count(items: Iterable<unknown>): number {
  let number = 0
  for (const _ of items) number++
  return number
}

async function* chunksOf(file: string): AsyncGenerator<Uint8Array> {
  try {
    yield* createReadStream(file, { highWaterMark: chunkBytes })
  } catch (cause) {
    const message = `${file}: the backup cannot be read: ${messageOf(cause)}; give a file that \`skein backup\` wrote`
    throw new SkeinError('ERR_SKEIN_INVALID_OPTION', message, { option: 'file', got: file }, { cause })
  }
}
