/**
 * The leader's control loop. After every change to the store, it runs the planners in order: pure functions that compare the
 * desired state with the tasks, and return operations. It submits those through Raft, then sleeps until the next change or
 * deadline.
 *
 * Planners are stateless, so a new leader simply starts a new loop. The loop keeps only the latest reports of why tasks could not
 * be placed, which are never written to the log.
 */

import { assert } from '../../base/assert.js'
import { raceLasting } from '../../base/async/race-lasting.js'
import { type BackoffOptions, backoffMs } from '../../base/backoff.js'
import { type Clock, earlier } from '../../base/clock.js'
import { isSkeinError, messageOf } from '../../base/errors.js'
import { taskText } from '../../model/tasks/task-status.js'
import type { Op } from '../../protocol/store/command.js'
import type { StoreView } from '../../protocol/store/view.js'
import { type PlacementReport, placementSteps, reportKeyOf, summaryOf } from '../../scheduler/index.js'
import { chunksOf, planChunkBytesMax, sizeOf, taskOpsMax } from './chunks.js'
import { planEnforcement } from './enforcer.js'
import { type NodeSilence, noSilence } from './fencing.js'
import { planJobRuns } from './jobs/plan-runs.js'
import { deathsText } from './node-death.js'
import type { PlanStep } from './plan.js'
import { planReaping } from './reaper.js'
import { planRebalances } from './rebalance/plan-rebalances.js'
import { planServices } from './replicated.js'
import type { TrafficOf } from './rollout/canary-decision.js'
import { planRouteSwitches } from './route-switches.js'
import { planCopies } from './volumes/plan-copies.js'
import { planTransfers } from './volumes/plan-transfers.js'
import { waitsFor } from './waiting.js'

export interface ReconcilerDeps {
  /** Returns the current tables. Called again for each planner. */
  readonly view: () => StoreView
  /** Calls the listener after every change to the tables. Returns a function that unsubscribes. */
  readonly onChange: (listener: () => void) => () => void
  /** Proposes one command and resolves when it is applied locally. An outcome with `ok: false` counts as a failure. */
  readonly submit: (ops: readonly Op[]) => Promise<unknown>
  readonly clock: Clock
  /** The leader's time, which never goes back. See `protocol/store/leader-time`. */
  readonly time: { now(): number }
  /** How long each node has been out of contact. Default: `noSilence`. */
  readonly silence?: NodeSilence
  /** The request counts of canaries. `onChange` must also fire when these change. */
  readonly traffic?: TrafficOf
  /** True for a volume whose next scheduled snapshot has to wait for an off-site backup. */
  readonly isAwaitedByBackup?: (name: string) => boolean
  /**
   * Resolves when the tables include everything that this or an earlier leader decided before the call. Planning waits for that.
   * Called again after it rejects, and after a command with an unknown outcome.
   */
  readonly caughtUp?: () => Promise<void>
  /** Receives error messages. */
  readonly logger?: (message: string) => void
}

/** How long planning may block the event loop, which raft heartbeats also need. */
const sliceMs = 8
/** After a pass the loop rests as long as it worked, up to this limit, so that planning takes about half of the time. */
const restMaxMs = 1_000
/** The loop plans at least this often, because the wall clock can jump ahead. */
const sleepMaxMs = 60_000
/** If most nodes are down when the term begins, placement waits this long for them to return. */
const nodeReturnWaitMs = 3_000
const backoff: BackoffOptions = { firstMs: 100, maxMs: 5_000 }

export class Reconciler {
  readonly #deps: ReconcilerDeps
  #state: 'new' | 'running' | 'stopped' = 'new'
  #changed = false
  /** Milliseconds this pass has held the thread, waiting not counted. */
  #workedMs = 0
  /** Set while sleeping or pausing. */
  #sleep: { readonly done: PromiseWithResolvers<void>; readonly wakesOnChange: boolean } | undefined
  readonly #stopping = Promise.withResolvers<void>()
  #ended: Promise<unknown> = Promise.resolve()
  /** A `clock.now()` time, set by the first pass. */
  #placementDelayedUntilMs: number | undefined
  #reports: ReadonlyMap<string, PlacementReport> = new Map()

  constructor(deps: ReconcilerDeps) {
    this.#deps = deps
  }

  /** Resolves to undefined after stop(), or to the error of a failed planner, which ends the loop. Never rejects. */
  get ended(): Promise<unknown> {
    return this.#ended
  }

