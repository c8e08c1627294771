/**
 * The process driver's handle (unit) on one task: it spawns the command in its own process group, copies the output to the task's
 * log, and stops the whole group.
 */

import { constants as osConstants } from 'node:os'
import type { Readable } from 'node:stream'
import { setTimeout as sleep } from 'node:timers/promises'
import { assert } from '../../../base/assert.js'
import { abortedError, messageOf } from '../../../base/errors.js'
import { realTimers } from '../../../base/timers.js'
import { legacyTaskText } from '../../../model/legacy-text/tasks.js'
import type { ExecOptions, LogOptions, UnitLogLine, UnitStats } from '../../../model/tasks/task-io.js'
import { DiskWaits } from '../disk-waits.js'
import type { RecordSink, Unit, UnitEnd, UnitStreams, UnitUsage } from '../driver.js'
import { LineSplitter } from '../line-splitter.js'
import type { TaskLog } from '../task-log.js'
import { relayStreams } from './attach.js'
import type { ReadyCommand } from './command.js'
import { execInTaskEnvironment, execRejection } from './exec.js'
import { markVariable } from './guardian.js'
import { GroupWatch } from './proc-table.js'
import type { ProcessTrees } from './process-trees.js'
import { explainExit, explainSpawnError } from './spawn-failure.js'
import { type ProcessExit, signalName, startProcess, type TaskProcess, type TaskStart } from './task-process.js'

/** The callbacks from a unit to its driver. */
export interface UnitHost {
  /** Measures the CPU, memory and disk I/O of each task's processes. */
  readonly trees: ProcessTrees
  /** Reserves pipes for stdout and stderr. Called before the last check that the task is still wanted. */
  preparePipes(): Promise<void>
  openPipes(): TaskStart['pipes']
  /** Writes the task's secrets and configs, and starts the guardian: the helper that kills all tasks if the peer dies. */
  beforeSpawn(): void
  /** Called if no process was spawned. Removes the files and zeroes the secrets, because the unit may be kept much longer. */
  notSpawned(): Promise<void>
  /** Called synchronously as soon as the group id is known. Resolves once that is written down, and never rejects. */
  spawned(group: number): Promise<void>
  /** Called when the group is empty. Unregisters it and kills any process that left it. */
  ended(group: number): Promise<void>
  /** Called when the log is closed. */
  closed(): void
  /** Frees the task's directory. */
  removed(): Promise<void>
}

/** Limits each stream to about 10 MiB/s, so that a flood of output cannot delay heartbeats. */
const pace = { bytes: 1024 * 1024, perMs: 100 }
const groupPollMs = 25
/** How long to wait after SIGKILL for processes to end and for their pipes to close. */
export const settleMs = 2_000

/** One task as a process group of its own. Made by the process driver. */
export class ProcessUnit implements Unit {
  readonly isSelfSupervised = true
  readonly #command: ReadyCommand
  readonly #env: Readonly<Record<string, string>>
  readonly #partialLines = new Map<UnitLogLine['stream'], { readonly at: Date; readonly rest: Uint8Array }>()
  readonly #log: TaskLog
  readonly #host: UnitHost
  /**
   * Keeps a hung disk from hiding the task's exit: `unlessStalled` stops waiting, and resolves with undefined, while the disk is
   * stalled.
   */
  readonly #disk = new DiskWaits()
  readonly #ended = Promise.withResolvers<UnitEnd>()
  readonly #exited = Promise.withResolvers<void>()
  #state: 'prepared' | 'started' | 'ended' = 'prepared'
  #group: number | undefined
  #recorded = Promise.resolve()
  #hasExited = false
  #stop: { readonly atMs: number; readonly graceMs: number; readonly timer: NodeJS.Timeout } | undefined
  /** Rejects if the process group cannot be stopped. */
  #stopFailure = deferredFailure()
  #forced = false
  #isGroupEmpty = false
  #streams: UnitStreams | undefined
  readonly #attached = Promise.withResolvers<TaskProcess | undefined>()

  constructor(command: ReadyCommand, env: Readonly<Record<string, string>>, log: TaskLog, host: UnitHost) {
    this.#command = command
    this.#env = env
    this.#log = log
    this.#host = host
  }

  /** Process id of the group's leader, once started. */
  get pid(): number | undefined {
    return this.#group
  }

