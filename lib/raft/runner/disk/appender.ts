/**
 * Carries out the Raft core's disk writes on every member. The hard state is the term, vote and commit index. A "mark" is the log
 * record that makes a snapshot file the current snapshot.
 */
import { assert } from '../../../base/assert.js'
import type { Clock } from '../../../base/clock.js'
import type { HardState, MemoryStorage, Message, Snapshot } from '../../core/index.js'
import type { RaftDisk, SnapshotMeta, WalBatch } from '../../wal/index.js'
import { type Summary, SummaryCollector } from '../summary.js'
import { latestAcknowledgements } from '../wire/coalesce.js'

export interface AppenderHooks {
  /** Delivers responses once the state that they depend on is durable. */
  respond(responses: readonly Message[]): void
  /** Replaces the state machine's contents with a snapshot from the leader, once that snapshot is durable. */
  restore(snapshot: Snapshot): Promise<void>
  /** Reports whether this peer's own snapshot is now the current one (`counts`) or was superseded (`stale`). */
  marked(meta: SnapshotMeta, outcome: 'counts' | 'stale'): void
  /** Called after a write, so that the runner can process the delivered responses before the next write starts. */
  runCycle(): void
  /** Schedules a runner cycle after responses were delivered without a call to `runCycle`. */
  wake(): void
  failed(error: unknown): void
}

interface Append {
  readonly type: 'append'
  readonly message: Message
}

type Job =
  | Append
  | { readonly type: 'mark'; readonly meta: SnapshotMeta }
  /** Makes the current commit index durable. */
  | { readonly type: 'commit'; readonly done: PromiseWithResolvers<void> }

/**
 * The log writer. At most one write is in flight, and the next write takes everything queued meanwhile (group commit without a
 * timer). Entries reach the core's storage, and acknowledgements and votes are sent, only after the sync (thesis §3.8).
 */
export class Appender {
  readonly #disk: RaftDisk
  readonly #storage: MemoryStorage
  readonly #clock: Clock
  readonly #hooks: AppenderHooks
  readonly #fsyncSeconds = new SummaryCollector()
  #queue: Job[] = []
  /** Resolves with the next push, if anything waits for one. */
  #pushed: PromiseWithResolvers<void> | undefined
  #busy = false
  #running: Promise<void> | undefined
  #stopped = false
  #failed = false
  #writingSinceMs: number | undefined
  /** The latest requested hard state. Only its commit index may stay unwritten, because a restarted peer can relearn it. */
  #hardState: HardState
  #durable: HardState

  constructor(disk: RaftDisk, storage: MemoryStorage, hardState: HardState, clock: Clock, hooks: AppenderHooks) {
    this.#disk = disk
    this.#storage = storage
    this.#clock = clock
    this.#hooks = hooks
    this.#hardState = hardState
    this.#durable = hardState
  }

  /** Duration of each write including its sync, measured from when the write was issued. */
  get fsyncSeconds(): Summary {
    return this.#fsyncSeconds.summary
  }

  get queued(): number {
    return this.#queue.length
  }

  push(message: Message): void {
    if (this.#isCommitOnly(message)) {
      this.#hardState = { ...this.#hardState, commit: Math.max(message.commit, this.#hardState.commit) }
      this.#updateMemoryStorage(message)
      return
    }
    this.#queue.push({ type: 'append', message })
    this.#pushed?.resolve()
    this.#pushed = undefined
  }

