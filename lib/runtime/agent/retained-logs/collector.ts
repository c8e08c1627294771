/**
 * Copies the output of this node's tasks to the log archive, which keeps it after a task is removed. A unit (the driver's handle
 * for a task) with `copyOutput` pushes its records as it writes them. Any other unit is streamed through `logs`: a container from
 * its start, and a task of another driver once a poll has found a line.
 */

import { limitConcurrency } from '../../../base/async/limit-concurrency.js'
import { messageOf } from '../../../base/errors.js'
import { settlesWithin } from '../../../base/pause.js'
import { setImmediate } from '../../../base/timers.js'
import { isContainer } from '../../../model/nodes/driver-abilities.js'
import { isTerminal, type TaskState, taskStateRank } from '../../../model/tasks/task.js'
import { linesPerTick } from '../../../protocol/contract/insight/log-search.js'
import type { AssignedTask } from '../../../protocol/contract/peers/session.js'
import type { Unit } from '../../drivers/driver.js'
import { recordsOf } from '../../drivers/task-log.js'
import type { LogArchive } from './archive.js'
import { newestLine, StallWatch } from './stall-watch.js'
import { extentsOf, type LineSource, linesAfter } from './unarchived-lines.js'

/** A task that this node still lists. */
export interface ListedTask {
  readonly task: AssignedTask
  readonly source: LineSource
  /** The unit pushes its output through `copyOutput`, so it is neither streamed nor polled. */
  isHandedOver?: true
  unit?: Pick<Unit, 'unfinishedLines'>
}

interface Entry extends ListedTask {
  phase: 'waiting' | 'begun' | 'ended'
  /** The read under way, or the last of several that wait for each other. */
  reading?: Promise<void> | undefined
  stop?: AbortController
}

/** One timer polls the tasks without an open log stream in turn. With 5,000 of them, each is polled every 50 s. */
const poll = { everyMs: 1_000, tasksMax: 100 }
/** How long a driver gets to yield the last lines of an ended task. The task's removal and the peer's stop wait for them. */
const lastLinesMs = 5_000

export class LogCollector {
  readonly archive: LogArchive
  readonly #entries = new Map<string, Entry>()
  /** Running tasks without an open log stream, in the order of their next poll. */
  readonly #pollQueue = new Set<Entry>()
  /** Limits the final reads, because a starting peer may find thousands of ended tasks at once. */
  readonly #limit = limitConcurrency(8)
  #cancelPoll: (() => void) | undefined
  #isClosed = false

  constructor(archive: LogArchive) {
    this.archive = archive
  }

