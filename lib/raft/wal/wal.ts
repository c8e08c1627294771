/**
 * Raft's write-ahead log. Each append is one checksummed record in the newest segment file. A full segment ends with a "seal"
 * record, and is deleted once a snapshot covers its entries. A snapshot "mark" is the record that makes a snapshot file current.
 */
import { assert, SkeinBug } from '../../base/assert.js'
import { SkeinError } from '../../base/errors.js'
import type { RequiredDefined } from '../../base/required-defined.js'
import { encodeBatches, encodeSeal, type SnapshotMark, type WalBatch } from './batch.js'
import { nodeFiles, type WalFiles } from './files.js'
import { ScratchBuffer } from './msgpack.js'
import { encodeRecord } from './record.js'
import { openFailure, type Repair, recoverWal, type SegmentFound, storageFailure, type WalRecovery } from './recover.js'
import { type WalContents, WalHead } from './replay.js'
import { createSegment, WalSegment } from './segment.js'

/**
 * The location, the owner and the tuning of a write-ahead log.
 * @advanced Use `Raft`, which manages its own log.
 */
export interface WalOptions {
  /** Holds nothing but the log; created when missing. */
  readonly dir: string
  /** The id of the Raft group. Opening a log of another group fails with ERR_SKEIN_OTHER_CLUSTER. */
  readonly clusterId: string
  /** The raft id whose log this is. */
  readonly nodeId: number
  /** The file operations to use, for tests and simulations. Default: `nodeFiles`. */
  readonly files?: WalFiles | undefined
  /** Bytes after which the next append starts a new segment, which takes several syncs. Default 64 MiB. */
  readonly segmentBytes?: number | undefined
  /** Bytes of zeros preallocated at a time. The write that includes them is proportionally slower. Default 256 KiB. */
  readonly growBytes?: number | undefined
}

/** What the log held when it was opened. */
export interface WalOpened {
  readonly wal: Wal
  readonly contents: WalContents
  /** Set if a torn last write was truncated. */
  readonly repaired: Repair | undefined
}

/**
 * Counts of what the write-ahead log has written, and of its segments.
 * @advanced Use `Raft.metrics()`, which reports the log's writes and segments.
 */
export interface WalMetrics {
  /** Records written since the log was opened, each with one sync. */
  readonly appends: number
  /** The batches in those records. */
  readonly batches: number
  /** The log entries in those records. */
  readonly entries: number
  /** The payload bytes of those records. */
  readonly bytes: number
  /** The current number of segment files. */
  readonly segments: number
}

/**
 * A segment also ends after this many writes. A start reads every record of every segment, and a snapshot releases only whole
 * segments: 64 MiB of single entries would take seconds. Starting a segment costs as much as five writes.
 */
const recordsMax = 1_024

interface Sealed {
  readonly path: string
  readonly maxIndex: number
}

/**
 * The log of one raft peer: entries, term, vote, commit and snapshot marks. A resolved `append` survives a power failure. After a
 * failed write or sync, every call rejects with ERR_SKEIN_STORAGE until a restart, because the page cache can no longer be
 * trusted (Rebello et al., ATC '20).
 */
export class Wal {
  readonly #options: RequiredDefined<WalOptions>
  /** The latest term, vote, commit index, snapshot mark and entry index. `advance` checks a batch against them and updates them. */
  readonly #head: WalHead
  readonly #sealed: Sealed[]
  #segment: WalSegment
  readonly #scratch = new ScratchBuffer()
  #queueTail: Promise<unknown> = Promise.resolve()
  /** Number of running and queued operations. */
  #underWay = 0
  #failure: SkeinError | SkeinBug | undefined
  #closed = false
  #appends = 0
  #batches = 0
  #entries = 0
  #bytes = 0

  private constructor(options: RequiredDefined<WalOptions>, head: WalHead, sealed: Sealed[], segment: WalSegment) {
    this.#options = options
    this.#head = head
    this.#sealed = sealed
    this.#segment = segment
  }