  /** Starts the loop. May be called only once. */
  start(): void {
    assert(this.#state === 'new', 'a reconciler is started once')
    this.#state = 'running'
    const unsubscribe = this.#deps.onChange(() => {
      this.#changed = true
      if (this.#sleep?.wakesOnChange) this.#sleep.done.resolve()
    })
    this.#ended = this.#run()
      .then(
        () => undefined,
        (error: unknown) => {
          this.#deps.logger?.(`planning failed and has stopped: ${messageOf(error)}`)
          return error
        },
      )
      .finally(() => {
        this.#state = 'stopped'
        unsubscribe()
      })
  }

  /** Stops planning and submitting at once. Resolves when the loop has ended. Idempotent. */
  async stop(): Promise<void> {
    this.#state = 'stopped'
    this.#stopping.resolve()
    this.#sleep?.done.resolve()
    await this.#ended
  }

  /** Why the last pass found no node for a task. Undefined if the task is not pending or has not been examined yet. */
  placementReport(task: number): PlacementReport | undefined {
    const record = this.#deps.view().task(task)
    return record?.observed === 'pending' ? this.#reports.get(reportKeyOf(this.#deps.view(), record)) : undefined
  }

  /** Explains why a task's start is delayed, and how many nodes died while running its earlier attempts. */
  waitsFor(task: number): string | undefined {
    const { view, time, silence = noSilence } = this.#deps
    const record = view().task(task)
    if (record === undefined) return undefined
    const waits = waitsFor(view(), record, silence, time.now())
    const deaths = deathsText(view(), record, time.now())
    if (deaths === undefined) return waits
    const report = this.placementReport(task)
    return `${deaths}; ${waits ?? (report === undefined ? taskText(record) : summaryOf(report))}`
  }

