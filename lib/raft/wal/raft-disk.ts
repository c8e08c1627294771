/**
 * Combines one Raft peer's write-ahead log and snapshot files, and orders the writes between them. A snapshot file is made
 * durable first, and takes effect only when a record in the log (its "mark") refers to it.
 */

import { join } from 'node:path'
import { assert } from '../../base/assert.js'
import { SkeinError } from '../../base/errors.js'
import { warnOfUnknownOptions } from '../../base/values/unknown-options.js'
import type { SnapshotMeta, WalBatch } from './batch.js'
import { nodeFiles, type WalFiles } from './files.js'
import type { PartialSnapshot } from './partial-snapshot.js'
import { corruptFileError, openFailure, type Repair } from './recover.js'
import type { WalContents } from './replay.js'
import type { SnapshotDigest, SnapshotId, SnapshotReader } from './snapshot-reader.js'
import { SnapshotStore } from './snapshots.js'
import { Wal, type WalMetrics, type WalOptions } from './wal.js'

/** The settings of the write-ahead log, and how many snapshots are kept. */
export interface RaftDiskOptions extends WalOptions {
  /** How many finished snapshots stay. Default 2. */
  readonly keepSnapshots?: number | undefined
}

/** An open disk, what its log held, and any repair that opening it made. */
export interface RaftDiskOpened {
  /** The open log. */
  readonly disk: RaftDisk
  /** What the log held. */
  readonly contents: WalContents
  /** Set if a torn write was taken off its end. */
  readonly repaired: Repair | undefined
}

/**
 * The log and the snapshots of one Raft peer, in a directory.
 * @advanced Use `Raft`, which opens its log in `dir`. Use this to store the log for your own runner around `RawNode`.
 */
export class RaftDisk {
  readonly #wal: Wal
  readonly #snapshots: SnapshotStore
  readonly #unlock: () => Promise<void>
  #closed: Promise<void> | undefined

  private constructor(wal: Wal, snapshots: SnapshotStore, unlock: () => Promise<void>) {
    this.#wal = wal
    this.#snapshots = snapshots
    this.#unlock = unlock
  }

  /**
   * Opens `dir/log` and `dir/snapshots`, for this process alone, and checks one against the other.
   * @throws {SkeinError} ERR_SKEIN_CORRUPT, ERR_SKEIN_OTHER_CLUSTER, ERR_SKEIN_DIR_IN_USE, ERR_SKEIN_DIR_UNUSABLE, ERR_SKEIN_STORAGE
   */
  static async open(options: RaftDiskOptions): Promise<RaftDiskOpened> {
    warnOfUnknownOptions('RaftDisk.open', options, [
      'dir',
      'clusterId',
      'nodeId',
      'files',
      'segmentBytes',
      'growBytes',
      'keepSnapshots',
    ])
    const { dir, files = nodeFiles } = options
    const unlock = await lock(files, dir)
    try {
      return await RaftDisk.#openLocked({ ...options, files }, unlock)
    } catch (error) {
      await unlock()
      throw error
    }
  }

