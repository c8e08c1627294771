import createDebug from 'debug'
import type { Clock } from '../../../base/clock.js'
import { messageOf, SkeinError } from '../../../base/errors.js'
import type { AnySnapshot, SnapshotChunks } from '../../../base/machines/snapshot-chunks.js'
import type { Random } from '../../../base/random.js'
import { notifySafely } from '../../../base/user-code.js'
import { entrySizeBytes, type MemoryStorage } from '../../core/index.js'
import type { RaftDisk, SnapshotMeta } from '../../wal/index.js'
import type { Applier } from '../requests/applier.js'
import type { StateMachine } from '../state-machine.js'
import { SummaryCollector } from '../summary.js'
import { captureSnapshot } from './capture.js'

const debug = createDebug('skein:raft')
/** Memory limit on the entries kept from before a snapshot for slightly lagging peers. */
const trailingBytesMax = 16 * 1024 * 1024
/** The higher limit during a transfer. Without the entries after its snapshot, the receiver would need new snapshots forever. */
const transferTrailingBytesMax = 256 * 1024 * 1024
/** A state above this size is snapshotted again only after the log has grown by an eighth of the state's size. */
const smallStateBytes = 1024 * 1024
/** Lower bound of the random factor on the snapshot interval. Without jitter, all peers would pause at the same entry. */
const shortestWait = 0.75
/**
 * An early snapshot is taken after only `earlyEntries`, to shorten the replay at the next start. This is the minimum time between
 * two, for each MiB of state. Less would slow down writes, and more would lengthen the replay after a crash.
 */
const earlyAfterMs = 2_000
/** Early snapshots are optional, so a slow or busy machine spends at most this share of its time on them. */
const earlyShare = 0.02
/** After this long without a write, that share no longer applies. The snapshot then frees the log that a burst has left. */
const idleAfterMs = 10_000
/** A machine that never finishes its snapshot must not keep its peer from applying entries. */
const pauseMsMax = 60_000

export interface SnapshotterParts {
  readonly disk: RaftDisk
  readonly storage: MemoryStorage
  readonly machine: StateMachine<AnySnapshot>
  readonly applier: Applier
  readonly clock: Pick<Clock, 'now' | 'after'>
  readonly random: Random
  readonly everyEntries: number
  readonly earlyEntries: number
  readonly everyBytes: number
  readonly trailingEntries: number
  /** The oldest snapshot that is on its way to a peer; undefined when none is. */
  sendingIndex(): number | undefined
  /** Records a durable snapshot file in the log. `marked` is called afterwards. */
  mark(meta: SnapshotMeta): void
  failed(error: unknown): void
  /** Schedules a runner cycle, because entries can be applied again. */
  wake(): void
  /** Reports a failed snapshot whose reason differs from the last one's. */
  warn(reason: string): void
}

/**
 * Keeps the log short: periodically writes the state to a file, marks the file in the log and compacts the covered entries. A
 * failed snapshot only delays compaction until the next attempt.
 */
export class Snapshotter {
  readonly #parts: SnapshotterParts
  /** A snapshot is due at this applied index, or after `#nextBytes` applied bytes. 0 means at once. */
  #nextIndex = 0
  #nextBytes = 0
  #early = { index: 0, atMs: 0 }
  /** When an early snapshot fits within `earlyShare` again. */
  #affordableAtMs = 0
  #lastWrite = { index: 0, atMs: 0 }
  /** The entry count triggers no snapshot until `appliedBytes` reaches this value. */
  #appliedBytesMin = 0
  #underWay = false
  #saving: Promise<void> = Promise.resolve()
  /** The chunk that is waited for. */
  #next: PromiseWithResolvers<IteratorResult<Uint8Array>> | undefined
  #paused: PromiseWithResolvers<SnapshotChunks> | undefined
  #stopped = false
  /** Requests for a snapshot that has not started yet. */
  #requested: PromiseWithResolvers<number>[] = []
  /** Requests waiting for the snapshot in progress. */
  #awaiting: PromiseWithResolvers<number>[] = []
  taken = 0
  failures = 0
  /** Why the last snapshot failed, until one succeeds. */
  failure: string | undefined
  /** Time from capturing the state until the file is durable. */
  readonly seconds = new SummaryCollector()

  constructor(parts: SnapshotterParts) {
    this.#parts = parts
    this.#scheduleAfter(parts.storage.snapshot().index)
  }