  get #isStopped(): boolean {
    return this.#state !== 'running'
  }

  async #run(): Promise<void> {
    const { logger } = this.#deps
    let failures = 0
    let isCaughtUp = false
    while (!this.#isStopped) {
      this.#changed = false
      this.#workedMs = 0
      let wakeAtMs: number | undefined
      try {
        if (!isCaughtUp) await this.#catchUp()
        isCaughtUp = true
        if (!this.#isStopped) wakeAtMs = await this.#pass()
        failures = 0
      } catch (error) {
        if (!(error instanceof SubmitFailed)) throw error
        logger?.(error.message)
        // The command may still commit. Planning without it would fill the same slots twice.
        if (isSkeinError(error.cause, 'ERR_SKEIN_OUTCOME_UNKNOWN')) isCaughtUp = false
        // There is only one leader, so the backoff needs no jitter.
        await this.#pause(backoffMs(failures++, backoff, () => 1))
        continue
      }
      await this.#pause(Math.min(restMaxMs, this.#workedMs))
      if (!this.#changed) await this.#sleepUntil(wakeAtMs)
    }
  }

  /** Without its predecessor's last commands, a leader would fill slots that are already filled. */
  async #catchUp(): Promise<void> {
    try {
      await raceLasting(this.#deps.caughtUp?.(), this.#stopping.promise)
    } catch (error) {
      throw new SubmitFailed(messageOf(error), { cause: error })
    }
  }

  /** Runs each planner once, on the tables that the previous planner left. Returns when to plan again if nothing changes. */
  async #pass(): Promise<number | undefined> {
    const { view, time, silence = noSilence } = this.#deps
    const waitMs = this.#placementDelayMs()
    const reports = new Map<string, PlacementReport>()
    // In order: evict tasks from unsuitable nodes, start and record job runs, start volume snapshots, advance volume transfers,
    // create and stop the services' tasks, assign tasks to nodes, hand routes over, rebalance, and delete old tasks.
    const stages: readonly (() => Iterable<PlanStep>)[] = [
      () => planEnforcement(view()),
      () => planJobRuns(view(), { nowMs: time.now(), wallMs: this.#deps.clock.wallMs() }),
      () => planCopies(view(), { nowMs: time.now(), wallMs: this.#deps.clock.wallMs() }, this.#deps.isAwaitedByBackup),
      () => planTransfers(view(), time.now(), silence.reports),
      () => planServices(view(), time.now(), silence, this.#deps.traffic),
      () => (waitMs > 0 ? [] : collectReports(placementSteps(view(), time.now()), reports)),
      () => planRouteSwitches(view()),
      () => planRebalances(view(), time.now()),
      () => planReaping(view(), time.now(), silence),
    ]
    let wakeAtMs = waitMs > 0 ? time.now() + waitMs : undefined
    for (const stage of stages) wakeAtMs = earlier(wakeAtMs, await this.#executePlan(stage()))
    this.#reports = reports
    return wakeAtMs
  }

  /**
   * Milliseconds that placement still waits for nodes to return, or 0. A stopped cluster restarts node by node, and placing at
   * once would put every task on the first node.
   */
  #placementDelayMs(): number {
    const { view, clock } = this.#deps
    if (this.#placementDelayedUntilMs !== undefined && clock.now() >= this.#placementDelayedUntilMs) return 0
    const nodes = [...view().nodes()].filter(({ availability }) => availability === 'active')
    const down = nodes.filter(({ state }) => state === 'down').length
    this.#placementDelayedUntilMs ??= down * 2 > nodes.length ? clock.now() + nodeReturnWaitMs : clock.now()
    return down === 0 ? 0 : Math.max(0, this.#placementDelayedUntilMs - clock.now())
  }

  /** Executes a plan step by step. Submits when a command is full or the time slice ends, so that the view stays fresh. */
  async #executePlan(steps: Iterable<PlanStep>): Promise<number | undefined> {
    const { clock } = this.#deps
    let wakeAtMs: number | undefined
    let ops: Op[] = []
    let tasks = 0
    let bytes = 0
    let fromMs = clock.now()
    for (const step of steps) {
      if (this.#isStopped) return undefined
      wakeAtMs = earlier(wakeAtMs, step.wakeAtMs)
      for (const op of step.ops) {
        const size = sizeOf(op)
        tasks += size.tasks
        bytes += size.bytes
        ops.push(op)
      }
      if (tasks < taskOpsMax && bytes < planChunkBytesMax && clock.now() - fromMs < sliceMs) continue
      this.#workedMs += clock.now() - fromMs
      if (ops.length === 0) await this.#pause(0)
      else await this.#submit(ops)
      ops = []
      tasks = 0
      bytes = 0
      fromMs = clock.now()
    }
    this.#workedMs += clock.now() - fromMs
    await this.#submit(ops)
    return wakeAtMs
  }

  /** Submits one command at a time. `stop` ends the wait but does not cancel the command. */
  async #submit(ops: readonly Op[]): Promise<void> {
    for (const chunk of chunksOf(ops)) {
      if (this.#isStopped) return
      let outcome: unknown
      try {
        outcome = await raceLasting(this.#deps.submit(chunk), this.#stopping.promise)
      } catch (error) {
        throw new SubmitFailed(messageOf(error), { cause: error })
      }
      if (isRejection(outcome)) throw new SubmitFailed(outcome.message ?? 'refused')
    }
  }

  async #sleepUntil(wakeAtMs: number | undefined): Promise<void> {
    const delayMs = wakeAtMs === undefined ? sleepMaxMs : Math.max(0, wakeAtMs - this.#deps.time.now())
    await this.#rest(Math.min(delayMs, sleepMaxMs), { wakesOnChange: true })
  }

  /** Yields to the event loop. Changes to the tables do not shorten the pause. */
  async #pause(delayMs: number): Promise<void> {
    await this.#rest(delayMs, { wakesOnChange: false })
  }

  async #rest(delayMs: number, { wakesOnChange }: { readonly wakesOnChange: boolean }): Promise<void> {
    if (this.#isStopped) return
    const done = Promise.withResolvers<void>()
    this.#sleep = { done, wakesOnChange }
    const cancel = this.#deps.clock.after(delayMs, () => done.resolve())
    await done.promise
    cancel()
    this.#sleep = undefined
  }
}

class SubmitFailed extends Error {
  override readonly name = 'SubmitFailed'
}

function isRejection(outcome: unknown): outcome is { readonly ok: false; readonly message?: string } {
  return typeof outcome === 'object' && outcome !== null && 'ok' in outcome && outcome.ok === false
}

function* collectReports(
  steps: ReturnType<typeof placementSteps>,
  reports: Map<string, PlacementReport>,
): Generator<PlanStep, void> {
  for (const { ops, report, wakeAtMs } of steps) {
    if (report !== undefined) reports.set(report.group, report)
    yield { ops, wakeAtMs }
  }
}
