import { abortable } from '../../base/async/abort.js'
import { backoffMs } from '../../base/backoff.js'
import type { Clock } from '../../base/clock.js'
import { isSkeinError, messageOf, SkeinError } from '../../base/errors.js'
import { type Logger, silentLogger } from '../../base/logger.js'
import type { Random } from '../../base/random.js'
import type { Storage } from '../../base/storage/storage.js'
import type { GenericIds } from '../../model/nodes/generic.js'
import type { NodeDescription } from '../../model/nodes/node.js'
import type { LogOptions, UnitLogLine } from '../../model/tasks/task-io.js'
import type { LogRequest, NodeLine } from '../../protocol/contract/insight/logs.js'
import {
  type AssignedTask,
  helloReportsMax,
  type ManagerAddress,
  type SessionApi,
  type TaskReport,
} from '../../protocol/contract/peers/session.js'
import type { DriverHost, RuntimeDriver } from '../drivers/driver.js'
import { attachDriver, releaseDriver } from '../drivers/driver-users.js'
import type { MinimalDriver } from '../drivers/minimal-driver.js'
import { DriverRegistry } from '../drivers/registry.js'
import type { TaskBlobs } from '../drivers/task-blobs.js'
import { openSession, runSession, type SessionParts } from './agent-session.js'
import { taskLogs } from './logs.js'
import { ProbeErrors } from './probe-errors.js'
import { type ReportSink, StatusReporter } from './reporter.js'
import { LogArchive, type LogRetention } from './retained-logs/archive.js'
import { LogCollector } from './retained-logs/collector.js'
import { searchRetainedLogs } from './retained-logs/search.js'
import { segmentsInMemory, segmentsOnDisk } from './retained-logs/segments.js'
import type { DiskWatch } from './stored/disk-watch.js'
import { noTaskRows, TaskDb, type TaskRows } from './stored/task-db.js'
import { TaskAccess } from './task-access.js'
import type { TaskFolders } from './task-folders.js'
import type { TaskStateListener } from './task-state-listener.js'
import type { HaltReason } from './task-states.js'
import type { TaskRoutes, TaskTraffic } from './task-traffic.js'
import type { MeteredTask } from './usage/task-meter.js'
import { pauseOrThrow, responseWithin } from './waits.js'
import { AgentWorker, type ReservedResources } from './worker.js'

/** A connection to the leader. */
export interface AgentLink {
  readonly api: SessionApi
  /** Fires when the link or the leadership behind it is gone. */
  readonly closed: AbortSignal
}

export interface AgentOptions {
  /** Node id. */
  readonly node: string
  /** Describes this node. Called again for each session. */
  readonly description: (probeErrors: ReadonlyMap<string, string>) => Promise<NodeDescription>
  /** The host:port at which this peer accepts links. Called again for each session. */
  readonly address: () => string
  /** The agent closes each driver when it stops, unless another agent still uses it. */
  readonly drivers: readonly MinimalDriver[]
  /** The ids of the node's generic resources. */
  readonly generic?: GenericIds
  /** The path in the peer's data directory that the named driver may use. Undefined if the peer has no directory. */
  readonly driverDir?: (driver: string) => string | undefined
  readonly blobs?: TaskBlobs
  /** The agent owns the storage and closes it when it stops. Keys begin with 'agent'. Undefined without a directory. */
  readonly storage: Storage | undefined
  readonly disk?: DiskWatch
  readonly clock: Clock
  readonly random: Random
  readonly logger?: Logger
  /** Connects to the leader. Called again whenever the last connection is lost. */
  readonly connect: (signal: AbortSignal) => Promise<AgentLink>
  /** Receives the latest report of each task for gossip, which reaches the leader even without a session. */
  readonly rows?: ReportSink
  /** Is notified of every change to a task on this node. */
  readonly witness?: TaskStateListener
  /** Without it, tasks get no ports and are stopped without a drain. */
  readonly traffic?: TaskTraffic | undefined
  readonly routes?: TaskRoutes | undefined
  /** Unpacks `task.files`. The agent closes it. */
  readonly folders?: TaskFolders
  /** Where and for how long task logs are kept. Without it, a task's logs are lost when the task is removed. */
  readonly logs?: LogRetention & { readonly dir: string | undefined; readonly raftDir?: string | undefined }
  readonly reportFiles?: DriverHost['reportFiles']
  /** Called whenever the leader sends the addresses of the managers. */
  readonly onManagers?: (managers: readonly ManagerAddress[]) => void
}