  static async #openLocked(options: RaftDiskOptions & { files: WalFiles }, unlock: () => Promise<void>): Promise<RaftDiskOpened> {
    const { dir, files, keepSnapshots = 2 } = options
    const snapshots = await SnapshotStore.open({ dir: join(dir, 'snapshots'), files, keep: keepSnapshots })
    const { wal, contents, repaired } = await Wal.open({ ...options, dir: join(dir, 'log') })
    try {
      if (contents.hardState === undefined && snapshots.list().length > 0) {
        throw corruptFileError(join(dir, 'log'), undefined, 'the log is missing, though snapshots of it exist')
      }
      if (contents.snapshot !== undefined) await snapshots.meta(contents.snapshot)
      await snapshots.dropUnmarked(contents.snapshot)
    } catch (error) {
      await wal.close()
      throw error
    }
    return { disk: new RaftDisk(wal, snapshots, unlock), contents, repaired }
  }

  /** Index of the newest durable snapshot mark; 0 when there is none. */
  get snapshotIndex(): number {
    return this.#wal.snapshot?.index ?? 0
  }

  /** What the log has written since it was opened, and its number of segment files. */
  get metrics(): WalMetrics {
    return this.#wal.metrics
  }

  /** Resolves when all of it is durable. @throws {SkeinError} ERR_SKEIN_STORAGE, ERR_SKEIN_STOPPED */
  async append(batches: readonly WalBatch[]): Promise<void> {
    for (const { snapshot } of batches) {
      assert(snapshot === undefined || this.#snapshots.has(snapshot), "a snapshot's file is durable before the log refers to it")
    }
    await this.#wal.append(batches)
  }

  /**
   * Stores a snapshot's contents, and resolves with its size in bytes. The snapshot takes effect only once a log record refers to
   * it.
   * @throws {SkeinError} ERR_SKEIN_STORAGE
   */
  async saveSnapshot(meta: SnapshotMeta, chunks: Iterable<Uint8Array> | AsyncIterable<Uint8Array>): Promise<number> {
    // Snapshots next to an empty log indicate a lost log. Initialise the log first, so that a new peer does not look corrupt.
    await this.#wal.begin()
    return this.#snapshots.save(meta, chunks)
  }

  /** Whether the file of this snapshot is there. */
  hasSnapshot(id: SnapshotId): boolean {
    return this.#snapshots.has(id)
  }

  /**
   * Opens a snapshot file for sending. The caller must close it.
   * @throws {SkeinError} ERR_SKEIN_CORRUPT (it is missing), ERR_SKEIN_STORAGE
   */
  openSnapshot(id: SnapshotId): Promise<SnapshotReader> {
    return this.#snapshots.open(id)
  }

  /**
   * Starts or resumes receiving a snapshot. Drops any other partial snapshot.
   * @throws {SkeinError} ERR_SKEIN_STORAGE
   */
  async receiveSnapshot(digest: SnapshotDigest): Promise<PartialSnapshot> {
    // A follower whose disk hangs falls behind, and is sent a snapshot. Writing that would block a second thread of the pool.
    await this.#wal.written()
    return this.#snapshots.receive(digest)
  }

  /**
   * Finishes a received snapshot, which takes effect only once it is marked in the log.
   * @throws {SkeinError} ERR_SKEIN_STORAGE, ERR_SKEIN_CORRUPT: drop it
   */
  async snapshotReceived(partial: PartialSnapshot): Promise<void> {
    await this.#wal.begin()
    return this.#snapshots.received(partial)
  }

  /**
   * Deletes the partially received snapshot.
   * @throws {SkeinError} ERR_SKEIN_STORAGE
   */
  dropIncomingSnapshot(): Promise<void> {
    return this.#snapshots.dropIncoming()
  }

  /** Yields the chunks of a snapshot. */
  readSnapshot(id: SnapshotId): AsyncIterable<Uint8Array> {
    return this.#snapshots.read(id)
  }

  /**
   * Deletes the log segments and old snapshots that the current snapshot makes unnecessary.
   * @throws {SkeinError} ERR_SKEIN_STORAGE, ERR_SKEIN_STOPPED
   */
  async release(): Promise<void> {
    const current = this.#wal.snapshot
    if (current === undefined) return
    await this.#wal.release()
    await this.#snapshots.prune(current)
  }

  /** Waits for the current write, then unlocks the directory. Idempotent. */
  close(): Promise<void> {
    this.#closed ??= this.#wal
      .close()
      .then(() => this.#snapshots.close())
      .then(this.#unlock)
    return this.#closed
  }
}

async function lock(files: WalFiles, dir: string): Promise<() => Promise<void>> {
  if (files.lock === undefined) return async () => undefined
  try {
    await files.makeDir(dir)
    return await files.lock(dir)
  } catch (error) {
    throw error instanceof SkeinError ? error : openFailure(dir, error)
  }
}
