/**
 * The Docker driver's handle ("unit") for one task: it starts the container, waits for its exit across engine outages and
 * `docker restart`, and stops it. Afterwards the container's log is copied, and the container is removed unless it is retained for
 * the same replica's next task.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import type Dockerode from 'dockerode'
import { abortedError, isSkeinError, messageOf } from '../../../base/errors.js'
import type { Logger } from '../../../base/logger.js'
import { driverPhrases, legacyTaskText } from '../../../model/legacy-text/tasks.js'
import type { HealthCheck } from '../../../model/spec/health.js'
import { containerWaitMs } from '../../../model/tasks/outliving.js'
import type { ExecOptions, LogOptions, UnitLogLine, UnitStats } from '../../../model/tasks/task-io.js'
import { DiskWaits } from '../disk-waits.js'
import type { Assigned, Unit, UnitEnd, UnitFiles, UnitStreams, UnitUsage } from '../driver.js'
import type { LogStore } from '../log-store.js'
import { classifyExecError } from '../probe-failure.js'
import { readSmallFile } from '../small-file.js'
import { type AttachedStreams, attachTo } from './access/attach.js'
import { execBackup } from './backup-exec.js'
import { ContainerLog } from './container-log.js'
import { containerUsage } from './container-usage.js'
import { type Engine, ignoreStatuses } from './engine.js'
import { execIn } from './exec.js'
import type { AdmitExec } from './interruptions/exec-gate.js'
import { awaitOutsideStart } from './interruptions/outside-stop.js'
import { endedWithHost, hostEndText } from './network/host-end.js'
import { retryIfPruned } from './prunes.js'
import type { ContainerEndReason, ContainerRun } from './reuse/rules.js'
import { runOf } from './reuse/stopped-container.js'
import { type EngineStats, statsOf } from './stats.js'

export interface ContainerParts {
  readonly engine: Engine
  /** The engine's id of the container. `recreate` and `beforeStart` change it, and a reused one is unknown before. */
  readonly id: string
  /** When the log of a reused container's earlier runs ends. */
  readonly afterMs: number | undefined
  readonly task: Assigned
  readonly imageHealth: HealthCheck | undefined
  /** The peer cannot reach container addresses, so the engine forwards every port from loopback. */
  readonly forwardsPorts: boolean
  readonly logStore: LogStore
  readonly logger: Logger
  /** Limits how many heavy requests the engine gets at once. */
  limit<T>(request: () => Promise<T>): Promise<T>
  hasLiveRestore(): boolean
  readonly admitExec: AdmitExec
  wasPausedWithin(ms: number): boolean
  /** Reports a failed request, which may mean that the engine is in trouble. */
  failed(): void
  /** Reports that the engine has stopped responding for the running container. */
  lost(): void
  entered(phase: ContainerPhase): void
  /** A hint to append to the error message of a failed run. */
  adviceOn(run: ContainerRun): string | undefined
  /** Resolves when the task has its container, and no other one is in the way of the start. */
  beforeStart(signal: AbortSignal): Promise<void>
  /** Replaces a container that has not started. */
  recreate(signal: AbortSignal): Promise<void>
  /** Gives up the container with its files and unused networks. Never rejects. */
  release(ending: ContainerEndReason): Promise<void>
  /** Like `release`, while the engine is unreachable. The log is copied, and the container removed, when the engine is back. */
  abandon(log: ContainerLog): Promise<void>
}

type Inspected = Dockerode.ContainerInspectInfo
/** For a running container, the phase is its inspect result. */
export type ContainerPhase = 'starting' | Inspected | 'ended'

const killedCode = 137
const reconnectMs = 250
/** How long a container may run without its engine under `live-restore`. It covers a package upgrade. */
const liveRestoreWaitMs = 120_000
const stoppedOutside = 'was stopped outside skein, for example by docker stop'
const killedOutside = 'it was killed through Docker, for example by docker kill or docker rm --force'
const engineLost = legacyTaskText({ code: 'engine-lost', detail: '' })

