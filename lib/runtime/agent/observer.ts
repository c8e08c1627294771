/**
 * Tracks the periods ("gaps") in which this node cannot tell whether a task works: its driver does not respond to pings in time,
 * or its probes have no result. Heartbeats report the gaps to the leader. A rollout watches each new task for a monitor period,
 * and counts a gap neither for nor against the new version.
 */
import { type Clock, dayMs } from '../../base/clock.js'
import { isSkeinError, messageOf } from '../../base/errors.js'
import { gapReasonMax, type ObservationReport, type ReportedGap } from '../../protocol/contract/peers/session.js'
import type { MinimalDriver } from '../drivers/minimal-driver.js'
import { responseWithin } from './waits.js'

export interface ObserverDeps {
  readonly clock: Clock
  drivers(): Iterable<MinimalDriver>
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

/**
 * The ping timeout. A slower response restarts the monitor periods of the driver's tasks. Until it expires, a pending ping delays
 * the observation report of the whole node (`lagMs`).
 */
const responseTimeoutMs = 3_000
/** The time between pings while no monitor period waits for one. */
const idlePingMs = 5_000
/** The time between pings without a session. A monitor period may be running, and there is no leader to request pings. */
const sessionlessPingMs = 1_000
/** Heartbeats repeat a gap for this long after its end, so that a new leader needs no history. */
const retentionMs = 3_600_000
/** Stands for an unknown age. */
const longAgoMs = 365 * dayMs

export class ObservationTracker {
  readonly #deps: ObserverDeps
  /** By task id. */
  readonly #gaps = new Map<string, TaskGap>()
  /** By driver name. Only drivers with tasks have an entry. */
  readonly #pings = new Map<string, Pings>()
  readonly #closed = new AbortController()
  #repliedMs = 0
  #stopSessionlessPings: (() => void) | undefined

  constructor(deps: ObserverDeps) {
    this.#deps = deps
  }

  /**
   * Call when the leader has replied to a heartbeat. If the pings succeed before the next heartbeat, that heartbeat reports the
   * tasks as observed up to this moment.
   * @param wanted `fresh` pings now. `recent` accepts a successful ping within `idlePingMs`.
   */
  replied(wanted: 'fresh' | 'recent'): void {
    this.#repliedMs = this.#deps.clock.now()
    this.#stopSessionlessPings?.()
    this.#stopSessionlessPings = undefined
    this.#pingDrivers(wanted)
  }

  /** Keeps pinging until the next reply. Otherwise an engine outage during an election would go unnoticed. */
  sessionEnded(): void {
    if (this.#pings.size === 0 || this.#closed.signal.aborted) return
    this.#stopSessionlessPings ??= this.#deps.clock.every(sessionlessPingMs, () => this.#pingDrivers('fresh'))
  }

  close(): void {
    this.#closed.abort()
    this.#stopSessionlessPings?.()
  }

  /**
   * Records the outcome of a probe.
   * @param reason Why the probe has no result. Undefined if it has one.
   */
  probed(task: string, check: 'health' | 'ready', sentMs: number, reason: string | undefined): void {
    if (reason === undefined) this.#closeGap(task, check)
    else this.#openGap(task, check, sentMs, reason)
  }

  /** Records a gap for a task that survived a restart of the peer, and so was not probed for an unknown time. */
  adopted(task: string): void {
    this.#openGap(task, 'peer', this.#deps.clock.now() - longAgoMs, 'its peer was restarted')
    this.#closeGap(task, 'peer')
  }

  forget(task: string): void {
    this.#gaps.delete(task)
  }

  observation(): ObservationReport {
    const nowMs = this.#deps.clock.now()
    let lagMs = 0
    for (const [driver, { ackedPingMs, why }] of this.#pings) {
      if (why === undefined) lagMs = Math.max(lagMs, this.#repliedMs - ackedPingMs)
      else for (const task of this.#deps.tasksOf(driver)) this.#openGap(task, 'driver', ackedPingMs, why)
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
  async #ping(driver: MinimalDriver, pings: Pings): Promise<void> {
    const [{ clock }, { signal }] = [this.#deps, this.#closed]
    const [sentMs, over] = [clock.now(), new AbortController()]
    pings.isPending = true
    try {
      await responseWithin(clock, responseTimeoutMs, Promise.resolve(driver.ping?.(over.signal)), signal, 'ping')
      if (pings.why !== undefined) for (const task of this.#deps.tasksOf(driver.name)) this.#closeGap(task, 'driver')
      Object.assign(pings, { ackedPingMs: sentMs, why: undefined })
    } catch (error) {
      if (signal.aborted) return
      const isSlow = isSkeinError(error, 'ERR_SKEIN_TIMEOUT')
      pings.why = isSlow ? `the ${driver.name} driver gets no response within ${responseTimeoutMs / 1000} s` : messageOf(error)
      for (const task of this.#deps.tasksOf(driver.name)) this.#openGap(task, 'driver', pings.ackedPingMs, pings.why)
    } finally {
      pings.isPending = false
      over.abort()
    }
  }

  /** The first reason stays while the gap lasts, because each new reason of a rollout is written to the Raft log. */
  #openGap(task: string, cause: Cause, sinceMs: number, why: string): void {
    const gap = this.#gaps.get(task) ?? { sinceMs, untilMs: sinceMs, why, causes: new Set() }
    this.#gaps.set(task, gap)
    if (gap.causes.size === 0) gap.why = why.slice(0, gapReasonMax)
    gap.sinceMs = Math.min(gap.sinceMs, sinceMs)
    gap.causes.add(cause)
  }

  #closeGap(task: string, cause: Cause): void {
    const gap = this.#gaps.get(task)
    if (gap?.causes.delete(cause)) gap.untilMs = this.#deps.clock.now()
  }
}
