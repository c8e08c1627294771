/**
 * Applies the leader's task assignments on this node. A `complete` assignment lists all of the node's tasks, and an incremental
 * one only the changes. Each task gets a `TaskRunner`, which drives the task's unit (the driver's handle for it). A task's state
 * is stored on disk before it starts, so that a restarted peer can adopt what still runs. A self-fencing task is one that must
 * stop when the node loses contact with the leader.
 */

import type { Clock } from '../../base/clock.js'
import { messageOf } from '../../base/errors.js'
import type { Logger } from '../../base/logger.js'
import type { Moment } from '../../base/moment.js'
import type { Random } from '../../base/random.js'
import type { GenericIds } from '../../model/nodes/generic.js'
import { describeTaskReason } from '../../model/reasons/task.js'
import { isFailing } from '../../model/spec/health.js'
import type { Resources } from '../../model/spec/resources.js'
import { outlivesPeer } from '../../model/tasks/outliving.js'
import { isOtherTask, isTerminal, taskStateRank } from '../../model/tasks/task.js'
import { emptyCatalog } from '../../model/traffic/catalog.js'
import type { AssignedTask, Assignments, TaskReport } from '../../protocol/contract/peers/session.js'
import type { Unit } from '../drivers/driver.js'
import type { DriverRegistry } from '../drivers/registry.js'
import type { DriverCaller } from './driver-calls.js'
import type { TaskPayloads } from './driver-input.js'
import { Fence, type FencedTask } from './fence.js'
import { GenericPool } from './generic-pool.js'
import { ObservationTracker } from './observer.js'
import { NodePayloads } from './payload-vault.js'
import { isPredecessor, writtenData } from './predecessors.js'
import type { ProbeErrors } from './probe-errors.js'
import type { StatusReporter } from './reporter.js'
import type { LogCollector } from './retained-logs/collector.js'
import { EarlierLogs } from './retained-logs/earlier-logs.js'
import { canContinue, isAsAssigned } from './same-task.js'
import type { DiskWatch } from './stored/disk-watch.js'
import { afterRestart, mayRun, newReport, recoverWith } from './stored/recovery.js'
import type { StoredTask, TaskRows } from './stored/task-db.js'
import { TaskWrites } from './stored/task-writes.js'
import type { TaskFolders } from './task-folders.js'
import { cleanupQuietMs, TaskRunner } from './task-runner.js'
import type { TaskStateListener } from './task-state-listener.js'
import { type HaltReason, isStopWanted } from './task-states.js'
import type { TaskRoutes, TaskTraffic } from './task-traffic.js'
import { inTickBatches } from './tick-batches.js'
import { responseWithin } from './waits.js'

export interface WorkerOptions {
  /** Id of this node. */
  readonly node: string
  readonly drivers: DriverRegistry
  readonly generic?: GenericIds | undefined
  readonly db: TaskRows
  readonly disk?: Pick<DiskWatch, 'isStalled'> | undefined
  readonly reporter: StatusReporter
  /** Is notified of every change to a task on this node. */
  readonly witness?: TaskStateListener | undefined
  readonly traffic?: TaskTraffic | undefined
  readonly routes?: TaskRoutes | undefined
  readonly folders?: TaskFolders | undefined
  readonly logs?: LogCollector | undefined
  readonly probeErrors?: ProbeErrors | undefined
  readonly clock: Clock
  readonly random: Random
  readonly logger: Logger
  /** Called when a disk write fails. Task states can no longer be stored, so no new task may start. */
  readonly onFault: (error: unknown) => void
}

/** The resources reserved by a node's unfinished tasks. */
export interface ReservedResources extends Resources {
  readonly tasks: number
}

const removalMaxMs = 10_000

/**
 * Reconciles the tasks running on this node with its assignments. Tasks keep running while no manager is reachable, except
 * self-fencing tasks (see `Fence`).
 */
