/**
 * A container's log. The engine holds the lines while the container exists, so they cost the peer nothing and survive its restart.
 * They are copied to the log store before the container is removed.
 */
import { addAbortSignal } from 'node:stream'
import { abortable } from '../../../base/async/abort.js'
import type { LogOptions, UnitLogLine } from '../../../model/tasks/task-io.js'
import type { Assigned } from '../driver.js'
import type { LogStore } from '../log-store.js'
import type { TaskLog } from '../task-log.js'
import { type Engine, statusOf } from './engine.js'
import { LogFollower } from './log-follower.js'
import { logLinesOf, outputFrames, type StampedLines, stampedLines, terminalFrames } from './output.js'

/** Bounds the copy, of which the log store keeps only the newest megabytes. */
const copiedLinesMax = 50_000
/** The copy delays the report of the task's end, so a hung engine must not hold it for long. */
const copyWithinMs = 10_000
const notReadableStatus = 501

export interface LogSource {
  /** Undefined until the task has a container. */
  readonly id: string | undefined
  /** The lines up to this time belong to the container's earlier tasks. */
  readonly afterMs?: number | undefined
}

export class ContainerLog {
  readonly #engine: Engine
  readonly #container: LogSource
  readonly #task: Assigned
  readonly #logStore: LogStore
  readonly #readable = Promise.withResolvers<void>()
  readonly #followers = new Set<LogFollower>()
  /** Resolves with true when the container is next found running, and with false once its task has ended. */
  #runsAgain = Promise.withResolvers<boolean>()
  #taskLog: TaskLog | undefined
  #isClosed = false
  #isRemoved = false

  constructor(engine: Engine, container: LogSource, task: Assigned, logStore: LogStore) {
    this.#engine = engine
    this.#container = container
    this.#task = task
    this.#logStore = logStore
  }

  /** Unblocks readers that follow the log. Before the container's start, the engine would end their streams at once. */
  started(): void {
    this.#readable.resolve()
  }

  /** The engine ends a followed log when the container exits. After `docker restart`, this makes the readers ask again. */
  resume(): void {
    this.#runsAgain.resolve(true)
    this.#runsAgain = Promise.withResolvers()
  }

  async *read(options: LogOptions): AsyncGenerator<UnitLogLine, void> {
    const { follow, signal = new AbortController().signal } = options
    let hasLines = false
    try {
      if (follow) await abortable(this.#readable.promise, signal, 'logs')
      for await (const some of this.#isClosed ? [] : this.#read({ ...options, signal })) {
        for (const line of logLinesOf(some)) {
          if (signal.aborted) return
          hasLines = true
          yield line
        }
      }
    } catch (error) {
      if (signal.aborted || statusOf(error) === notReadableStatus) return
      if (!this.#isClosed) throw error
    }
    // The container may have been removed while the request was on its way.
    if (!hasLines && this.#isClosed && this.#taskLog !== undefined) yield* this.#taskLog.read(options)
  }

  /** Copies the lines of the ended container to the log store. */
  async copy(): Promise<void> {
    this.#runsAgain.resolve(false)
    if (this.#isRemoved) return
    const taskLog = await this.#logStore.open(this.#task.id)
    try {
      const signal = AbortSignal.timeout(copyWithinMs)
      let run: (StampedLines & { lines: Uint8Array[] }) | undefined
      // One write for all lines of a millisecond keeps the copy of a flood short.
      for await (const next of this.#fromEngine({ tail: copiedLinesMax, signal })) {
        if (run?.stream === next.stream && run.at.getTime() === next.at.getTime()) run.lines.push(...next.lines)
        else {
          if (run !== undefined) await taskLog.append(run.stream, run.lines, run.at)
          run = { ...next, lines: [...next.lines] }
        }
      }
      if (run !== undefined) await taskLog.append(run.stream, run.lines, run.at)
      // The rest of a burst is lost to its readers once the container is removed.
      const behind = [...this.#followers].flatMap(({ isBehind, ended }) => (isBehind ? [ended] : []))
      await abortable(Promise.all(behind), signal, 'logs').catch(() => {})
    } catch (error) {
      if (statusOf(error) !== notReadableStatus) throw error
    } finally {
      this.#taskLog = taskLog
      await taskLog.close()
      this.#logStore.ended(this.#task.id, taskLog)
    }
  }

  /** From now on readers get the copy, if there is one. */
  close(): void {
    this.#isClosed = true
    this.#runsAgain.resolve(false)
    this.#readable.resolve()
  }

  async remove(): Promise<void> {
    this.#isRemoved = true
    await this.#taskLog?.remove()
    await this.#logStore.remove(this.#task.id)
  }

  async *#read(options: LogOptions & { readonly signal: AbortSignal }): AsyncGenerator<StampedLines, void> {
    if (!options.follow) return yield* this.#fromEngine(options)
    const { tail: _, ...untailed } = options
    for (let wanted = options; ;) {
      const [runsAgain, openedMs] = [this.#runsAgain.promise, Date.now()]
      let nextMs = 0
      for await (const batch of this.#followRun(wanted)) {
        if (batch.lines.length > 0) nextMs = Math.max(nextMs, batch.at.getTime() + 1)
        yield batch
      }
      if (!(await abortable(runsAgain, options.signal, 'logs')) || this.#isClosed) return
      // Without a line to continue from, only a `tail` can have left out older lines.
      const sinceMs = nextMs || Math.max(wanted.since?.getTime() ?? 0, wanted.tail === undefined ? 0 : openedMs)
      wanted = { ...untailed, since: new Date(sinceMs) }
    }
  }

  async *#followRun(options: LogOptions & { readonly signal: AbortSignal }): AsyncGenerator<StampedLines, void> {
    const { tail: _, ...untailed } = options
    const follower = new LogFollower({
      open: (since) => this.#fromEngine(since ? { ...untailed, since } : options),
      canOpen: () => !this.#isClosed,
      wallMs: Date.now,
    })
    this.#followers.add(follower)
    try {
      yield* follower.read()
    } finally {
      this.#followers.delete(follower)
    }
  }

  async *#fromEngine(options: LogOptions & { readonly signal: AbortSignal }): AsyncGenerator<StampedLines, void> {
    const { follow, tail, since, streams = ['stdout', 'stderr'], signal } = options
    const { id, afterMs = -1 } = this.#container
    if (streams.length === 0 || id === undefined) return
    const sinceMs = Math.max(afterMs + 1, since?.getTime() ?? 0)
    const query = {
      follow,
      tail: tail && streams.length === 1 ? await this.#tailOfBoth(tail, streams, signal) : tail,
      since: sinceMs > 0 ? (sinceMs / 1000).toFixed(3) : undefined,
      stdout: streams.includes('stdout'),
      stderr: streams.includes('stderr'),
      timestamps: true,
    }
    const path = `/containers/${id}/logs`
    const response = addAbortSignal(signal, await this.#engine.stream('GET', path, { query, signal }))
    yield* stampedLines(this.#task.spec.container?.tty ? terminalFrames(response) : outputFrames(response))
  }

  /** The engine takes the tail before it filters by stream. Returns how many lines of both streams hold `tail` wanted lines. */
  async #tailOfBoth(tail: number, streams: readonly string[], signal: AbortSignal): Promise<number> {
    const isWanted: boolean[] = []
    for await (const { stream, lines } of this.#fromEngine({ tail: copiedLinesMax, signal }))
      isWanted.push(...lines.map(() => streams.includes(stream)))
    return isWanted.length - (isWanted.flatMap((wanted, index) => (wanted ? [index] : [])).at(-tail) ?? 0)
  }
}
