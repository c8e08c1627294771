/**
 * The cluster's replicated state, which every manager keeps in memory. Raft drives it as a state machine through `apply`,
 * `snapshot` and `restore`. Other modules read it, watch it and, on the leader, submit commands.
 *
 * A "run" is a batch of small writes that are proposed together and take consecutive log entries.
 */

import { assert } from '../../base/assert.js'
import type { Clock } from '../../base/clock.js'
import { type ErrorCode, type ErrorDetail, SkeinError } from '../../base/errors.js'
import { makeId } from '../../base/ids.js'
import type { Random } from '../../base/random.js'
import type { Storage } from '../../base/storage/storage.js'
import { sumBy } from '../../base/values/sum.js'
import { supports } from '../../model/capabilities.js'
import type { CommandOutcome } from '../../model/command.js'
import { upgradedDetail } from '../../model/legacy-text/errors.js'
import { levelOf } from '../../model/level.js'
import type { Footprint } from '../../model/nodes/manager-memory.js'
import type { AuditFacts } from '../../model/tenants/audit.js'
import { AppliedIndexMarker } from './applied-index.js'
import { type ApplyResult, applyCommand } from './apply.js'
import { type Op, operationOf } from './command.js'
import { decodeEntry, encodeCommand, encodeRun } from './command-codec.js'
import { nextEviction } from './eviction.js'
import { footprintOf } from './footprint.js'
import { LeaderTime } from './leader-time.js'
import { isLevelReached, levelReached } from './level-reached.js'
import { MemoryGuard } from './memory-guard.js'
import { OpenPutRun } from './put-run.js'
import { resolveServiceOps } from './resources/service/decide.js'
import type { RowKind, StoreRow } from './rows.js'
import { addBulkRows, snapshotChunksAsync, tablesFromChunks } from './snapshot.js'
import { Tables } from './tables.js'
import type { StoreView } from './view.js'
import type { RecordChange, StoreChange } from './watch/changes.js'
import { type StoreWatchOptions, Watchers } from './watch/watch.js'
import { type OpenRun, OpenWriteRun, type RequestedWrite, seriesOf } from './write-run.js'

/** Appends a command to the raft log and resolves with the outcome of applying it. */
export type Propose = (
  data: Uint8Array,
  options: Pick<SubmitOptions, 'signal'> & {
    readonly requestId: string
    readonly deadlineMs: number
    /** Entries that must follow `data` directly. The outcome is that of the last. */
    readonly more?: readonly Uint8Array[]
  },
) => Promise<EntryOutcome>

/** The outcome of a run's last write also carries the outcomes of all its writes. */
type EntryOutcome = CommandOutcome & { readonly ofRun?: readonly CommandOutcome[] }

export interface StoreOptions {
  /** Where the store records its applied index. The tables live only in memory and are rebuilt from the log. */
  readonly storage?: Storage
  /** If omitted, the store is read-only and every submit fails with ERR_SKEIN_NOT_LEADER. */
  readonly propose?: Propose
  readonly clock: Clock
  /** The source of request ids. Its sequence must differ between peers. */
  readonly random: Random
}

export interface SubmitOptions {
  /** Reusing an id makes a retry safe. Default: a new id. */
  readonly requestId?: string
  /** Identify the request's method and target, so that a different request with the same id is rejected. */
  readonly fingerprints?: readonly number[] | undefined
  /** The requester: 'client', 'leader', or the id of a node acting for itself. */
  readonly by: string
  /** The requester as events name it. */
  readonly who?: string | undefined
  /** Added to the audit trail if the command succeeds. */
  readonly audit?: AuditFacts | undefined
  /** Milliseconds from now, default 10,000; past it the outcome is unknown, not failed. */
  readonly deadlineMs?: number
  readonly signal?: AbortSignal | undefined
}

export type AcceptedOutcome = Extract<CommandOutcome, { ok: true }>

/** Called once per batch of applied entries. Must not throw, and must not submit synchronously. */
export type ChangeListener = (changes: readonly RecordChange[], version: number) => void

/** Up to this size, a restore keeps the old tables until the new ones are complete, so that no read waits. */
const smallTablesBytes = 4 * 1024 * 1024