export class ContainerUnit implements Unit {
  readonly isSelfSupervised = true
  readonly imageHealth: HealthCheck | undefined
  readonly #parts: ContainerParts
  readonly #log: ContainerLog
  readonly #disk = new DiskWaits()
  readonly #ended = Promise.withResolvers<UnitEnd>()
  #inspected: Inspected | undefined
  #starting: Promise<void> | undefined
  readonly #stopping = new AbortController()
  #isEngineUnreachable = false
  #isSignalled = false
  #hasExited = false
  /**
   * How the container's run has ended, for `release`: `cancelled` before its start, `refused` if the start failed, `exited` by
   * itself, and otherwise `stopped`.
   */
  #ending: ContainerEndReason = 'cancelled'
  #forcedAfterMs: number | undefined
  #evictionReason: string | undefined
  #usage: Unit['usage']
  #streams: UnitStreams | undefined
  #onOutsideChange: ((fault: string | undefined, cause?: 'restart') => void) | undefined
  #pauseFault: string | undefined
  readonly #attached = Promise.withResolvers<AttachedStreams | undefined>()

  constructor(parts: ContainerParts) {
    this.imageHealth = parts.imageHealth
    this.#parts = parts
    this.#log = new ContainerLog(parts.engine, parts, parts.task, parts.logStore)
  }