  /**
   * Opens or creates the log and reads it whole, checking every record.
   * @throws {SkeinError} ERR_SKEIN_CORRUPT, ERR_SKEIN_OTHER_CLUSTER, ERR_SKEIN_DIR_UNUSABLE, ERR_SKEIN_STORAGE
   */
  static async open(options: WalOptions): Promise<WalOpened> {
    const { dir, files = nodeFiles, segmentBytes = 64 * 1024 * 1024, growBytes = 256 * 1024 } = options
    const resolved = { ...options, files, segmentBytes, growBytes }
    try {
      await files.makeDir(dir)
      const recovery = await recoverWal(files, dir, resolved)
      return recovery === undefined ? await Wal.#create(resolved) : await Wal.#resume(resolved, recovery)
    } catch (error) {
      if (error instanceof SkeinError || error instanceof SkeinBug) throw error
      throw openFailure(dir, error)
    }
  }

  static async #create(options: RequiredDefined<WalOptions>): Promise<WalOpened> {
    const { files, dir, clusterId, nodeId, growBytes } = options
    const header = { clusterId, nodeId, seq: 1, firstIndex: 1, previousCrc: 0 }
    const segment = await createSegment(files, dir, header, encodeBatches([]), growBytes)
    const contents = { hardState: undefined, snapshot: undefined, entries: [] }
    return { wal: new Wal(options, new WalHead(), [], segment), contents, repaired: undefined }
  }

  static async #resume(options: RequiredDefined<WalOptions>, recovery: WalRecovery): Promise<WalOpened> {
    const { contents, segments, repaired } = recovery
    const [before, last] = [segments.at(-2), segments.at(-1)]
    assert(last !== undefined, 'a recovered log has a last segment')
    // A killed process may leave writes that are readable but not durable. Sync them before this peer relies on them.
    if (before !== undefined) await makeDurable(options.files, before)
    await makeDurable(options.files, last)
    await options.files.syncDir(options.dir)
    const segment = new WalSegment(await options.files.open(last.path), { ...last, growBytes: options.growBytes })
    segment.maxIndex = last.maxIndex
    segment.records = last.records
    const head = new WalHead()
    head.hardState = contents.hardState
    head.snapshot = contents.snapshot
    head.lastIndex = contents.entries.at(-1)?.index ?? contents.snapshot?.index ?? 0
    return { wal: new Wal(options, head, [...segments.slice(0, -1)], segment), contents, repaired }
  }

  /** Index of the last entry, or of the snapshot when no entry follows it. */
  get lastIndex(): number {
    return this.#head.lastIndex
  }

  /** The newest durable snapshot mark. */
  get snapshot(): SnapshotMark | undefined {
    return this.#head.snapshot
  }

  get metrics(): WalMetrics {
    return {
      appends: this.#appends,
      batches: this.#batches,
      entries: this.#entries,
      bytes: this.#bytes,
      segments: this.#sealed.length + 1,
    }
  }

  /**
   * Writes all batches as one record with one sync; resolves when they are durable, all or none.
   * @throws {SkeinError} ERR_SKEIN_STORAGE (for good), ERR_SKEIN_STOPPED
   */
  append(batches: readonly WalBatch[]): Promise<void> {
    return this.#exclusive(() => this.#append(batches))
  }

  /**
   * Writes term 0 and no vote if the log is still empty.
   * @throws {SkeinError} ERR_SKEIN_STORAGE, ERR_SKEIN_STOPPED
   */
  begin(): Promise<void> {
    return this.#exclusive(async () => {
      if (this.#head.hardState === undefined) await this.#append([{ hardState: { term: 0, vote: 0, commit: 0 } }])
    })
  }

  /** Resolves when the writes that have been started so far have ended. Never rejects. */
  async written(): Promise<void> {
    await this.#queueTail
  }

  /**
   * Removes the segments that the durable snapshot mark covers, oldest first, never the newest. The newest one
   * opens with term, vote and snapshot mark, so nothing but covered entries is lost.
   * @throws {SkeinError} ERR_SKEIN_STORAGE, ERR_SKEIN_STOPPED
   */
  async release(): Promise<void> {
    // One segment at a time, so that an append waits for one removal at most.
    for (let hasMore = true; hasMore; hasMore &&= !this.#closed) hasMore = await this.#exclusive(() => this.#releaseOldest())
  }

  async #releaseOldest(): Promise<boolean> {
    const { files, dir } = this.#options
    const covered = this.#head.snapshot?.index ?? 0
    const [first] = this.#sealed
    if (first === undefined || first.maxIndex > covered) return false
    await files.remove(first.path)
    // Sync after each removal, because removals that reach the disk out of order would leave a gap.
    await files.syncDir(dir)
    this.#sealed.shift()
    return true
  }

  /** Waits for pending operations, then closes the file. Idempotent. */
  async close(): Promise<void> {
    if (this.#closed) return void (await this.#queueTail)
    this.#closed = true
    this.#queueTail = this.#queueTail.then(() => this.#segment.close()).catch(() => undefined) // everything promised is already synced
    await this.#queueTail
  }

  async #append(batches: readonly WalBatch[]): Promise<void> {
    if (this.#segment.sizeBytes >= this.#options.segmentBytes || this.#segment.records >= recordsMax) await this.#rotate()
    for (const batch of batches) {
      this.#head.advance(batch)
      this.#segment.maxIndex = Math.max(this.#segment.maxIndex, batch.entries?.at(-1)?.index ?? 0)
      this.#entries += batch.entries?.length ?? 0
    }
    const payload = encodeBatches(batches, this.#scratch)
    await this.#segment.append(payload)
    this.#appends++
    this.#batches += batches.length
    this.#bytes += payload.length
  }

  /** The new segment becomes durable before the old one is sealed: a sealed segment without a successor is damage. */
  async #rotate(): Promise<void> {
    const { files, dir, clusterId, nodeId, growBytes } = this.#options
    const old = this.#segment
    const seal = encodeSeal()
    const header = {
      clusterId,
      nodeId,
      seq: old.seq + 1,
      firstIndex: this.#head.lastIndex + 1,
      previousCrc: encodeRecord(seal, old.crc).crc,
    }
    // The first record repeats the term, vote, commit index and snapshot mark, so that older segments can be deleted.
    const next = await createSegment(files, dir, header, encodeBatches([this.#head.carry()]), growBytes)
    await old.append(seal)
    this.#sealed.push({ path: old.path, maxIndex: old.maxIndex })
    this.#segment = next
    await old.close()
  }

  /** Runs operations one at a time, in order, starting immediately when idle. After one fails, all later operations fail. */
  #exclusive<T>(operation: () => Promise<T>): Promise<T> {
    if (this.#closed) return Promise.reject(new SkeinError('ERR_SKEIN_STOPPED', 'the log is closed', { what: 'log' }))
    const result = this.#underWay++ === 0 ? this.#operation(operation) : this.#queueTail.then(() => this.#operation(operation))
    this.#queueTail = result.catch(() => undefined) // the caller has the error; the next in turn finds #failure
    return result
  }

  async #operation<T>(operation: () => Promise<T>): Promise<T> {
    try {
      if (this.#failure !== undefined) throw this.#failure
      return await operation()
    } catch (error) {
      this.#failure ??= error instanceof SkeinBug ? error : storageFailure(this.#segment.path, error)
      throw this.#failure
    } finally {
      this.#underWay--
    }
  }
}

/**
 * Makes a segment's readable contents durable. A failed write may stay in the page cache marked clean, where a sync ignores it
 * (Rebello et al., ATC '20). Only the last write can have failed, so that write is repeated.
 */
async function makeDurable(files: WalFiles, { path, lastWriteAt, sizeBytes }: SegmentFound): Promise<void> {
  const file = await files.open(path)
  try {
    await file.write(await file.read(lastWriteAt, sizeBytes - lastWriteAt), lastWriteAt)
    await file.sync()
  } finally {
    await file.close()
  }
}