  /** Requests an immediate snapshot. Resolves with its index once it is marked in the log. */
  request(): Promise<number> {
    if (this.#parts.applier.appliedIndex === 0) {
      return Promise.reject(
        new SkeinError('ERR_SKEIN_PRECONDITION', 'nothing is applied yet: there is nothing to take a snapshot of', {
          what: 'snapshot',
          reason: 'starting',
        }),
      )
    }
    const request = Promise.withResolvers<number>()
    this.#requested.push(request)
    this.#nextIndex = 0
    return request.promise
  }

  /** Begins a snapshot if one is due. The state is captured before this returns, its bytes are written later. */
  startIfDue(): void {
    const { applier, machine, disk, storage, clock, mark } = this.#parts
    // Also wait while the machine's state does not match the applied index, or its next entry depends on one that the snapshot
    // would drop (`isMidBatch`).
    if (!this.#isDue() || this.#underWay || this.#stopped || !applier.canSnapshot || machine.isMidBatch) return
    // An installed snapshot has been applied, but the in-memory log has not switched to it yet.
    if (disk.snapshotIndex > storage.snapshot().index) return
    const meta = { index: applier.appliedIndex, term: storage.term(applier.appliedIndex), confState: applier.conf }
    const beganMs = clock.now()
    this.#underWay = true
    this.#awaiting = this.#requested.splice(0)
    this.#scheduleAfter(meta.index)
    let captured: ReturnType<typeof captureSnapshot>
    try {
      captured = captureSnapshot(machine)
    } catch (error) {
      this.#onFailure(meta, error)
      return
    }
    const save = (chunks: SnapshotChunks) => disk.saveSnapshot(meta, this.#untilStopped(chunks))
    this.#saving = (captured instanceof Promise ? this.#whilePaused(captured).then(save) : save(captured)).then(
      (sizeBytes) => {
        if (this.#stopped) return
        this.seconds.add((clock.now() - beganMs) / 1_000)
        debug('snapshot at %d: %d bytes', meta.index, sizeBytes)
        this.failure = undefined
        this.#adjustIntervalForSize(sizeBytes)
        this.#affordableAtMs = beganMs + (clock.now() - beganMs) / earlyShare
        mark(meta)
      },
      (error: unknown) => this.#onFailure(meta, error),
    )
  }

  /** Pauses only the applying of entries. Heartbeats, votes and appends go on. */
  #whilePaused(captured: Promise<SnapshotChunks>): Promise<SnapshotChunks> {
    const { applier, clock, wake } = this.#parts
    const paused = Promise.withResolvers<SnapshotChunks>()
    const cancel = clock.after(pauseMsMax, () => paused.reject(new Error(`snapshot did not finish within ${pauseMsMax} ms`)))
    applier.isPaused = true
    this.#paused = paused
    captured.then(paused.resolve, paused.reject)
    return paused.promise.finally(() => {
      cancel()
      applier.isPaused = false
      this.#paused = undefined
      wake()
    })
  }

  /** Resolves once the machine is not capturing its state, and so may be replaced. */
  async captured(): Promise<void> {
    await this.#paused?.promise.catch(() => undefined)
  }

  #onFailure({ index }: SnapshotMeta, error: unknown): void {
    this.#underWay = false
    this.failures++
    for (const request of this.#awaiting.splice(0)) request.reject(error)
    const reason = messageOf(error)
    debug('snapshot at %d failed: %s', index, reason)
    if (reason !== this.failure && !this.#stopped) notifySafely('onSnapshotFailed', () => this.#parts.warn(reason))
    this.failure = reason
  }

  /** Compacts memory and disk once the snapshot is marked. `stale` means that a newer snapshot was installed meanwhile. */
  marked(meta: SnapshotMeta, outcome: 'counts' | 'stale'): void {
    this.#underWay = false
    for (const request of this.#awaiting.splice(0)) request.resolve(meta.index)
    if (this.#requested.length > 0) this.#nextIndex = 0 // later requests need a snapshot of their own
    if (outcome === 'stale') return
    const { storage, disk, failed } = this.#parts
    this.taken++
    storage.setSnapshot({ ...meta, data: new Uint8Array(0) })
    const index = this.#compactTo(meta.index)
    if (index >= storage.firstIndex()) storage.compact(index)
    disk.release().catch(failed)
  }

  /** The leader's snapshot at this index took the place of everything before. */
  installed(index: number): void {
    this.#scheduleAfter(index)
    if (this.#requested.length > 0) this.#nextIndex = 0
  }

  /** Makes a snapshot due at once, because the newest one is damaged, or was taken before a member that needs it was added. */
  spoiled(): void {
    this.#nextIndex = 0
  }

  /** Abandons the snapshot in progress and rejects all requests with `reason`. */
  stop(reason: unknown): void {
    this.#stopped = true
    this.#next?.reject(stoppedError())
    this.#paused?.reject(stoppedError())
    for (const request of [...this.#requested.splice(0), ...this.#awaiting.splice(0)]) request.reject(reason)
  }

  /** Resolves when no file is being written. */
  get ended(): Promise<void> {
    return this.#saving
  }

  #isDue(): boolean {
    const { applier, sendingIndex } = this.#parts
    if (this.#nextIndex === 0) return true // requested, or the last snapshot is unusable
    const { appliedIndex, appliedBytes } = applier
    if (sendingIndex() !== undefined) return appliedBytes >= this.#nextBytes + transferTrailingBytesMax
    if (appliedBytes >= this.#nextBytes) return true
    if (appliedBytes < this.#appliedBytesMin) return false
    return appliedIndex >= this.#nextIndex || this.#isEarlyDue(appliedIndex)
  }

  #isEarlyDue(index: number): boolean {
    if (index < this.#early.index) return false
    const nowMs = this.#parts.clock.now()
    if (index !== this.#lastWrite.index) this.#lastWrite = { index, atMs: nowMs }
    return nowMs >= this.#early.atMs && nowMs >= Math.min(this.#affordableAtMs, this.#lastWrite.atMs + idleAfterMs)
  }

  /** Thesis §5.1.3: the snapshot interval grows with the size of the state. */
  #adjustIntervalForSize(sizeBytes: number): void {
    const { everyBytes, applier } = this.#parts
    this.#appliedBytesMin = sizeBytes <= smallStateBytes ? 0 : applier.appliedBytes + Math.min(sizeBytes / 8, everyBytes)
    this.#early.atMs += earlyAfterMs * Math.max(0, sizeBytes / smallStateBytes - 1)
  }

  #scheduleAfter(index: number): void {
    const { random, everyEntries, earlyEntries, everyBytes, applier, clock } = this.#parts
    const wait = randomIntervalFactor(random)
    this.#nextIndex = index + Math.ceil(everyEntries * wait)
    this.#nextBytes = applier.appliedBytes + everyBytes * wait
    this.#early = { index: index + Math.ceil(earlyEntries * wait), atMs: clock.now() + earlyAfterMs / wait }
  }

  /** The last index to drop from memory after a snapshot. */
  #compactTo(snapshotIndex: number): number {
    const { storage, trailingEntries, sendingIndex } = this.#parts
    const awaited = sendingIndex()
    const limitBytes = awaited === undefined ? trailingBytesMax : transferTrailingBytesMax
    const from = Math.min(snapshotIndex - trailingEntries, awaited ?? snapshotIndex) + 1
    const first = Math.max(storage.firstIndex(), from)
    if (first > snapshotIndex) return snapshotIndex
    const retained = storage.entries(first, snapshotIndex + 1, Number.POSITIVE_INFINITY)
    let sizeBytes = 0
    const tooMany = retained.findLastIndex((entry) => {
      sizeBytes += entrySizeBytes(entry)
      return sizeBytes > limitBytes
    })
    return first + tooMany
  }

  /** Iterates until `stop`. A stalled iterator, for example over a closed database, must not block shutdown. */
  async *#untilStopped(chunks: SnapshotChunks): AsyncGenerator<Uint8Array> {
    const source = Symbol.asyncIterator in chunks ? chunks[Symbol.asyncIterator]() : chunks[Symbol.iterator]()
    let isOver = false
    try {
      while (!this.#stopped) {
        const chunk = Promise.resolve(source.next())
        const next = Promise.withResolvers<IteratorResult<Uint8Array>>()
        this.#next = next
        chunk.then(next.resolve, next.reject)
        const { done, value } = await next.promise
        isOver = done === true
        if (isOver) return
        yield value
      }
      throw stoppedError()
    } finally {
      // Do not await `return`, because it would queue behind the stalled chunk.
      if (!isOver) void (async () => await source.return?.())().catch(() => undefined)
    }
  }
}

function stoppedError(): SkeinError<'ERR_SKEIN_STOPPED'> {
  return new SkeinError('ERR_SKEIN_STOPPED', 'the runner stops', { what: 'snapshot' })
}

function randomIntervalFactor(random: Random): number {
  return shortestWait + (1 - shortestWait) * random()
}