  /**
   * True if the message only raises the commit index, and nothing waits before it or for it. It then needs no job, because the
   * next write includes it.
   */
  #isCommitOnly({ term, vote, entries, snapshot, responses }: Message): boolean {
    const isIdle = !this.#busy && !this.#stopped && this.#queue.length === 0
    const isSameVote = term === this.#durable.term && vote === this.#durable.vote
    return isIdle && isSameVote && entries.length === 0 && snapshot === null && responses.length === 0
  }

  /** Marks this peer's own snapshot in the log, unless a newer one was installed meanwhile. */
  mark(meta: SnapshotMeta): void {
    this.#queue.push({ type: 'mark', meta })
    this.kick()
  }

  /**
   * Resolves once the current commit index is durable. Never resolves if the disk fails.
   *
   * A configuration takes effect only when it is known to be committed. If the remaining one of two voters lost that commit
   * index, it would wait forever for the removed voter's vote.
   */
  committed(): Promise<void> {
    const done = Promise.withResolvers<void>()
    if (this.#stopped) return Promise.resolve()
    this.#queue.push({ type: 'commit', done })
    this.kick()
    return done.promise
  }

  /** Start time of the write in flight; undefined when idle. */
  get writingSinceMs(): number | undefined {
    return this.#writingSinceMs
  }

  /** Starts the queued jobs unless a write is in flight. Jobs that need no write finish before this method returns. */
  kick(): void {
    if (this.#busy || this.#stopped || this.#queue.length === 0) return
    this.#busy = true
    this.#running = this.#run().then(
      (outcome) => {
        this.#busy = false
        if (outcome === 'written') this.#hooks.runCycle()
        this.kick()
      },
      (error: unknown) => {
        this.#stopped = true
        this.#failed = true
        this.#hooks.failed(error)
      },
    )
  }

  /** Waits for the write in flight. Queued appends are dropped, which is safe because they were never acknowledged. */
  async stop(): Promise<void> {
    this.#stopped = true
    await this.#running
    const left = this.#queue.splice(0)
    if (!this.#failed && this.#hardState.commit > this.#durable.commit) await this.#disk.append([{ hardState: this.#hardState }])
    if (!this.#failed) settle(left)
  }

  async #run(): Promise<'written' | 'nothing-to-write'> {
    const jobs = this.#take()
    const batches = this.#plan(jobs)
    if (batches.length > 0) await this.#write(batches)
    settle(jobs)
    if (batches.length > 0 && this.#stopped) return 'written' // the runner has stopped, so send no acknowledgements
    const responses: Message[] = []
    const deliver = (): void => this.#hooks.respond(latestAcknowledgements(responses.splice(0)))
    for (const job of jobs) {
      if (job.type === 'commit') continue
      if (job.type === 'append' && job.message.snapshot === null) {
        this.#updateMemoryStorage(job.message)
        for (const response of job.message.responses) responses.push(response)
        continue
      }
      deliver()
      if (job.type === 'mark') this.#finishMark(job.meta)
      else await this.#finishInstall(job.message, job.message.snapshot as Snapshot)
    }
    deliver()
    if (batches.length > 0) return 'written'
    this.#hooks.wake()
    return 'nothing-to-write'
  }

  async #write(batches: readonly WalBatch[]): Promise<void> {
    if (batches.length === 0) return
    const requestedAtMs = this.#clock.now()
    this.#writingSinceMs = requestedAtMs
    try {
      await this.#disk.append(batches)
    } finally {
      this.#writingSinceMs = undefined
    }
    this.#fsyncSeconds.add((this.#clock.now() - requestedAtMs) / 1_000)
    // Use the state that was actually written. `#hardState` may have a newer commit index.
    this.#durable = batches.at(-1)?.hardState ?? this.#durable
  }

  /** Takes the queued jobs up to the first snapshot install. Later jobs must wait until the state machine is replaced. */
  #take(): readonly Job[] {
    const install = this.#queue.findIndex((job) => job.type === 'append' && job.message.snapshot !== null)
    return this.#queue.splice(0, install < 0 ? this.#queue.length : install + 1)
  }

  /**
   * Builds the batches to write. A change of only the commit index waits for the next batch (thesis §3.8: it is safe to lose).
   */
  #plan(jobs: readonly Job[]): readonly WalBatch[] {
    const batches: WalBatch[] = []
    for (const job of jobs) {
      if (job.type === 'commit') {
        if (this.#hardState.commit > (batches.at(-1)?.hardState ?? this.#durable).commit)
          batches.push({ hardState: this.#hardState })
        continue
      }
      if (job.type === 'mark') {
        if (job.meta.index <= this.#disk.snapshotIndex) continue
        batches.push({ snapshot: { kind: 'taken', ...job.meta }, hardState: this.#hardState })
        continue
      }
      const { term, vote, commit, entries, snapshot } = job.message
      // Term 0 means that the message carries no hard state.
      if (term > 0) this.#hardState = { term, vote, commit: Math.max(commit, this.#hardState.commit) }
      const { term: oldTerm, vote: oldVote } = batches.at(-1)?.hardState ?? this.#durable
      const isVote = this.#hardState.term !== oldTerm || this.#hardState.vote !== oldVote
      if (!isVote && entries.length === 0 && snapshot === null) continue
      batches.push({
        hardState: this.#hardState,
        ...(entries.length > 0 && { entries }),
        ...(snapshot !== null && {
          snapshot: { kind: 'installed', index: snapshot.index, term: snapshot.term, confState: snapshot.confState },
        }),
      })
    }
    return batches
  }

  async #finishInstall(message: Message, snapshot: Snapshot): Promise<void> {
    assert(this.#disk.snapshotIndex === snapshot.index, 'an installed snapshot is marked in the log')
    const written = await this.#voteDuring(this.#hooks.restore(snapshot))
    if (this.#stopped) return
    this.#storage.applySnapshot(snapshot)
    const all = [message, ...written]
    for (const each of all) this.#updateMemoryStorage(each)
    await this.#disk.release()
    this.#hooks.respond(latestAcknowledgements(all.flatMap(({ responses }) => responses)))
  }

  /** Takes the appends that can be written during a snapshot install. Mark and commit jobs stay queued. */
  #takeAppends(): readonly Append[] {
    const next = this.#queue.findIndex((job) => job.type === 'append' && job.message.snapshot !== null)
    const ready = next < 0 ? this.#queue : this.#queue.slice(0, next)
    this.#queue = [...ready.filter(({ type }) => type !== 'append'), ...this.#queue.slice(ready.length)]
    return ready.filter((job) => job.type === 'append')
  }

  /**
   * Keeps writing and voting while a large snapshot is restored, because an election may need this peer's vote. All other
   * responses wait for the restore. Resolves with the messages written meanwhile.
   */
  async #voteDuring(work: Promise<void>): Promise<readonly Message[]> {
    const written: Message[] = []
    let isOver = false
    const over = work.finally(() => {
      isOver = true
    })
    over.catch(() => undefined) // thrown below
    try {
      while (!isOver && !this.#stopped) {
        const appends = this.#takeAppends()
        if (appends.length === 0) {
          this.#pushed = Promise.withResolvers<void>()
          await Promise.race([over, this.#pushed.promise])
          continue
        }
        await this.#write(this.#plan(appends))
        const messages = appends.map(({ message }) => message)
        written.push(...messages.map((message) => ({ ...message, responses: message.responses.filter((each) => !isVote(each)) })))
        if (!this.#stopped) this.#hooks.respond(messages.flatMap(({ responses }) => responses.filter(isVote)))
        this.#hooks.wake()
      }
    } finally {
      // Wait for the restore even after a disk error, so that nothing modifies the state machine after this method returns.
      await over.catch(() => undefined)
    }
    await over
    return written
  }

  #updateMemoryStorage({ term, vote, commit, entries }: Message): void {
    if (term > 0) this.#storage.setHardState({ term, vote, commit })
    if (entries.length > 0) this.#storage.append(entries)
  }

  #finishMark(meta: SnapshotMeta): void {
    const counts = meta.index === this.#disk.snapshotIndex && meta.index > this.#storage.snapshot().index
    this.#hooks.marked(meta, counts ? 'counts' : 'stale')
  }
}

function isVote({ type }: Message): boolean {
  return type === 'MsgVoteResp' || type === 'MsgPreVoteResp'
}

function settle(jobs: readonly Job[]): void {
  for (const job of jobs) if (job.type === 'commit') job.done.resolve()
}