export interface AgentStopOptions {
  /**
   * `stop-tasks` (default) stops every task within its grace period and reports it to the manager.
   * `leave-tasks` leaves the tasks running in their drivers.
   * `keep-containers` leaves containers running and stops all other tasks.
   */
  readonly drain?: 'stop-tasks' | 'leave-tasks' | 'keep-containers'
  /** Aborts when too few managers remain to record the leave request. The agent then stops waiting for a response. */
  readonly quorumGone?: AbortSignal
}

/** The reconnect delay is drawn from [b/2, b), where b doubles from firstMs to maxMs. An opened session resets b. */
const reconnect = { firstMs: 100, maxMs: 2_000 }
/** A longer `retryAfterMs` from the leader is ignored. */
const waitMaxMs = 30_000
/** Redirections followed without a wait: two managers that name each other must not be asked in a tight loop. */
const redirectsMax = 3
/** How long a stopping agent waits for the response to its leave request, and again for the response to its final reports. */
const leaveTimeoutMs = 1_000
/** Time limit for closing a driver, so that a hung driver cannot block shutdown. */
const driverCloseMs = 15_000
const removedReason: HaltReason = { code: 'node-lost', detail: 'the node was removed from the cluster' }
const stoppedReason: HaltReason = { code: 'peer-stopped', detail: '' }

/**
 * Runs the tasks of one node. It connects to the leader, opens a session (the node's registration), runs the assigned tasks and
 * reports their states. Tasks keep running without a session, except self-fencing tasks (`selfFenceAfterMs`), which stop so that
 * they never run twice.
 * Source: Docker Swarm's agent.
 */
export class Agent implements AsyncDisposable {
  readonly access = new TaskAccess({ runner: (id) => this.#worker.runner(id) })
  readonly #options: AgentOptions
  readonly #logger: Logger
  readonly #reporter: StatusReporter
  readonly #registry: DriverRegistry
  readonly #db: TaskRows
  /** Applies the leader's assignments, and starts and stops the tasks. */
  readonly #worker: AgentWorker
  readonly #probeErrors: ProbeErrors
  readonly #logs: LogCollector | undefined
  readonly #stopping = new AbortController()
  readonly #fault = Promise.withResolvers<unknown>()
  #ended: Promise<unknown> = Promise.resolve()
  #stopped: Promise<void> | undefined
  #session: OpenSession | undefined
  #isLeaving = false
  #isShuttingDown = false
  #endSession: (() => void) | undefined

  /** @throws {SkeinError} ERR_SKEIN_INVALID_OPTION when two drivers share a name */
  constructor(options: AgentOptions) {
    this.#options = options
    this.#logger = options.logger ?? silentLogger
    this.#reporter = new StatusReporter(options.rows)
    // The registry is public, and keeps its type. Whatever calls `prepare` or `recover` takes a `MinimalDriver` from it.
    this.#registry = new DriverRegistry(options.drivers as readonly RuntimeDriver[])
    this.#db = options.storage === undefined ? noTaskRows : new TaskDb(options.storage)
    if (options.logs !== undefined) {
      const store = options.logs.dir === undefined ? segmentsInMemory() : segmentsOnDisk(options.logs.dir, options.logs.raftDir)
      this.#logs = new LogCollector(new LogArchive({ ...options.logs, store, clock: options.clock, logger: this.#logger }))
    }
    this.#probeErrors = new ProbeErrors(options.clock, this.#stopping.signal, () => this.#statusChanged())
    this.#worker = new AgentWorker({
      probeErrors: this.#probeErrors,
      logs: this.#logs,
      node: options.node,
      generic: options.generic,
      drivers: this.#registry,
      db: this.#db,
      disk: options.disk,
      reporter: this.#reporter,
      witness: options.witness,
      traffic: options.traffic,
      routes: options.routes,
      folders: options.folders,
      clock: options.clock,
      random: options.random,
      logger: this.#logger,
      onFault: (error) => this.#fault.resolve(error),
    })
  }