  tasks(): readonly AssignedTask[] {
    return Array.from(this.#entries.values(), ({ task }) => task)
  }

  tasksOf(service: string): readonly ListedTask[] {
    return [...this.#entries.values()].filter(({ task }) => task.service === service)
  }

  add(task: AssignedTask, source: LineSource): void {
    this.#entries.set(task.id, { task, source, phase: 'waiting' })
  }

  /** Call it before the unit starts. */
  prepared(id: string, unit: Unit): void {
    const entry = this.#entries.get(id)
    if (entry === undefined || unit.copyOutput === undefined) return
    entry.isHandedOver = true
    entry.unit = unit
    unit.copyOutput((records) => this.archive.add(entry.task.service, id, records, entry.task.spec.namespaceId))
  }

  reached(id: string, state: TaskState): void {
    const entry = this.#entries.get(id)
    if (entry === undefined || entry.isHandedOver || entry.phase === 'ended' || this.#isClosed) return
    if (isTerminal(state)) {
      entry.phase = 'ended'
      void this.#readRest(entry)
    } else if (entry.phase === 'waiting' && taskStateRank(state) >= taskStateRank('starting')) {
      entry.phase = 'begun'
      // Follow a container at once. The engine keeps only the newest megabytes, and a stream is cheap compared with a container.
      if (isContainer(entry.task.spec)) this.#follow(entry)
      else this.#pollLater(entry)
    }
  }

  /** Call it before the unit is removed. A driver may have got the last lines only after the task's end. Never rejects. */
  async remove(id: string): Promise<void> {
    const entry = this.#entries.get(id)
    if (entry === undefined) return
    entry.phase = 'ended'
    if (!entry.isHandedOver) await this.#readRest(entry)
    this.#entries.delete(id)
  }

  /** Call it before the drivers close. After a restart, copying resumes where each running task's archived lines end. */
  async close(): Promise<void> {
    this.#cancelPoll?.()
    const entries = [...this.#entries.values()]
    const rests = entries.flatMap(({ phase, reading }) => (phase === 'ended' && reading ? [reading] : []))
    if (rests.length > 0) await settlesWithin(Promise.all(rests), this.archive.options.clock, lastLinesMs)
    this.#isClosed = true
    this.#cancelPoll?.()
    for (const { stop } of entries) stop?.abort()
    await this.archive.close()
  }

  #pollLater(entry: Entry): void {
    if (entry.phase !== 'begun' || this.#isClosed) return
    this.#pollQueue.add(entry)
    this.#cancelPoll ??= this.archive.options.clock.after(poll.everyMs, () => this.#poll())
  }

  #poll(): void {
    this.#cancelPoll = undefined
    const due: Entry[] = []
    for (const entry of this.#pollQueue) if (due.push(entry) === poll.tasksMax) break
    for (const entry of due) {
      this.#pollQueue.delete(entry)
      void newestLine(entry.source).then((line) =>
        line || isContainer(entry.task.spec) ? this.#follow(entry) : this.#pollLater(entry),
      )
    }
    if (this.#pollQueue.size > 0) this.#cancelPoll ??= this.archive.options.clock.after(poll.everyMs, () => this.#poll())
  }

  /** A stream that stalls or ends before its task, as in a restart of the engine, is opened again by a poll. */
  #follow(entry: Entry): void {
    if (entry.phase !== 'begun') return
    const beganMs = this.archive.options.clock.now()
    entry.reading = this.#copy(entry, 'follow').then((lines) => {
      // A logging driver such as `none` ends every stream at once.
      const isUnreadable =
        lines === 0 && isContainer(entry.task.spec) && this.archive.options.clock.now() - beganMs < poll.everyMs
      if (!isUnreadable) this.#pollLater(entry)
    })
  }

  #readRest(entry: Entry): Promise<void> {
    this.#pollQueue.delete(entry)
    const { reading } = entry
    const bounded = async (read: Promise<unknown>): Promise<void> => {
      if (!(await settlesWithin(read, this.archive.options.clock, lastLinesMs))) entry.stop?.abort()
    }
    entry.reading = (async () => {
      if (reading !== undefined) await bounded(reading)
      await this.#limit(() => bounded(this.#copy(entry, 'present')))
    })()
    return entry.reading
  }

  /** Resolves with the number of copied lines, or with undefined if the driver failed. */
  async #copy(entry: Entry, extent: 'follow' | 'present'): Promise<number | undefined> {
    if (this.#isClosed) return 0
    const { archive } = this
    const { id, service } = entry.task
    entry.stop?.abort()
    const stop = new AbortController()
    const { signal } = stop
    entry.stop = stop
    const watch = extent === 'follow' ? new StallWatch(archive.options.clock, entry.source, stop) : undefined
    let count = 0
    try {
      await archive.flush()
      const extents = extentsOf(archive.segmentsOf(service).get(id))
      const onGap = (): void => archive.markGap(service, id)
      for await (const line of linesAfter(archive, extents, entry.source, { follow: extent === 'follow', signal }, onGap)) {
        if (signal.aborted) break
        watch?.saw(line)
        await archive.add(service, id, recordsOf(line), entry.task.spec.namespaceId)
        if (++count % linesPerTick === 0) await setImmediate()
      }
      return count
    } catch (error) {
      archive.options.logger.debug({ task: id, why: messageOf(error) }, "could not read a task's lines")
      return undefined
    } finally {
      stop.abort()
    }
  }
}
