/**
 * Runs one task's health check or readiness check on its node, one probe at a time. A task is unhealthy after `retries` failures
 * in a row, or if no probe passes in the time allowed for its start. An unready task only gets no traffic. A unit is the driver's
 * handle for the task.
 *
 * A probe's result (`fault`) is undefined if it passed, a string with the reason if it failed, and an object if it was
 * inconclusive. An inconclusive probe could not reach the task or found it paused, and does not count as a failure.
 */

import type { Clock } from '../../base/clock.js'
import { isSkeinError } from '../../base/errors.js'
import { tryCallback } from '../../base/user-code.js'
import { type HealthCheck, healthTimes, readyDefaults, startAllowanceMs } from '../../model/spec/health.js'
import type { Unit, UnitEnd } from '../drivers/driver.js'
import { type ProbeTarget, runHealthProbe } from './health-probe.js'
import { healthAfter, probeDelayMs, type Readiness, readinessAfter, readyDelayMs, type TaskHealth } from './health-rules.js'
import type { ProbeErrors } from './probe-errors.js'
import { endOfUnit } from './unit-lifecycle.js'
import { pauseOrThrow, responseWithin } from './waits.js'

export interface HealthWatch extends ProbeTarget {
  readonly unit: Unit
  readonly check: HealthCheck
  readonly clock: Clock
  /** Collects the checks whose probes cannot reach their tasks, for the node's status. Setting undefined clears a check's entry. */
  readonly probeErrors?: ProbeErrors | undefined
  /**
   * A health check calls it after each conclusive probe, with the reason if that failed. A readiness check calls it only on a
   * change, with the reason why the task is not ready, or undefined once it is.
   */
  readonly onProbe: (fault: string | undefined) => void
  /** Called after every probe, with the reason if it was inconclusive. */
  readonly onReach?: ((kind: 'health' | 'ready', sentMs: number, reason: string | undefined) => void) | undefined
  /** Called once, when inconclusive probes have delayed the start for as long as the check allows a start to take. */
  readonly onHeldUp?: (reason: string) => void
}

export type HealthResult =
  Extract<TaskHealth, { state: 'healthy' | 'unhealthy' }> | { readonly state: 'ended'; readonly end: UnitEnd }

/**
 * Probes until the task is unhealthy or has ended. A watch that begins at `starting` also ends at the first probe that passes. If
 * the check is `reportOnly`, a watch that begins at `healthy` keeps probing an unhealthy task.
 * @throws {SkeinError} ERR_SKEIN_ABORTED
 */
export async function watchHealth(watch: HealthWatch, from: 'starting' | 'healthy', signal: AbortSignal): Promise<HealthResult> {
  const over = new AbortController()
  try {
    const ended = endOfUnit(watch.unit).then((end) => ({ state: 'ended', end }) as const)
    return await Promise.race([ended, probeUntilDecided(watch, from, AbortSignal.any([signal, over.signal]))])
  } finally {
    over.abort()
    watch.probeErrors?.set(watch, undefined)
  }
}

async function probeUntilDecided(watch: HealthWatch, from: 'starting' | 'healthy', signal: AbortSignal): Promise<HealthResult> {
  const { clock, check, onProbe } = watch
  const times = healthTimes(check)
  const beganMs = clock.now()
  let was: TaskHealth = { state: from }
  // The time of probes without a result does not count against a slow start.
  let inconclusiveMs = 0
  let onHeldUp = from === 'starting' ? watch.onHeldUp : undefined
  for (;;) {
    const roundAtMs = clock.now()
    await pauseOrThrow(clock, probeDelayMs(was, clock.now() - beganMs, times), signal)
    const fault = await probeTask(watch, times.timeoutMs, signal)
    if (typeof fault === 'object') {
      inconclusiveMs += clock.now() - roundAtMs
      if (inconclusiveMs < startAllowanceMs(times)) continue
      onHeldUp?.(fault.reason)
      onHeldUp = undefined
      continue
    }
    const health = healthAfter(was, fault, clock.now() - beganMs - inconclusiveMs, times)
    onProbe(fault)
    if (health.state === 'unhealthy' && check.reportOnly && from === 'healthy') continue
    if (health.state === 'unhealthy' || (health.state === 'healthy' && from === 'starting')) return health
    was = health
  }
}