  /** Never rejects. Resolves to undefined after stop(), to the error if the agent failed by itself (its disk, ERR_SKEIN_REMOVED, ERR_SKEIN_NOT_FOUND). */
  get ended(): Promise<unknown> {
    return this.#ended
  }

  /** Id of the open session, if there is one. */
  get session(): string | undefined {
    return this.#session?.id
  }

  /** The observed state of every task on this node. */
  tasks(): readonly TaskReport[] {
    return this.#worker.reports()
  }

  runners(which: 'all' | 'measurable'): Iterable<MeteredTask> {
    return this.#worker.runners(which)
  }

  /** The resources reserved by this node's unfinished tasks. */
  reserved(): ReservedResources {
    return this.#worker.reserved()
  }

  /**
   * Restores the stored tasks, then keeps connecting to a manager until stopped. Does not wait for the first connection.
   * @throws {SkeinError} ERR_SKEIN_STORAGE, ERR_SKEIN_BAD_MESSAGE, and what a driver's `recover` throws
   */
  async start(): Promise<void> {
    const { node, driverDir } = this.#options
    for (const driver of this.#registry.all())
      attachDriver(driver, this, {
        node,
        dir: driverDir?.(driver.name),
        logger: this.#logger,
        statusChanged: () => this.#statusChanged(),
        reportFiles: this.#options.reportFiles,
        names: this.#options.traffic?.names,
        routes: this.#options.routes,
        blobs: this.#options.blobs,
      })
    if (this.#stopped === undefined) this.#logs?.archive.open()
    await this.#worker.open()
    if (this.#stopped !== undefined) return
    const { signal } = this.#stopping
    // The leader moves unstarted tasks away during a stall. The next session's assignment says which ones are left.
    this.#options.disk?.onChange((isStalled) => {
      this.#worker.setDiskStalled(isStalled)
      if (!isStalled) this.#statusChanged()
    })
    // A disk fault ends the sessions: a node that cannot store task states must not be given work.
    const failed = this.#fault.promise.then((error) => {
      this.#stopping.abort()
      return error
    })
    const loop = this.#sessionLoop(signal)
      .then(
        () => undefined,
        (error: unknown) => error,
      )
      .finally(() => this.#worker.observer.close())
    this.#ended = Promise.race([failed, loop])
  }

  /** Registers again, because the node's description is sent only when a session opens. */
  #statusChanged(): void {
    if (this.#stopped === undefined) this.registerAnew()
  }

  /** Opens a new session to send the leader a changed node description. Tasks keep running. */
  registerAnew(): void {
    this.#endSession?.()
  }

  /**
   * Notes that the host is shutting down. A new session then says so, because any other registration tells the leader that the
   * host is back.
   */
  announceShutdown(): void {
    this.#isShuttingDown = true
  }

  /** Announces that `stop` follows soon. A task that exits from now on counts as stopped, not failed. */
  announceStop(): void {
    this.#worker.end(stoppedReason)
  }

  /** Stops the agent. May be called repeatedly; the options of the first call apply. */
  stop({ drain = 'stop-tasks', quorumGone = new AbortController().signal }: AgentStopOptions = {}): Promise<void> {
    this.#stopped ??= this.#stop(drain, quorumGone)
    return this.#stopped
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop()
  }

