/**
 * Runs one task's health and readiness checks for its task runner, and reports their results as the task's reason.
 * A failed health check ends the task. A failed readiness check only takes it out of the traffic until it passes again.
 */
import { anySignal } from '../../base/async/any-signal.js'
import { deferred } from '../../base/async/deferred.js'
import type { Clock } from '../../base/clock.js'
import type { TaskReason } from '../../model/reasons/task.js'
import { effectiveHealth, type HealthCheck } from '../../model/spec/health.js'
import { taskReason } from '../../model/tasks/task-status.js'
import type { AssignedTask, TaskReport } from '../../protocol/contract/peers/session.js'
import type { Unit } from '../drivers/driver.js'
import { assignedOf } from './driver-input.js'
import { type HealthResult, type HealthWatch, watchHealth, watchReadiness } from './health-check.js'
import type { ObservationTracker } from './observer.js'
import type { ProbeErrors } from './probe-errors.js'
import type { TaskTraffic } from './task-traffic.js'
import { endOfUnit } from './unit-lifecycle.js'

export interface TaskChecksOptions {
  /** Id of the node that runs the task. */
  readonly node: string
  readonly clock: Clock
  readonly traffic?: TaskTraffic | undefined
  readonly probeErrors?: ProbeErrors | undefined
  readonly observer?: Pick<ObservationTracker, 'probed'> | undefined
}

/** The part of the task runner that the checks use. */
interface CheckedTask {
  readonly task: AssignedTask
  /** The driver's handle for the task, once it is prepared. */
  readonly unit: Unit | undefined
  readonly report: TaskReport
  reportReason(reason: TaskReason): void
}

export class TaskChecks {
  /** Why the health check gave up. Once this is set, the runner stops the task. */
  failure: TaskReason | undefined
  /** Why the last health probe failed. */
  probeFailure: TaskReason | undefined
  /** Why the task is not ready. */
  #unready: string | undefined
  /** What somebody else has done to the task, such as a pause. Probes fail then too, but they do not know the remedy. */
  #outsideFault: string | undefined
  readonly #runner: CheckedTask
  readonly #options: TaskChecksOptions

  constructor(runner: CheckedTask, options: TaskChecksOptions) {
    this.#runner = runner
    this.#options = options
    const reason = taskReason(runner.report)
    if (reason.code === 'not-ready') this.#unready = reason.detail
  }

  /** The spec's health check, combined with the image's. */
  get health(): HealthCheck | undefined {
    return effectiveHealth(this.#runner.task.spec.health, this.#runner.unit?.imageHealth)
  }

  get isUnready(): boolean {
    return this.#unready !== undefined
  }

  /** Probes until the task leaves the state `from`. Resolves with undefined if no health check can end the task. */
  async watchHealth(unit: Unit, from: 'starting' | 'healthy', signal: AbortSignal): Promise<HealthResult | undefined> {
    const check = this.health
    if (check === undefined) return undefined
    const onHeldUp = (detail: string): void => this.#runner.reportReason({ code: 'not-ready', detail })
    const onProbe = (detail: string | undefined): void =>
      this.recordProbe(detail === undefined ? undefined : { code: 'health-check-failing', detail })
    const result = await watchHealth({ ...this.#probeOptions(unit), check, onHeldUp, onProbe }, from, signal)
    // A `reportOnly` check shows its failures, but never ends the task.
    if (result.state === 'unhealthy' && check.reportOnly) return undefined
    if (result.state === 'unhealthy') this.failure = result.reason
    return result
  }

  /** Resolves with undefined once the task is ready. That may take any time, so the health check continues meanwhile. */
  async untilReady(unit: Unit, stopping: AbortSignal): Promise<HealthResult | undefined> {
    const [done, ready] = [new AbortController(), deferred<undefined>()]
    const signal = anySignal([stopping, done.signal])
    const ended = async (): Promise<HealthResult> =>
      (await this.watchHealth(unit, 'healthy', signal)) ?? { state: 'ended', end: await endOfUnit(unit) }
    try {
      return await Promise.race([ready.promise, ended(), this.#probeReadiness(unit, '', signal, () => ready.resolve(undefined))])
    } finally {
      done.abort()
    }
  }

  /** Probes a running task's readiness in the background, until the signal aborts. */
  watchReadiness(unit: Unit, signal: AbortSignal): void {
    this.#probeReadiness(unit, this.#unready, signal).catch(() => {}) // it rejects only for the abort
  }

  recordProbe(failure: TaskReason | undefined): void {
    this.probeFailure = failure
    this.#report('healthy-again')
  }

  recordOutsideFault(detail: string | undefined): void {
    this.#outsideFault = detail
    this.#report('healthy-again')
  }

  /**
   * Probes readiness until the signal aborts. `reason` says why the task is not ready at first: '' if that is not known yet, and
   * undefined if it is ready.
   */
  #probeReadiness(unit: Unit, reason: string | undefined, signal: AbortSignal, onReady?: () => void): Promise<never> {
    const { id, spec } = this.#runner.task
    const onProbe = (failure: string | undefined): void => {
      this.#unready = failure
      this.#options.traffic?.setHealth(id, failure === undefined ? 'healthy' : 'unready')
      this.#report('ready-again')
      if (failure === undefined) onReady?.()
    }
    return watchReadiness({ ...this.#probeOptions(unit), check: spec.ready ?? {}, onProbe }, reason, signal)
  }

  #probeOptions(unit: Unit) {
    const { node, clock, probeErrors, observer } = this.#options
    // Time in which probes cannot reach a running task must not count as healthy. A starting task has the rollout's deadline.
    const onReach: HealthWatch['onReach'] = (...probe) => {
      const { id, state } = this.#runner.report
      if (state === 'running') observer?.probed(id, ...probe)
    }
    return { unit, spec: assignedOf(this.#runner.task, node).spec, clock, probeErrors, onReach }
  }

  /** @param recovered The reason if both checks pass. */
  #report(recovered: 'healthy-again' | 'ready-again'): void {
    const detail = this.#outsideFault
    const health: TaskReason = detail ? { code: 'health-check-failing', detail } : (this.probeFailure ?? { code: recovered })
    this.#runner.reportReason(this.#unready === undefined ? health : { code: 'not-ready', detail: detail ?? this.#unready })
  }
}