/**
 * Probes the ready check until the signal aborts, and calls `onProbe` whenever the task's readiness or its reason changes.
 * @param reason Why the task is not ready at first: '' if that is not known yet, and undefined if it is ready.
 * @throws {SkeinError} ERR_SKEIN_ABORTED
 */
export async function watchReadiness(watch: HealthWatch, reason: string | undefined, signal: AbortSignal): Promise<never> {
  const { clock, check, onProbe } = watch
  const { intervalMs, timeoutMs, retries } = { ...readyDefaults, ...check }
  const beganMs = clock.now()
  const ready = { ...watch, kind: 'ready' } as const
  try {
    for (let was: Readiness = { reason, failures: 0 }; ;) {
      const fault = await probeTask(ready, timeoutMs, signal)
      // An inconclusive probe does not change readiness. It only supplies the reason while none is known ('').
      const next: Readiness =
        typeof fault === 'object' ? { ...was, ...(was.reason === '' && fault) } : readinessAfter(was, fault, retries)
      if (next.reason !== was.reason && !signal.aborted) onProbe(next.reason)
      was = next
      await pauseOrThrow(clock, readyDelayMs(was, clock.now() - beganMs, intervalMs), signal)
    }
  } finally {
    watch.probeErrors?.set(ready, undefined)
  }
}

interface Inconclusive {
  readonly reason: string
}

async function probeTask(watch: HealthWatch, timeoutMs: number, signal: AbortSignal): Promise<string | undefined | Inconclusive> {
  const probedAtMs = watch.clock.now()
  const result = await resultOf(watch, timeoutMs, signal)
  if (!signal.aborted) watch.onReach?.(watch.kind ?? 'health', probedAtMs, typeof result === 'object' ? result.reason : undefined)
  return result
}

async function resultOf(watch: HealthWatch, timeoutMs: number, signal: AbortSignal): Promise<string | undefined | Inconclusive> {
  const probedAtMs = watch.clock.now()
  // The probe calls `onDelay` with whatever keeps it from the task, such as a slow engine, and with undefined once it gets
  // through. A failure with a blocker still set is not the task's fault.
  let blocker: string | undefined
  const fault = await probeWithin({ ...watch, onDelay: (reason) => (blocker = reason) }, timeoutMs, signal)
  if (fault !== undefined && wasPaused(watch, watch.clock.now() - probedAtMs)) return { reason: 'it is paused' }
  const unreached = fault === undefined ? undefined : blocker
  if (!signal.aborted) watch.probeErrors?.set(watch, unreached)
  return unreached === undefined ? fault : { reason: `its probes do not reach it: ${unreached}` }
}

async function probeWithin(watch: HealthWatch, timeoutMs: number, signal: AbortSignal): Promise<string | undefined> {
  const over = new AbortController()
  try {
    return await responseWithin(watch.clock, timeoutMs, runHealthProbe(watch.check, watch, over.signal), signal, 'health probe')
  } catch (error) {
    if (isSkeinError(error, 'ERR_SKEIN_TIMEOUT')) return `no response within ${timeoutMs} ms`
    throw error
  } finally {
    over.abort()
  }
}

/** An exception from the driver's method counts as not paused. It must neither excuse every failed probe nor end the checks. */
function wasPaused({ unit }: Pick<HealthWatch, 'unit'>, withinMs: number): boolean {
  return Boolean(tryCallback('unit.wasPausedWithin', () => unit.wasPausedWithin?.(withinMs)))
}