  /**
   * The log lines of a task on this node.
   * @throws {SkeinError} ERR_SKEIN_NOT_FOUND
   */
  logs(task: string, options: LogOptions = {}): AsyncIterable<UnitLogLine> {
    return taskLogs(this.#worker, task, options)
  }

  /** The tasks whose logs this node is collecting. */
  loggedTasks(): readonly AssignedTask[] {
    return this.#logs?.tasks() ?? []
  }

  /** Searches this node's retained logs of a service, including those of removed tasks. */
  async *retainedLogs(service: string, request: LogRequest, signal: AbortSignal): AsyncGenerator<NodeLine> {
    if (this.#logs !== undefined) yield* searchRetainedLogs(this.#logs, service, request, signal)
  }

  async #stop(drain: AgentStopOptions['drain'], quorumGone: AbortSignal): Promise<void> {
    const { clock } = this.#options
    const tasks = drain === 'keep-containers' ? 'keep' : undefined
    this.announceStop()
    // Detach from the containers, so that `halt` below leaves them running.
    if (tasks === 'keep') await this.#worker.releaseContainers()
    // Leave the session first, so that no new tasks arrive and replacements start elsewhere while the tasks stop.
    let left = await this.#sendLeave(quorumGone, tasks)
    // Stop the self-fencing tasks and wait for them, whatever `drain` says.
    await this.#worker.shutFence(stoppedReason)
    // A session may have opened since the first attempt.
    left ??= await this.#sendLeave(quorumGone, tasks)
    // The leader replaces a self-fencing task as soon as it knows that the task has ended. Only this node can report that.
    if (left !== undefined && this.#worker.hasFenced) await this.#reportFinalStates(left, quorumGone)
    this.#stopping.abort()
    await this.#ended
    if (drain === 'leave-tasks') await this.#worker.leave(stoppedReason)
    else await this.#worker.halt(stoppedReason)
    if (left !== undefined) await this.#reportFinalStates(left, quorumGone)
    await this.#logs?.close()
    for (const driver of this.#registry.all()) {
      try {
        await responseWithin(clock, driverCloseMs, releaseDriver(driver, this), undefined, 'close')
      } catch (error) {
        this.#logger.warn({ driver: driver.name, why: messageOf(error) }, 'could not close a driver')
      }
    }
    await this.#options.folders?.close()
    await this.#db.close()
  }

  /**
   * Sends the leave request, so that the leader replaces the tasks without waiting for missed heartbeats. Resolves with the
   * session if the request was delivered, or still may be.
   */
  async #sendLeave(quorumGone: AbortSignal, tasks: 'keep' | undefined): Promise<OpenSession | undefined> {
    const session = this.#session
    if (session === undefined || quorumGone.aborted) return undefined
    const { node, clock } = this.#options
    const signal = AbortSignal.any([this.#stopping.signal, quorumGone])
    try {
      // Do not reconnect: a new session would cancel the leave request.
      this.#isLeaving = true
      await responseWithin(clock, leaveTimeoutMs, session.api.leave(node, session.id, tasks), signal, 'leave')
      return session
    } catch (error) {
      this.#logger.info({ node, why: messageOf(error) }, 'could not send the leave request')
      // A request that timed out may still arrive.
      return isSkeinError(error, 'ERR_SKEIN_TIMEOUT') ? session : undefined
    }
  }

  /** Reports how the tasks ended. Otherwise the cluster would list them as running until this node returns. */
  async #reportFinalStates({ id, api }: OpenSession, quorumGone: AbortSignal): Promise<void> {
    const { node, clock } = this.#options
    const over = new AbortController()
    try {
      const reported = this.#reporter.finish((reports) => api.report(node, id, reports), over.signal)
      await responseWithin(clock, leaveTimeoutMs, reported, quorumGone, 'report')
    } catch (error) {
      this.#logger.info({ node, why: messageOf(error) }, 'could not report final task states before leaving')
    } finally {
      over.abort()
    }
  }

  /** Runs sessions one after another until stopped. Rejects if the cluster has removed this node or never knew it. */
  async #sessionLoop(signal: AbortSignal): Promise<void> {
    const { clock, random } = this.#options
    let attempt = 0
    // Reconnect at once when the leader is lost, but back off if that happens again before a session has opened.
    let maySkipBackoff = true
    let redirects = 0
    while (!signal.aborted) {
      const outcome = await this.#oneSession(signal)
      if (signal.aborted || this.#isLeaving) return
      if (isSkeinError(outcome.error, 'ERR_SKEIN_REMOVED') || isUnknownNode(outcome.error, this.#options.node)) {
        // The cluster has moved this node's tasks elsewhere and will never send a request to stop them.
        await this.#worker.halt(removedReason)
        throw outcome.error
      }
      this.#logger.info({ node: this.#options.node, why: messageOf(outcome.error) }, 'session ended')
      if (outcome.wasOpen) {
        attempt = 0
        maySkipBackoff = true
        redirects = 0
      }
      if (outcome.isRedirected && redirects++ < redirectsMax) continue
      if (outcome.isLeaderGone && maySkipBackoff) {
        maySkipBackoff = false
        continue
      }
      const waitMs = requestedWaitMs(outcome.error)
      // Wait at least as long as the leader asked. The jitter spreads out workers that received the same delay.
      const delayMs = waitMs === undefined ? backoffMs(attempt++, reconnect, random) : waitMs * (1 + random() / 10)
      // The loop condition handles an abort.
      await pauseOrThrow(clock, delayMs, signal).catch(() => {})
    }
  }

  async #oneSession(signal: AbortSignal): Promise<SessionOutcome> {
    let wasOpen = false
    let closed: AbortSignal | undefined
    const over = new AbortController()
    const end = (): void =>
      over.abort(new SkeinError('ERR_SKEIN_STOPPED', 'the connection to the manager is gone', { what: 'session' }))
    signal.addEventListener('abort', end, { once: true })
    this.#endSession = () => over.abort(new SkeinError('ERR_SKEIN_STOPPED', 'this node registers anew', { what: 'session' }))
    try {
      const { connect, description, address, node } = this.#options
      const link = await abortable(connect(over.signal), over.signal, 'connect')
      closed = link.closed
      closed.addEventListener('abort', end, { once: true })
      if (closed.aborted) end()
      const parts = this.#parts(link.api)
      const hello = {
        description: await abortable(description(this.#probeErrors.reported), over.signal, 'description'),
        address: address(),
        reports: this.#reporter.due(helloReportsMax),
        ...(this.#isShuttingDown && { isShuttingDown: true as const }),
      }
      const opened = await openSession(parts, hello, over.signal)
      wasOpen = true
      this.#session = { id: opened.session, api: link.api }
      parts.onManagers(opened.managers)
      this.#logger.info({ node, session: opened.session, heartbeatMs: opened.heartbeatMs }, 'session opened')
      return await runSession(parts, opened, over.signal)
    } catch (error) {
      const isNotLeader = isSkeinError(error, 'ERR_SKEIN_NOT_LEADER')
      const isRedirected = isNotLeader && error.detail.leader !== undefined
      return { error, wasOpen, isLeaderGone: closed?.aborted === true || isNotLeader, isRedirected }
    } finally {
      this.#session = undefined
      this.#endSession = undefined
      this.#worker.sessionEnded()
      // Release everything that still waits for this session to end.
      end()
      signal.removeEventListener('abort', end)
      closed?.removeEventListener('abort', end)
    }
  }

  #parts(api: SessionApi): SessionParts {
    const { node, clock, onManagers = () => {} } = this.#options
    return { node, api, worker: this.#worker, reporter: this.#reporter, clock, logger: this.#logger, onManagers }
  }
}

/** Whether the leader has no record of this node. Retrying cannot help, because the leader has every record. */
function isUnknownNode(error: unknown, node: string): boolean {
  return isSkeinError(error, 'ERR_SKEIN_NOT_FOUND') && error.detail.kind === 'node' && error.detail.ref === node
}

/** The delay that a busy leader asked for, or undefined if it is missing or out of range. */
function requestedWaitMs(error: unknown): number | undefined {
  if (!isSkeinError(error, 'ERR_SKEIN_BUSY')) return undefined
  const { retryAfterMs } = error.detail
  return typeof retryAfterMs === 'number' && retryAfterMs >= 0 && retryAfterMs <= waitMaxMs ? retryAfterMs : undefined
}

interface OpenSession {
  readonly id: string
  readonly api: SessionApi
}

interface SessionOutcome {
  readonly error: unknown
  readonly wasOpen: boolean
  readonly isLeaderGone: boolean
  /** The manager's response named the leader. */
  readonly isRedirected: boolean
}