  async start(signal: AbortSignal): Promise<void> {
    await this.#host.preparePipes()
    if (signal.aborted || this.#state === 'ended') {
      throw abortedError('start', 'stopped before it started')
    }
    assert(this.#state === 'prepared', 'a unit is started once')
    this.#state = 'started'
    let started: TaskProcess
    try {
      this.#host.beforeSpawn()
      started = await startProcess({
        command: this.#command,
        env: this.#env,
        markVariable,
        pipes: this.#host.openPipes(),
        spawned: (group) => this.#spawned(group),
      })
    } catch (error) {
      await this.#host.notSpawned()
      const failure = explainSpawnError(error, this.#command, this.#env)
      this.#end({ code: 127, why: messageOf(failure) })
      throw failure
    }
    this.#attached.resolve(this.#streams && started)
    void this.#watch(started)
    await this.#disk.unlessStalled(this.#recorded)
  }

  async attach(streams: UnitStreams): Promise<void> {
    this.#streams = streams
    const started = await this.#attached.promise
    if (started !== undefined) await relayStreams(started, this.#group as number, streams, () => !this.#hasExited)
  }

  /** Records the group, and delivers a stop that was requested before the group id was known. */
  #spawned(group: number): void {
    this.#group = group
    this.#host.trees.add(group)
    this.#recorded = this.#host.spawned(group)
    if (this.#stop !== undefined) this.#signal(this.#forced ? 'SIGKILL' : this.#command.stopSignal)
  }

  get workingDir(): string {
    return this.#command.workingDir
  }

  get programExited(): Promise<void> {
    return this.#exited.promise
  }

  setDiskStalled(isStalled: boolean): void {
    this.#disk.setStalled(isStalled)
  }

  wait(): Promise<UnitEnd> {
    return this.#ended.promise
  }

  async stop(graceMs: number): Promise<void> {
    if (this.#state === 'prepared') {
      this.#end({ code: 128 + osConstants.signals.SIGTERM, why: legacyTaskText({ code: 'never-started' }) })
      await this.#disk.unlessStalled(this.#host.notSpawned())
    }
    // Never signal an empty group, because its id may have been reused.
    if (this.#state === 'started' && !this.#isGroupEmpty) this.#requestStop(graceMs)
    await Promise.race([this.#ended.promise, this.#stopFailure.promise])
  }

  async remove(): Promise<void> {
    await this.stop(0)
    await this.#log.remove()
    await this.#host.removed()
  }

  logs(options: LogOptions): AsyncIterable<UnitLogLine> {
    return this.#log.read(options)
  }

  copyOutput(sink: RecordSink): void {
    this.#log.copy = sink
  }

  unfinishedLines(): readonly UnitLogLine[] {
    return [...this.#partialLines].flatMap(([stream, { at, rest }]) =>
      rest.length > 0 ? { stream, at, text: Buffer.from(rest).toString() } : [],
    )
  }

  async exec(command: readonly string[], options: ExecOptions): Promise<number> {
    if (this.#state !== 'started' || this.#hasExited) throw execRejection('the task does not run')
    return await execInTaskEnvironment({ cwd: this.#command.workingDir, env: this.#env }, command, options)
  }

  stats(signal: AbortSignal): Promise<UnitStats> {
    return this.#host.trees.stats(this.#group ?? 0, signal)
  }

  async usage(): Promise<UnitUsage | undefined> {
    return this.#host.trees.usage(this.#group ?? 0)
  }

  /** A second call may only shorten the grace. */
  #requestStop(graceMs: number): void {
    const forceAtMs = performance.now() + graceMs
    if (this.#stop === undefined) this.#signal(this.#command.stopSignal)
    else if (this.#stop.atMs <= forceAtMs) return
    realTimers.clearTimeout(this.#stop?.timer)
    const timer = realTimers.setTimeout(() => this.#force(), graceMs)
    this.#stop = { atMs: forceAtMs, graceMs, timer }
  }

  #force(): void {
    this.#forced = true
    if (this.#signal('SIGKILL')) return
    const { reject } = this.#stopFailure
    // Let the next `stop` try again. An operator may have fixed the permissions by then.
    this.#stopFailure = deferredFailure()
    this.#stop = undefined
    reject(new Error('its processes run as another user, so stop them as that user, or give the peer permission to signal them'))
  }

  /** Signals the whole group. Returns false if this user may signal none of its processes. */
  #signal(signal: NodeJS.Signals): boolean {
    const group = this.#group
    if (group === undefined) return true // not spawned yet, or the spawn failed and `start` will throw
    assert(group > 1, 'a group of its own, never all processes')
    try {
      process.kill(-group, signal)
      return true
    } catch (error) {
      return (error as NodeJS.ErrnoException).code !== 'EPERM' // any other error means that the group is empty
    }
  }

  async #watch(started: TaskProcess): Promise<void> {
    const { stdout, stderr, exited } = started
    const group = this.#group
    assert(group !== undefined, 'what has started has a group')
    const pumped = Promise.all([this.#pump(stdout, 'stdout'), this.#pump(stderr, 'stderr')])
    const exit = await exited
    this.#hasExited = true
    this.#exited.resolve()
    await this.#emptyGroup(group)
    this.#isGroupEmpty = true
    this.#host.trees.delete(group)
    realTimers.clearTimeout(this.#stop?.timer)
    const cleaned = this.#cleanUp(started, group, pumped).then(() => true)
    // Even on a stalled disk, the cleanup gets time to kill the processes that have left the group.
    if (!(await this.#disk.unlessStalled(cleaned))) await Promise.race([cleaned, sleep(settleMs)])
    this.#end(this.#endOf(exit))
  }

  async #cleanUp({ stdout, stderr }: TaskProcess, group: number, pumped: Promise<unknown>): Promise<void> {
    try {
      await this.#host.ended(group)
    } catch {
      // A disk error may leave a file behind, but must not keep the task from ending.
    }
    // A process that left the group and cleared its environment cannot be found, and may still hold the pipes.
    await Promise.race([pumped, sleep(settleMs, undefined, { ref: false })])
    stdout?.destroy()
    stderr?.destroy()
    await pumped
    await this.#log.close().catch(() => undefined) // a disk error may lose lines, but must not fail the task
    this.#host.closed()
  }

  /** Ends the rest of the group after its leader has exited: at once, or within the grace period if a stop was requested. */
  async #emptyGroup(group: number): Promise<void> {
    if (this.#stop === undefined) this.#signal('SIGKILL')
    const isForced = (): boolean => this.#forced || this.#stop === undefined
    let forcedAtMs = isForced() ? performance.now() : undefined
    const watch = new GroupWatch(group)
    while ((await this.#disk.unlessStalled(watch.isAlive())) ?? true) {
      if (isForced()) forcedAtMs ??= performance.now()
      if (forcedAtMs !== undefined && performance.now() - forcedAtMs > settleMs) return
      await sleep(groupPollMs)
    }
  }

  /** Copies output to the log with backpressure, so a task that floods its output blocks on its own pipe. */
  async #pump(source: Readable | null, stream: UnitLogLine['stream']): Promise<void> {
    if (source === null) return
    // The caller of an attached task reads its output.
    if (this.#streams !== undefined) return await new Promise((resolve) => source.once('close', () => resolve()))
    const splitter = new LineSplitter()
    let windowAtMs = performance.now()
    let windowBytes = 0
    try {
      for await (const chunk of source as AsyncIterable<Uint8Array>) {
        const [at, lines] = [new Date(), splitter.push(chunk)]
        this.#partialLines.set(stream, { at, rest: splitter.rest })
        await this.#log.append(stream, lines, at)
        windowBytes += chunk.length
        if (windowBytes < pace.bytes) continue
        const leftMs = windowAtMs + pace.perMs - performance.now()
        if (leftMs > 0 && !this.#hasExited) await sleep(leftMs)
        windowAtMs = performance.now()
        windowBytes = 0
      }
    } catch {
      // The pipe was destroyed when the task ended. Keep what was read.
    }
    this.#partialLines.delete(stream)
    await this.#log.append(stream, splitter.end())
  }

  #endOf({ code, signal }: ProcessExit): UnitEnd {
    if (signal === 0) {
      const why = explainExit(code, this.#command)
      return why === undefined ? { code } : { code, why }
    }
    const killed = `killed by ${signalName(signal)}`
    const why = this.#forced
      ? `${killed}: did not stop within ${this.#stop?.graceMs ?? 0} ms of ${this.#command.stopSignal}`
      : killed
    return { code: 128 + signal, why }
  }

  #end(end: UnitEnd): void {
    this.#state = 'ended'
    this.#attached.resolve(undefined)
    this.#ended.resolve(end)
  }
}

function deferredFailure(): PromiseWithResolvers<never> {
  const made = Promise.withResolvers<never>()
  made.promise.catch(() => undefined) // there may be no caller waiting
  return made
}