export class AgentWorker {
  /** Tracks the periods in which this node cannot tell whether a task works. Heartbeats report them to the leader. */
  readonly observer: ObservationTracker
  readonly writes: TaskWrites
  readonly #options: WorkerOptions
  readonly #runners = new Map<string, TaskRunner>()
  /** The self-fencing runners. They have their own map because every assignment scans them. */
  readonly #fenced = new Map<string, TaskRunner>()
  /** The unfinished tasks whose units report resource usage. They are scanned every two seconds. */
  readonly #measurable = new Set<TaskRunner>()
  /** Tasks being removed, each with any new assignment that has arrived for its id meanwhile. */
  readonly #removing = new Map<string, AssignedTask | undefined>()
  readonly #removals = new Set<Promise<void>>()
  readonly #earlierLogs: EarlierLogs
  readonly #payloads = new NodePayloads()
  readonly #fence: Fence
  readonly #generic: GenericPool
  readonly #ending = new AbortController()
  readonly #reserved = { cpuNanos: 0, memoryBytes: 0, tasks: 0 }
  #closing = false

  constructor(options: WorkerOptions) {
    this.#options = options
    this.#earlierLogs = new EarlierLogs(options.logger)
    this.writes = new TaskWrites(options)
    this.observer = new ObservationTracker({
      clock: options.clock,
      drivers: () => options.drivers.all(),
      tasksOf: (driver) => this.#startedOn(driver),
    })
    this.#generic = new GenericPool(options.generic, ({ id, service, spec, desired }) =>
      options.drivers.get(spec.driver).retainedIds?.({ id, service, isHeld: desired === 'ready' }),
    )
    this.#fence = new Fence({
      clock: options.clock,
      tasks: () => this.#fencedTasks(),
      stop: (id, reason) => this.#stopFenced(id, reason),
    })
  }

  /**
   * Restores the stored tasks. Running units are adopted. A task whose unit is gone is reported as ended, so that it is replaced.
   * A task that had not started continues once the leader has confirmed it. Self-fencing tasks are stopped, because
   * the time without a manager is unknown.
   * @throws {SkeinError} ERR_SKEIN_STORAGE, ERR_SKEIN_BAD_MESSAGE, and what a driver's `recover` throws
   */
  async open(): Promise<void> {
    const { db } = this.#options
    const rows = await db.load()
    const units = await this.#recover(rows)
    await this.#earlierLogs.find(this.#options.drivers.all(), this.#driverCaller)
    await this.#options.folders?.open(() =>
      Array.from(this.#runners.values(), ({ task, report }) => ({ task, hasEnded: isTerminal(report.state) })),
    )
    // The worker was stopped meanwhile. Nothing would stop a task that started now.
    if (this.#closing) return
    const found = rows.map((row) => ({ task: row.task, report: afterRestart(row, units.get(row.task.id)) }))
    for (const { task, report } of found) if (!isTerminal(report.state)) this.#generic.restore(task)
    await db.write({ put: found.filter(({ report }, index) => report !== rows[index]?.report) })
    if (found.some(({ report }) => taskStateRank(report.state) < taskStateRank('starting'))) this.writes.holdStarts()
    await inTickBatches(found, async (some) => {
      for (const { task, report } of this.#closing ? [] : some) {
        this.#report(task, report)
        if (units.has(task.id)) this.observer.adopted(task.id)
        this.#startRunner(task, report, units.get(task.id))
      }
    })
    this.#fence.check()
  }

  setDiskStalled(isStalled: boolean): void {
    if (isStalled) this.writes.holdStarts()
    for (const { unit } of this.#runners.values()) unit?.setDiskStalled?.(isStalled)
  }

  /**
   * Postpones the stop of self-fencing tasks: the request sent at `sent` was answered by a manager that had been confirmed as
   * leader `ledAgoMs` earlier.
   */
  confirmContact(sent: Moment, ledAgoMs: number): void {
    this.#fence.confirmContact(sent, ledAgoMs)
  }

  /**
   * Stops every present and future self-fencing task for a shutdown, and waits for them. A task that cannot be stopped is
   * abandoned and not reported as ended.
   */
  async shutFence(reason: HaltReason): Promise<void> {
    this.#fence.shut(reason)
    await Promise.all([...this.#fenced.values()].map((runner) => this.#guarded(runner.halt(reason))))
  }

  /** States of all tasks here, by id. */
  reports(): readonly TaskReport[] {
    return [...this.#runners.values()].map(({ report }) => report)
  }

  reserved(): ReservedResources {
    return { ...this.#reserved }
  }

  /** Whether this node has any self-fencing task, ended or not. */
  get hasFenced(): boolean {
    return this.#fenced.size > 0
  }

  runners(which: 'all' | 'measurable'): Iterable<TaskRunner> {
    return which === 'all' ? this.#runners.values() : this.#measurable
  }

  runner(id: string): TaskRunner | undefined {
    return this.#runners.get(id)
  }

  /**
   * Applies assignments, and resolves when they are stored or the disk write is overdue. Tasks start and stop in the background.
   * @throws {SkeinError} ERR_SKEIN_STORAGE
   */
  async apply(assignments: Assignments): Promise<void> {
    if (this.#closing) return
    this.#payloads.apply(assignments)
    this.#applyBudgets(assignments)
    this.#applyRetention(assignments)
    this.#purgeLogs(assignments)
    const { type, set, remove, routes: catalog = type === 'complete' ? emptyCatalog : undefined } = assignments
    if (catalog !== undefined) this.#options.traffic?.updateCatalog(catalog)
    if (assignments.routedPlan !== undefined || type === 'complete') this.#options.routes?.setPlan(assignments.routedPlan ?? null)
    await inTickBatches(set, (some) => {
      this.#removeMismatched(some, assignments.checksSpecs === true)
      return this.#assign(some)
    })
    if (this.#closing) return
    if (type === 'complete') {
      const { db, logger } = this.#options
      // A first start that failed also leaves an empty table, but such a node has no tasks to lose.
      if (db.hasForgotten && set.length > 0)
        logger.warn({ tasks: set.length }, 'the task table in db/ was damaged; tasks that may have started are replaced')
      await this.writes.awaitBriefly(db.filled())
      this.#earlierLogs.removeUnclaimed()
      this.#options.folders?.sweep()
    }
    const wanted = new Set(set.map(({ id }) => id))
    const unwanted = type === 'complete' ? [...this.#runners.keys()] : remove
    await inTickBatches(
      unwanted.filter((id) => !wanted.has(id)),
      async (some) => this.forget(some),
    )
    if (type === 'complete' && !this.#options.disk?.isStalled) this.writes.releaseStarts()
  }

  /**
   * Removes each task that differs from the one now assigned under its id, which happens after a manager is restored. `#assign`
   * then queues the new task until the removal is done.
   */
  #removeMismatched(tasks: readonly AssignedTask[], checksSpecs: boolean): void {
    for (const task of tasks) {
      const runner = this.#runners.get(task.id)
      if (runner === undefined || this.#removing.has(task.id)) continue
      const { state } = runner.report
      // `isOtherTask` means the same id with another creation time. The present task may stand in for such a task if it does the
      // same work. Otherwise specs are compared only if the leader asks for it (`checksSpecs`).
      const differs = isOtherTask(runner.task, task)
        ? !canContinue(runner.task, state, runner.isStopping, task)
        : checksSpecs && !isTerminal(state) && !isStopWanted(task.desired) && !isAsAssigned(runner.task, task)
      if (!differs) continue
      this.#options.logger.warn({ task: task.id }, 'replacing a task that differs from its assignment; was a manager restored?')
      this.forget([task.id])
    }
  }

  async #assign(tasks: readonly AssignedTask[]): Promise<void> {
    if (this.#closing) return
    const { db } = this.#options
    const put: StoredTask[] = []
    const continued: TaskRunner[] = []
    for (const task of tasks) {
      const runner = this.#runners.get(task.id)
      if (this.#removing.has(task.id)) this.#removing.set(task.id, task)
      else if (runner === undefined) put.push({ task, report: newReport(task, db.hasForgotten) })
      else {
        const isOther = isOtherTask(runner.task, task)
        if (isOther) {
          runner.continueAs(task)
          continued.push(runner)
        }
        if (!runner.desire(task.desired) && !isOther) continue
        put.push({ task: runner.task, report: runner.report })
        this.#notifyStateChange(runner)
      }
    }
    if (put.length > 0) await this.writes.awaitBriefly(db.write({ put }))
    for (const { task, report } of continued) this.#report(task, report)
    for (const { task, report } of put) {
      if (this.#runners.has(task.id)) continue
      // The task counts as failed because this node lost its stored task states. The managers do not know that yet.
      if (task.ended === undefined && isTerminal(report.state)) this.#report(task, report)
      this.#startRunner(task, report, undefined)
    }
    if (put.length > 0) this.#fence.check()
  }

  /** Without a session no manager withdraws secrets and configs. Keep only those that active tasks use. */
  sessionEnded(): void {
    this.observer.sessionEnded()
    const running = [...this.#runners.values()].filter(({ report }) => !isTerminal(report.state))
    this.#payloads.keepOnlyOf(running.map(({ task }) => task))
  }

  /** Stops these tasks and forgets them. */
  forget(ids: readonly string[]): void {
    for (const id of ids) {
      const runner = this.#runners.get(id)
      if (runner === undefined || this.#closing) continue
      if (this.#removing.has(id)) this.#removing.set(id, undefined)
      else {
        this.#removing.set(id, undefined)
        this.#options.reporter.forget(id)
        const removal = this.#guarded(this.#remove(id, runner)).finally(() => this.#removals.delete(removal))
        this.#removals.add(removal)
        this.#notifyStateChange(runner)
      }
    }
  }

  /** Marks the start of the peer's shutdown. A task that exits from now on has not failed. */
  end(reason: HaltReason): void {
    this.#ending.abort(reason)
  }

  /** Stops all tasks concurrently, each within its grace period. No task starts afterwards. */
  async halt(reason: HaltReason): Promise<void> {
    this.#closing = true
    this.#fence.close()
    const halts: Promise<void>[] = []
    await inTickBatches([...this.#runners.values()], async (some) => {
      halts.push(...some.map((runner) => this.#guarded(runner.halt(reason))))
      for (const { task, report } of some) this.#options.witness?.saw({ ...task, desired: 'remove' }, report)
    })
    await Promise.all(halts)
    await this.#awaitRemovals()
    this.#payloads.keepOnlyOf([])
  }

  /** Detaches from the tasks that outlive the peer, so that `halt` leaves them running. */
  async releaseContainers(): Promise<void> {
    this.#closing = true
    const retained = [...this.#runners.values()].filter(
      ({ task, report, isStopping }) =>
        !isStopping && outlivesPeer(task.spec, report.state, this.#options.drivers.abilities(task.spec.driver)),
    )
    for (const { task } of retained) this.#runners.delete(task.id)
    await Promise.all(retained.map((runner) => this.#guarded(runner.leave())))
  }

  /** Detaches from all tasks and leaves them running. Only self-fencing tasks are stopped. */
  async leave(reason: HaltReason): Promise<void> {
    this.#closing = true
    await this.shutFence(reason)
    this.#fence.close()
    await Promise.all([...this.#runners.values()].map((runner) => this.#guarded(runner.leave())))
    await this.#awaitRemovals()
    this.#payloads.keepOnlyOf([])
  }

  /** Waits for pending removals, with a time limit so that a hung driver cannot block shutdown. */
  async #awaitRemovals(): Promise<void> {
    const { clock, logger } = this.#options
    try {
      await responseWithin(clock, removalMaxMs, Promise.all(this.#removals), undefined, 'removal of tasks')
    } catch (error) {
      logger.warn({ why: messageOf(error) }, 'a driver did not remove what a task left behind')
    }
  }

  *#startedOn(driver: string): Generator<string, void> {
    for (const { task, report } of this.#runners.values()) if (task.spec.driver === driver && mayRun(report)) yield task.id
  }

  *#fencedTasks(): Generator<FencedTask, void> {
    for (const { task, report, isStopping } of this.#fenced.values()) {
      const { selfFenceAfterMs: afterMs } = task.spec
      if (afterMs !== undefined && !isStopping && !isTerminal(report.state)) yield { id: task.id, afterMs }
    }
  }

  #stopFenced(id: string, reason: HaltReason): void {
    const runner = this.#runners.get(id)
    if (runner === undefined) return
    const { task, report } = runner
    this.#options.logger.warn(
      { task: id, why: describeTaskReason(reason) },
      'stopping a task that must not run without a manager',
    )
    void this.#guarded(runner.fence(reason))
    this.#options.witness?.saw({ ...task, desired: 'shutdown' }, report)
  }

  /** Gives each driver its services' `minRunning`, for a system such as Kubernetes that evicts tasks by itself. */
  #applyBudgets({ type, budgets = type === 'complete' ? [] : undefined }: Assignments): void {
    if (budgets === undefined) return
    for (const each of this.#options.drivers.all())
      each.setBudgets?.(new Map(budgets.filter(({ driver }) => driver === each.name).map((own) => [own.service, own.minRunning])))
  }

  /** Tells the drivers which containers to keep for reuse after their tasks end. */
  #applyRetention({ type, retention = type === 'complete' ? { set: [], drop: [] } : undefined }: Assignments): void {
    if (retention !== undefined) for (const driver of this.#options.drivers.all()) driver.retain?.(retention, type)
  }

  /** Deletes the archived logs of removed namespaces. */
  #purgeLogs({ namespaces, dropNamespaces }: Assignments): void {
    const [archive, present] = [this.#options.logs?.archive, namespaces && new Set(namespaces)]
    if (present !== undefined) void archive?.purge((id) => !present.has(id))
    if (dropNamespaces !== undefined) void archive?.purge((id) => dropNamespaces.includes(id) || undefined)
  }

  async #gatherPayloads(task: AssignedTask, signal: AbortSignal): Promise<TaskPayloads> {
    const workingDir = task.spec.files === undefined ? undefined : await this.#options.folders?.prepare(task, signal)
    return { workingDir, ...(await this.#payloads.gather(task, signal)) }
  }

  get #driverCaller(): DriverCaller {
    return { ...this.#options, signal: this.#ending.signal }
  }

  async #recover(rows: readonly StoredTask[]): Promise<ReadonlyMap<string, Unit>> {
    const units = new Map<string, Unit>()
    for (const driver of this.#options.drivers.all()) {
      for (const [id, unit] of await recoverWith(driver, rows, this.#options.node, this.#driverCaller)) units.set(id, unit)
    }
    return units
  }

  #startRunner(task: AssignedTask, report: TaskReport, unit: Unit | undefined): void {
    if (this.#closing) return // stopped while the assignment was being written
    const { drivers, logs, clock, random, logger } = this.#options
    logs?.add(task, (options) => runner.logs(options))
    const runner: TaskRunner = new TaskRunner({
      node: this.#options.node,
      task,
      report,
      unit,
      retainedLog: this.#earlierLogs.claim(task.id),
      driver: (name) => drivers.get(name),
      payloads: (task, signal) => this.#gatherPayloads(task, signal),
      predecessors: () => this.#predecessorsOf(task),
      traffic: this.#options.traffic,
      probeErrors: this.#options.probeErrors,
      observer: this.observer,
      generic: this.#generic,
      logs,
      ending: this.#ending.signal,
      healthChanged: () => {
        this.#notifyStateChange(runner)
        this.#report(runner.task, runner.report)
        // Store the readiness, so that an unready task that survives a restart of the peer does not get traffic again. If the
        // write fails, the first probes decide.
        if (task.spec.ready) this.#options.db.write({ put: [{ task: runner.task, report: runner.report }] }).catch(() => {})
      },
      record: (report) => {
        this.#recordMeasurable(runner)
        recordServing(runner)
        if (this.#options.disk?.isStalled) runner.unit?.setDiskStalled?.(true)
        return this.#record(runner, report)
      },
      clock,
      random,
      logger,
    })
    this.#runners.set(task.id, runner)
    this.#recordMeasurable(runner)
    if (!isTerminal(report.state)) this.#reserve(task, 1)
    if (task.spec.selfFenceAfterMs !== undefined) this.#fenced.set(task.id, runner)
    this.#notifyStateChange(runner)
    logs?.reached(task.id, report.state)
    void this.#guarded(runner.run())
  }

  #recordMeasurable(runner: TaskRunner): void {
    if (runner.unit?.usage === undefined) return
    if (isTerminal(runner.report.state)) this.#measurable.delete(runner)
    else this.#measurable.add(runner)
  }

  #reserve({ spec: { reserve } }: AssignedTask, by: 1 | -1): void {
    this.#reserved.cpuNanos += by * reserve.cpuNanos
    this.#reserved.memoryBytes += by * reserve.memoryBytes
    this.#reserved.tasks += by
  }

  /** A promise for the end of each stopping task that this one replaces and that writes the same data. */
  #predecessorsOf(task: AssignedTask): readonly Promise<void>[] {
    const { node } = this.#options
    if (writtenData(task, node).length === 0) return []
    return [...this.#runners.values()]
      .filter((other) => other.isStopping && other.task.id !== task.id && isPredecessor(other.task, task, node))
      .map((other) => this.#guarded(other.run()))
  }

  async #record(runner: TaskRunner, report: TaskReport): Promise<void> {
    const { task } = runner
    const { db, reporter, logger, clock } = this.#options
    logger.debug({ task: report.id, state: report.state, why: report.message }, 'task')
    if (isTerminal(report.state)) this.#reserve(task, -1)
    // If storing a failure takes long, report the exit early. Heartbeats continue while the disk is stalled, so the leader would
    // count the crashed task as running.
    const cancel = report.state === 'failed' ? clock.after(cleanupQuietMs, () => reporter.exited(report.id)) : undefined
    // States before `ready` are not stored, because the stored assignment is all that a restart needs.
    if (report.state === 'ready' || report.state === 'starting') {
      const isCurrent = (): boolean => runner.report.state === report.state && !runner.isStopping
      await this.writes.putBeforeStart({ task, report }, isCurrent)
      if (!isCurrent()) return
    } else if (taskStateRank(report.state) > taskStateRank('starting'))
      await this.writes.awaitBriefly(db.write({ put: [{ task, report }] })).finally(cancel)
    if (isTerminal(report.state)) this.#generic.release(report.id)
    // Use the current desired state, which may have changed during the write.
    const current = this.#runners.get(report.id)?.task ?? task
    this.#options.witness?.saw(current, report)
    this.#report(current, report)
    if (isTerminal(report.state)) this.#options.folders?.sweep()
    // Forget the task's observation gaps only after its exit is queued for the leader. Otherwise a heartbeat could present it as
    // observed and running.
    if (isTerminal(report.state)) this.observer.forget(report.id)
    this.#options.logs?.reached(report.id, report.state)
  }

  #report({ id, createdAtMs }: AssignedTask, report: TaskReport): void {
    if (!this.#removing.has(id)) this.#options.reporter.update(createdAtMs === undefined ? report : { ...report, createdAtMs })
  }

  async #remove(id: string, runner: TaskRunner): Promise<void> {
    await runner.remove()
    // The task was left running. Keep its row for the next start.
    if (!isTerminal(runner.report.state)) return
    await this.writes.awaitBriefly(this.#options.db.write({ remove: [id] }))
    this.#runners.delete(id)
    this.#fenced.delete(id)
    this.#options.witness?.gone(id)
    this.#options.folders?.sweep()
    const again = this.#removing.get(id)
    this.#removing.delete(id)
    if (again === undefined || this.#closing) return
    const report = newReport(again)
    await this.writes.awaitBriefly(this.#options.db.write({ put: [{ task: again, report }] }))
    this.#startRunner(again, report, undefined)
    this.#fence.check()
  }

  #notifyStateChange(runner: TaskRunner): void {
    const { task, report } = runner
    recordServing(runner)
    this.#options.witness?.saw(task, report)
  }

  /** Passes an error to `onFault`. Never rejects. */
  async #guarded(work: Promise<void>): Promise<void> {
    try {
      await work
    } catch (error) {
      this.#options.onFault(error)
    }
  }
}

/** Tells the unit whether its task is running and healthy, and so counts towards the service's `minRunning`. */
function recordServing({ unit, report, isStopping }: TaskRunner): void {
  unit?.setServing?.(report.state === 'running' && !isStopping && !isFailing(report))
}