  get #path(): string {
    return `/containers/${this.#parts.id}`
  }

  get #stopSignal(): string {
    return (this.#inspected?.Config as { StopSignal?: string })?.StopSignal || 'SIGTERM'
  }

  /** The container's address on its first network. */
  get host(): string | undefined {
    if (this.#inspected === undefined) return undefined
    const { NetworkMode = '' } = this.#inspected.HostConfig
    if (NetworkMode === 'host' || this.#parts.forwardsPorts) return '127.0.0.1'
    return this.#inspected.NetworkSettings.Networks[NetworkMode]?.IPAddress || undefined
  }

  get pid(): number | undefined {
    return this.#inspected?.State.Pid || undefined
  }

  get forwardedPorts(): Unit['forwardedPorts'] {
    if (!this.#parts.forwardsPorts) return undefined
    const bound = Object.entries(this.#inspected?.NetworkSettings.Ports ?? {})
    return Object.fromEntries(
      bound.flatMap(([port, bindings]) =>
        (bindings ?? []).filter(({ HostIp }) => HostIp === '127.0.0.1').map(({ HostPort }) => [port, Number(HostPort)]),
      ),
    )
  }

  /** Takes charge of a container that has been started, possibly by an earlier peer. */
  adopt(inspected: Inspected): this {
    this.#starting ??= Promise.resolve()
    this.#inspected = inspected
    this.#ending = 'stopped'
    this.#parts.entered(inspected)
    this.#log.started()
    void this.#watch().then((end) => end && this.#finish(end))
    return this
  }

  start(signal: AbortSignal): Promise<void> {
    this.#starting ??= this.#start(signal)
    return this.#starting
  }

  setDiskStalled(isStalled: boolean): void {
    this.#disk.setStalled(isStalled)
  }

  watchOutsideChanges(listener: (fault: string | undefined, cause?: 'restart') => void): void {
    this.#onOutsideChange = listener
  }

  /** Takes the latest finding on why the container is paused when it should run, if it is. */
  setPaused(fault: string | undefined): void {
    if (fault === this.#pauseFault || this.#onOutsideChange === undefined) return
    this.#pauseFault = fault
    this.#onOutsideChange(fault)
  }

  wait(): Promise<UnitEnd> {
    return this.#ended.promise
  }

  async stop(graceMs: number): Promise<void> {
    this.#stopping.abort()
    if (this.#starting === undefined) await this.#finish({ code: killedCode, why: legacyTaskText({ code: 'never-started' }) })
    await this.#starting?.catch(() => {}) // a failed start has ended the unit
    if (this.#parts.task.spec.selfFenceAfterMs !== undefined) setTimeout(() => this.#killDirectly(graceMs), graceMs).unref()
    if (!this.#isSignalled) await this.#kill(this.#stopSignal)
    this.#isSignalled = true
    const graceOver = Promise.withResolvers<void>()
    const timer = setTimeout(graceOver.resolve, graceMs).unref()
    await Promise.race([this.#ended.promise, graceOver.promise])
    clearTimeout(timer)
    this.#forcedAfterMs ??= graceMs
    await this.#kill('SIGKILL')
    await this.#ended.promise
  }

  /** Kills a running container without a grace period. Its task fails with this reason. */
  async evict(reason: string): Promise<void> {
    if (this.#starting === undefined) return
    this.#evictionReason = reason
    await this.#kill('SIGKILL')
  }

  async remove(): Promise<void> {
    await this.stop(0)
    await this.#log.remove()
  }

  logs(options: LogOptions): AsyncIterable<UnitLogLine> {
    return this.#log.read(options)
  }

  exec(command: readonly string[], options: ExecOptions): Promise<number> {
    const { engine, id, admitExec } = this.#parts
    const target = { engine, container: id, admitExec }
    if (options.backupKey !== undefined)
      return execBackup((...call) => execIn(target, ...call), options.backupKey, command, options)
    return execIn(target, command, options).catch((cause: unknown) =>
      Promise.reject(classifyExecError(cause, engine.socket, options)),
    )
  }

  async attach(streams: UnitStreams): Promise<void> {
    this.#streams = streams
    await (await this.#attached.promise)?.relay()
  }

  /** The engine locks the container while it copies files, so a stop aborts the copy. */
  files(): UnitFiles {
    const inspected = this.#inspected
    if (inspected === undefined) throw new Error('its container has not started')
    const load = async () => (await import('./access/archives.js')).containerFiles(this.#parts.engine, inspected)
    const untilStop = (signal: AbortSignal): AbortSignal => AbortSignal.any([signal, this.#stopping.signal])
    return {
      stat: async (path, signal) => await (await load()).stat(path, signal),
      async *read(path, signal) {
        yield* (await load()).read(path, untilStop(signal))
      },
      write: async (dir, archive, signal) => await (await load()).write(dir, archive, untilStop(signal)),
    }
  }

  wasPausedWithin(ms: number): boolean {
    return this.#parts.wasPausedWithin(ms)
  }

  async stats(signal: AbortSignal): Promise<UnitStats> {
    return statsOf(await this.#parts.engine.read<EngineStats>(`${this.#path}/stats`, { query: { stream: false }, signal }))
  }

  async usage(): Promise<UnitUsage | undefined> {
    const { engine, id } = this.#parts
    if (this.pid === undefined) return undefined
    this.#usage ??= containerUsage(engine, { id, pid: this.pid }, () => this.#hasExited || engine.isClosed)
    return await this.#usage()
  }

  async #start(signal: AbortSignal): Promise<void> {
    const { engine, task, limit, failed } = this.#parts
    let attachment: AttachedStreams | undefined
    const unwanted = AbortSignal.any([signal, this.#stopping.signal])
    const start = async (attempt: 'first' | 'again'): Promise<void> => {
      attachment?.close()
      try {
        if (attempt === 'again') await this.#parts.recreate(unwanted)
        await this.#parts.beforeStart(unwanted)
      } catch (error) {
        if (!unwanted.aborted) throw error
      }
      await limit(async () => {
        if (unwanted.aborted) throw abortedError('start', legacyTaskText({ code: 'never-started' }))
        this.#parts.entered('starting')
        attachment = this.#streams && (await attachTo(engine, this.#parts.id, task.spec.attach?.terminal, this.#streams))
        // The request gets no signal, because the engine would start the container anyway.
        await engine.call('POST', `${this.#path}/start`)
      })
    }
    try {
      // A concurrent `docker system prune` may remove a container that has not started. It is then created again.
      await retryIfPruned(engine, this.#parts, start)
      this.#attached.resolve(attachment)
      this.adopt(await engine.read<Inspected>(`${this.#path}/json`))
    } catch (cause) {
      attachment?.close()
      const isAborted = isSkeinError(cause, 'ERR_SKEIN_ABORTED')
      if (!isAborted) failed()
      this.#isEngineUnreachable = !isAborted && (await engine.isGone(cause))
      if (!isAborted) this.#ending = 'refused'
      const advice = this.#parts.adviceOn({ ending: this.#ending, exitCode: 126, lastedMs: 0 })
      const why = this.#isEngineUnreachable ? engineLost : [startFailure(messageOf(cause)), advice ?? []].flat().join('; ')
      await this.#finish({ code: isAborted ? killedCode : 126, why })
      throw isAborted ? cause : new Error(why, { cause })
    }
  }

  async #kill(signal: string): Promise<void> {
    if (this.#hasExited) return
    await this.#parts.engine.call('POST', `${this.#path}/kill`, { query: { signal } }).catch(ignoreStatuses(404, 409))
  }

  /** An engine that is dead, frozen or waiting for its disk delivers no signal, and the task's replacement starts anyway. */
  #killDirectly(graceMs: number): void {
    if (this.#hasExited || this.pid === undefined || !this.#isProcessVisible()) return
    this.#forcedAfterMs ??= graceMs
    try {
      process.kill(this.pid, 'SIGKILL')
    } catch {
      // It has just ended, or only the engine is permitted to kill it.
    }
  }

  /** Waits for the container's end, across short outages of the engine. Resolves with undefined if the driver closes first. */
  async #watch(): Promise<UnitEnd | undefined> {
    const { engine, task, lost } = this.#parts
    let lostAtMs: number | undefined
    while (!engine.isClosed) {
      try {
        let exit: { readonly StatusCode?: number } | undefined
        if (lostAtMs === undefined)
          exit = await engine
            .call<{ StatusCode?: number }>('POST', `${this.#path}/wait`, { timeoutMs: Number.POSITIVE_INFINITY })
            .catch(ignoreStatuses(404))
        // A starting engine accepts connections long before it responds.
        const deadline =
          lostAtMs === undefined ? {} : { timeoutMs: Math.max(1_000, lostAtMs + containerWaitMs - performance.now()) }
        const found = await engine.read<Inspected>(`${this.#path}/json`, deadline).catch(ignoreStatuses(404))
        // A prune may remove the container of a job right after its success.
        if (found === undefined && exit?.StatusCode === 0) return { code: 0 }
        if (found === undefined) return { code: killedCode, why: 'its container was removed from the engine' }
        if (!found.State.Running && lostAtMs !== undefined) return { code: found.State.ExitCode, why: engineLost }
        const outcome = found.State.Running ? found : await this.#afterExit(found)
        if ('code' in outcome) return outcome
        lostAtMs = undefined
        this.#log.resume()
        if (this.#follow(outcome)) continue
      } catch {
        if (engine.isClosed) break
        if (lostAtMs === undefined) lost()
        lostAtMs ??= performance.now()
        const waitMs = this.#awaitsRestore() ? liveRestoreWaitMs : containerWaitMs
        // The container may still run. A task with `selfFenceAfterMs` must never run twice, so it is not reported as ended on a
        // guess.
        this.#isEngineUnreachable = performance.now() - lostAtMs >= waitMs && task.spec.selfFenceAfterMs === undefined
        if (this.#isEngineUnreachable) return { code: killedCode, why: engineLost }
      }
      await sleep(reconnectMs)
    }
    return undefined
  }

  /** Resolves with the task's end, or with the container if `docker restart` has started it again. */
  async #afterExit(found: Inspected): Promise<UnitEnd | Inspected> {
    const { engine, entered } = this.#parts
    const { signal } = this.#stopping
    const { ExitCode: code, StartedAt } = found.State
    const isOurs = this.#isSignalled || this.#evictionReason !== undefined
    if (!isOurs && (await this.#disk.unlessStalled(endedWithHost(engine, found.State))))
      return { code, why: hostEndText(found.State) }
    const onWait = (): void => {
      entered('starting') // another container may get its address meanwhile
      this.#onOutsideChange?.('its program has exited')
    }
    const action = isOurs || signal.aborted ? undefined : await awaitOutsideStart(engine, found, signal, onWait)
    const now = action && (await engine.read<Inspected>(`${this.#path}/json`).catch(ignoreStatuses(404)))
    if (now !== undefined && now.State.StartedAt !== StartedAt) return now
    if (action === 'stopped' && !signal.aborted) return { code, why: stoppedOutside, isInterrupted: true }
    if (!signal.aborted) this.#ending = 'exited'
    if (action === 'killed')
      return { code, why: `${legacyTaskText({ code: 'exited', exitCode: code })}; ${killedOutside}`, isInterrupted: true }
    return this.#endOf(found)
  }

  /** A restarted container has a new process, and often new addresses. Returns false if it has not been restarted. */
  #follow(found: Inspected): boolean {
    if (found.State.StartedAt === this.#inspected?.State.StartedAt) return false
    this.#inspected = found
    this.#usage = undefined
    this.#parts.entered(found)
    this.#onOutsideChange?.(undefined, 'restart')
    // Earlier signals went to the old process. If this request fails, `stop` still kills the new one after the grace period.
    const isForced = this.#forcedAfterMs !== undefined || this.#evictionReason !== undefined
    if (isForced || this.#stopping.signal.aborted) this.#kill(isForced ? 'SIGKILL' : this.#stopSignal).catch(this.#parts.failed)
    return true
  }

  /** True if the container's process is visibly alive, and the returning engine will keep it. */
  #awaitsRestore(): boolean {
    return !this.#stopping.signal.aborted && this.#parts.hasLiveRestore() && this.#isProcessVisible()
  }

  /** True if the process id belongs to the container. Synchronous, because a hung disk may occupy the whole thread pool. */
  #isProcessVisible(): boolean {
    return readSmallFile(`/proc/${this.pid}/cgroup`)?.includes(this.#parts.id) === true
  }

  #endOf(found: Inspected): UnitEnd {
    const { ExitCode: code, OOMKilled } = found.State
    if (code === killedCode && this.#evictionReason !== undefined) return { code, why: this.#evictionReason }
    if (code === killedCode && this.#forcedAfterMs !== undefined)
      return { code, why: `did not stop within ${this.#forcedAfterMs} ms and was killed` }
    const { memoryBytes } = this.#parts.task.spec.limit
    const limit = memoryBytes === undefined ? '' : `; its limit is ${Math.round(memoryBytes / 1024 ** 2)} MiB`
    if (code !== 0 && OOMKilled) return { code, why: `${driverPhrases.outOfMemory} and was killed${limit}` }
    const advice = this.#parts.adviceOn(runOf(this.#ending, found))
    if (advice !== undefined) return { code, why: `${legacyTaskText({ code: 'exited', exitCode: code })}; ${advice}` }
    // The kernel's notice can reach the engine after the exit.
    return code === killedCode && limit !== '' && !this.#stopping.signal.aborted
      ? { code, why: `was killed, possibly for lack of memory${limit}` }
      : { code }
  }

  /** The end is reported after the removal, so that a successor finds the container's ports and volumes free. */
  async #finish(end: UnitEnd): Promise<void> {
    if (this.#hasExited) return
    this.#hasExited = true
    this.#onOutsideChange = undefined
    this.#attached.resolve(undefined)
    this.#parts.entered('ended')
    // A lost engine may take minutes to respond, and the replacement must not wait for that.
    if (this.#isEngineUnreachable) {
      this.#log.close()
      this.#ended.resolve(end)
      return await this.#parts.abandon(this.#log)
    }
    await this.#disk.unlessStalled(this.#cleanUp())
    this.#ended.resolve(end)
  }

  async #cleanUp(): Promise<void> {
    const { task, logger, release } = this.#parts
    if (this.#inspected !== undefined)
      await this.#log
        .copy()
        .catch((error: unknown) => logger.warn({ task: task.id, why: messageOf(error) }, "could not store a container's log"))
    this.#log.close()
    await release(this.#evictionReason === undefined ? this.#ending : 'evicted')
  }
}

/** Drops the chain of prefixes that the engine, containerd and runc put before the reason. */
function startFailure(message: string): string {
  return message
    .replace(/^.*(?:unable to start container process|starting container process caused): /, 'the container cannot start: ')
    .replace(/^.*driver failed programming external connectivity on endpoint \S+ \(\w+\): /, 'a port cannot be published: ')
    .replace(/: unknown$/, '')
}