export class Store implements AsyncDisposable {
  /** The clock behind every timestamp in the tables. */
  readonly time: LeaderTime
  readonly memory = new MemoryGuard()
  readonly #clock: Clock
  readonly #random: Random
  readonly #propose: Propose
  readonly #appliedMarker: AppliedIndexMarker | undefined
  readonly #watchers: Watchers
  readonly #listeners = new Set<ChangeListener>()
  readonly #writeListeners = new Set<{ readonly kinds: readonly RowKind[]; readonly listener: () => void; writes: number }>()
  readonly #closed = Promise.withResolvers<undefined>()
  #tables = new Tables()
  #run: OpenRun | undefined
  #commandTerm = 0
  #isEvicting = false
  #isRestoring = false
  #reloading: PromiseWithResolvers<undefined> | undefined
  /** Changes that have been applied but not yet sent to watchers. */
  #unpublished: RecordChange[] = []

  /**
   * Opens an empty store: raft restores its snapshot and applies its entries.
   * @throws {SkeinError} ERR_SKEIN_STORAGE
   */
  static async open(options: StoreOptions): Promise<Store> {
    const { storage, clock } = options
    return new Store(options, storage && (await AppliedIndexMarker.open(storage, clock)))
  }

  private constructor({ propose = throwNotLeader, clock, random }: StoreOptions, appliedMarker: AppliedIndexMarker | undefined) {
    this.time = new LeaderTime(clock)
    this.#clock = clock
    this.#random = random
    this.#propose = propose
    this.#watchers = new Watchers(clock, this.#tables.version)
    this.#appliedMarker = appliedMarker
  }

  /** Raft index of the last applied entry. */
  get appliedIndex(): number {
    return this.#tables.version
  }

  /** The Raft term of the last command that this process has applied. `time` has seen the clock of that term's leader. */
  get commandTerm(): number {
    return this.#commandTerm
  }

  /** An index that was applied before this process started. A log that ends before this index has lost entries. */
  get reachedIndex(): number {
    return this.#appliedMarker?.foundIndex ?? 0
  }

  /** Resolves to undefined after `close`, or to the error of a failed storage write. Never rejects. */
  get ended(): Promise<unknown> {
    return this.#appliedMarker?.ended ?? this.#closed.promise
  }

  /** A live view of the tables. Reads are consistent only until the next await; call this again afterwards. */
  view(): StoreView {
    return this.#tables
  }

  /** All rows in snapshot order, as of this call. Later changes do not affect the iteration. */
  rows(): Iterable<StoreRow> {
    return this.#tables.rows()
  }

  /** Applies one committed entry and returns its outcome, which is the same on every replica. */
  apply(data: Uint8Array, { index, term = 0 }: { readonly index: number; readonly term?: number }): EntryOutcome {
    const tables = this.#tables
    assert(index > tables.version, 'entries are applied once and in order')
    const entry = decodeOrReject(data)
    // An entry is a command (`ops`), a decoding error (`code`), the first entry of a run, which carries all its writes, or a
    // `next-write` marker, which applies the run's next write.
    if (entry === 'next-write' && this.#run?.nextIndex === index) return this.#applyNextWrite(this.#run, term)
    this.#closeRun()
    if (entry === 'next-write' || 'code' in entry) {
      tables.version = index
      return entry === 'next-write' ? strayWrite : entry
    }
    this.time.advanceTo(entry.atMs)
    this.#commandTerm = term
    if ('ops' in entry) return this.#collect(applyCommand(tables, entry, index, term))
    this.#run = 'series' in entry ? new OpenWriteRun(tables, entry, index) : new OpenPutRun(tables, entry, index)
    return this.#applyNextWrite(this.#run, term)
  }

  #applyNextWrite(run: OpenRun, term: number): EntryOutcome {
    const outcome = this.#collect(run.applyNext(term))
    if (!run.isComplete) return outcome
    this.#closeRun()
    return { ...outcome, ofRun: run.outcomes }
  }

