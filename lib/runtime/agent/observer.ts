/**
 * Finds the times in which this node cannot observe a task. A task is observed while its driver answers a ping in time and its probes
 * return results. Heartbeats carry the gaps to the leader, which counts such time neither for nor against a version.
 */
import type { Clock } from '../../base/clock.js'
import { isSkeinError, messageOf } from '../../base/errors.js'
import { gapReasonMax, type ObservationReport, type ReportedGap } from '../../protocol/contract/peers/session.js'
import type { RuntimeDriver } from '../drivers/driver.js'
import { responseWithin } from './waits.js'

export interface ObserverDeps {
  readonly clock: Clock
  drivers(): Iterable<RuntimeDriver>
  /** The ids of the driver's tasks that start or run. */
  tasksOf(driver: string): Iterable<string>
}

type Cause = 'driver' | 'health' | 'ready' | 'peer'

/** From the start of a task's first recent gap to the end of its last. */
interface TaskGap {
  sinceMs: number
  untilMs: number
  why: string
  /** The gap lasts while it has a cause. */
  readonly causes: Set<Cause>
}

interface Pings {
  /** When the last answered ping was sent. */
  ackedPingMs: number
  isPending: boolean
  /** Why the last ping failed. */
  why: string | undefined
}

/** A slower response restarts the monitor periods of the driver's tasks. Until then it holds up the reports on the whole node. */
const responseTimeoutMs = 3_000
/** The time between pings while no monitor period waits for one. */
const idlePingMs = 5_000
/** The time between pings without a session. A monitor period may be running, and no leader can say so. */
const lonePingMs = 1_000
/** Heartbeats repeat a gap for this long after its end, so that a new leader needs no history. */
const retentionMs = 3_600_000
/** Stands for an unknown age. */
const longAgoMs = 365 * 86_400_000

export class ObservationTracker {
  readonly #deps: ObserverDeps
  /** By task id. */
  readonly #gaps = new Map<string, TaskGap>()
  /** By driver name. Only drivers with tasks have an entry. */
  readonly #pings = new Map<string, Pings>()
  readonly #closed = new AbortController()
  #repliedMs = 0
  #endLonePings: (() => void) | undefined

  constructor(deps: ObserverDeps) {
    this.#deps = deps
  }

  /** Call when the leader has replied to a heartbeat. The next heartbeat vouches for this moment if the pings are answered by then. */
  replied(wanted: 'fresh' | 'recent'): void {
    this.#repliedMs = this.#deps.clock.now()
    this.#endLonePings?.()
    this.#endLonePings = undefined
    this.#pingDrivers(wanted)
  }

  /** Pings go on until the next reply. Otherwise an engine could be out during an election, and nobody would notice. */
  sessionEnded(): void {
    if (this.#pings.size === 0 || this.#closed.signal.aborted) return
    this.#endLonePings ??= this.#deps.clock.every(lonePingMs, () => this.#pingDrivers('fresh'))
  }

  close(): void {
    this.#closed.abort()
    this.#endLonePings?.()
  }

  /** @param why Why the probe has no result. Undefined if it has one. */
  probed(task: string, check: 'health' | 'ready', sentMs: number, reason: string | undefined): void {
    if (reason === undefined) this.#close(task, check)
    else this.#open(task, check, sentMs, reason)
  }

  /** The task has outlived an earlier peer. Nobody has probed it since that peer ended. */
  adopted(task: string): void {
    this.#open(task, 'peer', this.#deps.clock.now() - longAgoMs, 'its peer was restarted')
    this.#close(task, 'peer')
  }

  forget(task: string): void {
    this.#gaps.delete(task)
  }

  observation(): ObservationReport {
    const nowMs = this.#deps.clock.now()
    let lagMs = 0
    for (const [driver, { ackedPingMs, why }] of this.#pings) {
      if (why === undefined) lagMs = Math.max(lagMs, this.#repliedMs - ackedPingMs)
      else for (const task of this.#deps.tasksOf(driver)) this.#open(task, 'driver', ackedPingMs, why)
    }
    // The tasks of one engine have the same gap.
    const gaps = new Map<string, ReportedGap & { readonly tasks: string[] }>()
    for (const [task, { sinceMs, untilMs, why, causes }] of this.#gaps) {
      if (causes.size === 0 && nowMs > untilMs + retentionMs) {
        this.#gaps.delete(task)
        continue
      }
      const ages = {
        beganAgoMs: Math.ceil(nowMs - sinceMs),
        ...(causes.size === 0 && { endedAgoMs: Math.floor(nowMs - untilMs) }),
      }
      const key = `${ages.beganAgoMs} ${ages.endedAgoMs} ${why}`
      const gap = gaps.get(key) ?? { tasks: [], ...ages, why }
      gaps.set(key, gap)
      gap.tasks.push(task)
    }
    return { lagMs: Math.ceil(lagMs), gaps: [...gaps.values()] }
  }

  #pingDrivers(wanted: 'fresh' | 'recent'): void {
    const nowMs = this.#deps.clock.now()
    for (const driver of this.#deps.drivers()) {
      if (driver.ping === undefined) continue
      const [task] = this.#deps.tasksOf(driver.name)
      if (task === undefined) {
        this.#pings.delete(driver.name)
        continue
      }
      const pings = this.#pings.get(driver.name) ?? { ackedPingMs: nowMs - longAgoMs, isPending: false, why: undefined }
      this.#pings.set(driver.name, pings)
      const isDue = wanted === 'fresh' || pings.why !== undefined || nowMs >= pings.ackedPingMs + idlePingMs
      if (isDue && !pings.isPending) void this.#ping(driver, pings)
    }
  }

  /** Never rejects. */
  async #ping(driver: RuntimeDriver, pings: Pings): Promise<void> {
    const [{ clock }, { signal }] = [this.#deps, this.#closed]
    const [sentMs, over] = [clock.now(), new AbortController()]
    pings.isPending = true
    try {
      await responseWithin(clock, responseTimeoutMs, Promise.resolve(driver.ping?.(over.signal)), signal, 'ping')
      if (pings.why !== undefined) for (const task of this.#deps.tasksOf(driver.name)) this.#close(task, 'driver')
      Object.assign(pings, { ackedPingMs: sentMs, why: undefined })
    } catch (error) {
      if (signal.aborted) return
      const isSlow = isSkeinError(error, 'ERR_SKEIN_TIMEOUT')
      pings.why = isSlow ? `the ${driver.name} driver gets no response within ${responseTimeoutMs / 1000} s` : messageOf(error)
      for (const task of this.#deps.tasksOf(driver.name)) this.#open(task, 'driver', pings.ackedPingMs, pings.why)
    } finally {
      pings.isPending = false
      over.abort()
    }
  }

  /** The first reason stays while the gap lasts, because each new reason of a rollout is written to the log. */
  #open(task: string, cause: Cause, sinceMs: number, why: string): void {
    const gap = this.#gaps.get(task) ?? { sinceMs, untilMs: sinceMs, why, causes: new Set() }
    this.#gaps.set(task, gap)
    if (gap.causes.size === 0) gap.why = why.slice(0, gapReasonMax)
    gap.sinceMs = Math.min(gap.sinceMs, sinceMs)
    gap.causes.add(cause)
  }

  #close(task: string, cause: Cause): void {
    const gap = this.#gaps.get(task)
    if (gap?.causes.delete(cause)) gap.untilMs = this.#deps.clock.now()
  }
}