  #closeRun(): void {
    this.#run?.close()
    this.#run = undefined
  }

  #collect({ outcome, changes }: ApplyResult): CommandOutcome {
    for (const change of changes) this.#unpublished.push(change)
    return outcome
  }

  /** Notifies watchers. Raft calls this when all entries up to `index` are applied, including raft's internal entries. */
  applied(index: number): void {
    // A new leader's empty entry has cut the run short, and a snapshot may follow.
    if (this.#run !== undefined && index >= this.#run.nextIndex) this.#closeRun()
    this.#tables.version = Math.max(this.#tables.version, index)
    const changes = this.#unpublished
    this.#unpublished = []
    this.#appliedMarker?.reached(this.#tables.version)
    this.#publish(changes)
    for (const each of this.#writeListeners) {
      const was = each.writes
      each.writes = this.#writesOf(each.kinds)
      if (each.writes !== was) each.listener()
    }
  }

  /** A snapshot of the tables as of this call. Encoding is lazy and yields to the event loop between chunks. */
  snapshot(): AsyncIterable<Uint8Array> {
    return snapshotChunksAsync(this.#tables)
  }

  /**
   * Replaces the tables. Watchers get a resync, listeners an empty list of changes.
   * @param reread Reads the snapshot again. With it, large tables are never in memory twice: the first pass verifies all rows, and
   * the second loads the keys and jobs once the old ones are dropped.
   * @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE for a damaged snapshot: nothing is changed
   */
  async restore(
    chunks: AsyncIterable<Uint8Array>,
    { index }: { readonly index: number },
    reread?: () => AsyncIterable<Uint8Array>,
  ): Promise<void> {
    this.#isRestoring = true
    try {
      await this.#restore(chunks, index, reread)
    } finally {
      this.#isRestoring = false
    }
  }

  /** True while new tables are being built, which `view` does not show yet. */
  get isRestoring(): boolean {
    return this.#isRestoring
  }

  async #restore(chunks: AsyncIterable<Uint8Array>, index: number, reread?: () => AsyncIterable<Uint8Array>): Promise<void> {
    const { heapBytes, bufferBytes } = footprintOf(this.#tables)
    const secondPass = heapBytes + bufferBytes > smallTablesBytes ? reread : undefined
    const tables = await tablesFromChunks(chunks, secondPass ? 'without-bulk' : 'all')
    if (tables.version > index) {
      const message = `snapshot of the store: holds entries up to ${tables.version}, but was sent for ${index}`
      throw new SkeinError('ERR_SKEIN_BAD_MESSAGE', message, { path: 'snapshot' })
    }
    if (secondPass !== undefined) await this.#reloadBulk(tables, secondPass())
    tables.version = index
    this.#tables = tables
    this.#reloading?.resolve(undefined)
    this.#reloading = undefined
    this.#run = undefined
    this.time.restore(tables)
    this.#unpublished = []
    this.#appliedMarker?.reached(index)
    this.#watchers.reset(index)
    for (const listener of this.#listeners) listener([], index)
    for (const each of this.#writeListeners) {
      each.writes = this.#writesOf(each.kinds)
      each.listener()
    }
  }

  /** Like `restore`, for Raft, which has the snapshot in a file. */
  install(read: () => AsyncIterable<Uint8Array>, at: { readonly index: number }): Promise<void> {
    return this.restore(read(), at, read)
  }

  /** An error here stops the manager, so the reads that wait are sent elsewhere. */
  async #reloadBulk(tables: Tables, chunks: AsyncIterable<Uint8Array>): Promise<void> {
    const reloading = Promise.withResolvers<undefined>()
    reloading.promise.catch(() => undefined) // no read may be waiting
    this.#reloading = reloading
    this.#run = undefined
    this.#tables.dropBulk()
    try {
      await addBulkRows(tables, chunks)
    } catch (cause) {
      const message = 'this manager could not load a snapshot; use another manager'
      reloading.reject(new SkeinError('ERR_SKEIN_STOPPED', message, { what: 'peer' }, { cause }))
      throw cause
    }
  }

  /** Set while `restore` has dropped the keys and queues. A read of them must wait for it. */
  get reloading(): Promise<undefined> | undefined {
    return this.#reloading?.promise
  }

  /**
   * Proposes operations as one atomic command. Resolves once this replica has applied it.
   * @throws {SkeinError} the error of a refused operation; ERR_SKEIN_PRECONDITION (a manager is too old for an operation);
   * ERR_SKEIN_TOO_LARGE; ERR_SKEIN_NOT_LEADER, ERR_SKEIN_NO_QUORUM (not applied); ERR_SKEIN_OUTCOME_UNKNOWN (a retry with the
   * same `requestId` is safe)
   */
  async submit(ops: readonly Op[], options: SubmitOptions): Promise<AcceptedOutcome> {
    // Wait until the cluster's feature level supports the operations. Commands must enter the log in call order, so await only
    // when necessary.
    if (!isLevelReached(this.#tables, ops)) await levelReached(this, ops, this.#clock, options)
    let decided: readonly Op[] | undefined
    try {
      // Validates service specs, fills in their defaults, and drops updates that change nothing.
      decided = resolveServiceOps(this.#tables, ops)
    } catch (error) {
      if (!(error instanceof SkeinError) || error.code === 'ERR_SKEIN_INVALID_SPEC') throw error
    }
    if (decided === undefined || decided.length < ops.length) {
      // A rejection or no-op may rest on stale tables: commands may be in flight, or this leader may be deposed. Commit an empty
      // command, then decide again.
      const applied = await this.#earlierOutcome(options)
      if (applied?.ok === true) return applied
      decided = resolveServiceOps(this.#tables, ops)
    }
    if (decided.length === 0) return { ok: true, version: this.appliedIndex }
    const growth = this.memory.growthOf(this.#tables, decided, options.by)
    if (growth === undefined) return await this.#submitCounted(this.memory.withinReserve(this.#tables, decided), options)
    const rejection = this.memory.rejectionOf(this.#tables, growth, decided)
    if (rejection !== undefined) {
      // The refusal stands even if memory is freed meanwhile, because later writes of the caller may be in the log by then.
      const applied = await this.#earlierOutcome(options)
      if (applied?.ok === true) return applied
      throw applied === undefined ? rejection : rejectionOf(applied)
    }
    return await this.#submitCounted({ ops: decided, growth }, options)
  }

  #submitCounted({ ops, growth }: ReturnType<MemoryGuard['withinReserve']>, options: SubmitOptions): Promise<AcceptedOutcome> {
    if (growth === undefined) return this.#submit(ops, options)
    this.memory.count(growth, 1)
    return this.#submit(ops, options).finally(() => this.memory.count(growth, -1))
  }

  /** Proposes one eviction at a time, until none is due. After a failure, the next write tries again. */
  #evictIfDue(): void {
    const op = this.#isEvicting ? undefined : nextEviction(this.#tables, this.memory.voters)
    if (op === undefined) return
    this.#isEvicting = true
    void this.#submit([op], { by: 'leader' })
      .finally(() => {
        this.#isEvicting = false
      })
      .then(
        () => this.#evictIfDue(),
        () => undefined,
      )
  }

  /** Commits an empty command, after which the tables have the outcome of any earlier attempt of this request. */
  async #earlierOutcome(options: SubmitOptions): Promise<CommandOutcome | undefined> {
    await this.#submit([], { ...options, requestId: makeId(this.#random) })
    return options.requestId === undefined ? undefined : this.#tables.outcomeOf(options.requestId, options.fingerprints)
  }

  async #submit(ops: readonly Op[], options: SubmitOptions): Promise<AcceptedOutcome> {
    const { requestId = makeId(this.#random), by, deadlineMs = 10_000, signal } = options
    // Leave out the fields that managers at the cluster's feature level may not know.
    const level = levelOf(this.#tables.cluster)
    const { atMs, wallMs } = this.time.stamp(ops, level)
    const fingerprints =
      !supports(level, 'requestFingerprints') || !options.fingerprints?.length ? undefined : options.fingerprints
    const who = (ops[0] && operationOf(ops[0]).isAnonymous) || !supports(level, 'events') ? undefined : options.who
    const audit = ops.length === 0 || !supports(level, 'audit') ? undefined : options.audit
    const data = encodeCommand({ requestId, fingerprints, atMs, wallMs, by, ops, who, audit })
    const outcome = await this.#propose(data, { requestId, deadlineMs, signal })
    this.#evictIfDue()
    if (outcome.ok) return outcome
    throw rejectionOf(outcome)
  }

  /**
   * Like `submit` for each write in turn, but proposes them as one run if it can. They must all write keys, or all write claims,
   * because the two have separate memory limits. Never rejects.
   */
  async submitAll(
    writes: readonly RequestedWrite[],
    { by, who, deadlineMs = 10_000 }: Pick<SubmitOptions, 'by' | 'who' | 'deadlineMs'>,
  ): Promise<readonly PromiseSettledResult<AcceptedOutcome>[]> {
    const run = this.#runOf(writes, by, who)
    if (run === undefined)
      return await Promise.allSettled(
        writes.map(({ requestId, fingerprints, ops }) => this.submit(ops, { requestId, fingerprints, by, who, deadlineMs })),
      )
    const [data, ...more] = run.entries
    this.memory.count(run.growth, 1)
    try {
      const { ofRun } = await this.#propose(data, { requestId: (writes[0] as RequestedWrite).requestId, deadlineMs, more })
      this.#evictIfDue()
      assert(ofRun?.length === writes.length, 'the last entry of a run follows all others')
      return ofRun.map((value) =>
        value.ok ? { status: 'fulfilled', value } : { status: 'rejected', reason: rejectionOf(value) },
      )
    } catch (reason) {
      return writes.map(() => ({ status: 'rejected', reason }))
    } finally {
      this.memory.count(run.growth, -1)
    }
  }

  /**
   * Undefined if the writes must be submitted singly. That is so near the memory limit, which cannot refuse a part of a run, and
   * where the writes that add no data must still succeed.
   */
  #runOf(writes: readonly RequestedWrite[], by: string, who: string | undefined) {
    const [tables, ops] = [this.#tables, [] as Op[]]
    // Several times faster than `flatMap`.
    for (const write of writes) for (const op of write.ops) ops.push(op)
    const level = levelOf(tables.cluster)
    if (writes.length < 2 || !supports(level, 'batchedWrites') || !isLevelReached(tables, ops)) return undefined
    const growth = this.#growthAtMost(writes, by)
    if (this.memory.rejectionOf(tables, growth, ops) !== undefined) return undefined
    const isAnonymous = ops[0] === undefined || operationOf(ops[0]).isAnonymous
    const entries = encodeRun({
      ...this.time.stamp(ops, level),
      by,
      who: isAnonymous ? undefined : who,
      series: seriesOf(writes),
    })
    return entries && { entries, growth }
  }

  /** What one write frees is not counted, because that write may be refused. */
  #growthAtMost(writes: readonly RequestedWrite[], by: string): Footprint {
    const sum = { heapBytes: 0, bufferBytes: 0 }
    for (const { ops } of writes) {
      const growth = this.memory.growthOf(this.#tables, ops, by)
      sum.heapBytes += Math.max(0, growth?.heapBytes ?? 0)
      sum.bufferBytes += Math.max(0, growth?.bufferBytes ?? 0)
    }
    return sum
  }

  /**
   * Commits an empty command. Afterwards the tables include every earlier proposal of this replica that will ever commit.
   * @throws {SkeinError} as `submit`
   */
  async barrier(): Promise<void> {
    // Wait without a deadline, because a retry would only queue behind this entry.
    await this.#submit([], { by: 'leader', deadlineMs: Number.POSITIVE_INFINITY })
  }

  /** Streams changes from now, or after `since`, until the signal fires or the store closes. A slow reader gets a resync. */
  watch(options?: StoreWatchOptions): AsyncIterable<StoreChange> {
    return this.#watchers.watch(options)
  }

  /** Calls the listener synchronously after changes are applied. Returns a function that unsubscribes. */
  onChange(listener: ChangeListener): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  /** Like `onChange`, for rows that watchers do not see. The listener is called after a batch that wrote one, and after a restore. */
  onWrite(kinds: readonly RowKind[], listener: () => void): () => void {
    const entry = { kinds, listener, writes: this.#writesOf(kinds) }
    this.#writeListeners.add(entry)
    return () => this.#writeListeners.delete(entry)
  }

  /** Ends every watch and records the applied index. Idempotent. */
  async close(): Promise<void> {
    this.#watchers.close()
    this.#listeners.clear()
    this.#writeListeners.clear()
    await this.#appliedMarker?.close()
    this.#closed.resolve(undefined)
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  #writesOf(kinds: readonly RowKind[]): number {
    return sumBy(kinds, (kind) => this.#tables.writesOf(kind))
  }

  #publish(changes: readonly RecordChange[]): void {
    const { version } = this.#tables
    this.#watchers.publish(changes, version)
    if (changes.length === 0) return
    for (const listener of this.#listeners) listener(changes, version)
  }
}

const strayWrite: CommandOutcome = {
  ok: false,
  code: 'ERR_SKEIN_BAD_MESSAGE',
  message: 'command: continues no run of writes',
  detail: { path: 'command' },
}

function throwNotLeader(): never {
  throw new SkeinError('ERR_SKEIN_NOT_LEADER', 'this store only follows; ask the leader', { leader: undefined })
}

/** The error a refused command's caller gets. */
export function rejectionOf({ code, message, detail }: Extract<CommandOutcome, { ok: false }>): SkeinError {
  // The casts are safe: code and detail come from a SkeinError that apply caught.
  return new SkeinError(
    code as ErrorCode,
    message || rejectionMessage(code, detail),
    upgradedDetail(code, message, detail) as ErrorDetail[ErrorCode],
  )
}

/**
 * Builds the message for a repeated request that was refused. Stored outcomes have no message, because the wording varies between
 * skein versions.
 */
function rejectionMessage(code: string, detail: unknown): string {
  const entries = typeof detail === 'object' && detail !== null ? Object.entries(detail) : []
  const details = entries.map(([key, value]) => `${key} ${typeof value === 'object' ? JSON.stringify(value) : String(value)}`)
  return `this request was refused already (${[code, ...details].join(', ')}); check the current state and send a new request`
}

/** Returns the command, or for malformed bytes a rejection that is the same on every replica. */
function decodeOrReject(data: Uint8Array): ReturnType<typeof decodeEntry> | Extract<CommandOutcome, { ok: false }> {
  try {
    return decodeEntry(data)
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error
    return { ok: false, code: error.code, message: error.message, detail: error.detail }
  }
}
