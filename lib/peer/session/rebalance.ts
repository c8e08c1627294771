/**
 * Moves a worker's session (its registration with the leader, which any manager can relay) back to its preferred manager, chosen
 * by rendezvous hashing. Without this, a rolling restart leaves all workers on the manager that restarted first. Each worker
 * moves at a random time, and only over a stable link. The session stays open; only its route to the leader changes.
 */

import type { Clock } from '../../base/clock.js'
import type { Random } from '../../base/random.js'
import type { LinkPool } from '../../overlay/transport/index.js'
import type { ManagerAddress } from '../../protocol/contract/peers/session.js'

/** The planner's input. Times are from the local clock. */
export interface SessionRebalanceView {
  /** The worker's preferred manager; undefined if no manager is known. */
  readonly preferred: string | undefined
  /** The manager that currently carries the session. */
  readonly through: string
  /** When `preferred` or `through` last changed, or the last attempt ended. */
  readonly sinceMs: number
  /** Drawn from [0, 1) for each try. */
  readonly draw: number
  /** The link to `preferred` that is being tried. */
  readonly trial: { readonly sinceMs: number; readonly upSinceMs: number | undefined } | undefined
  readonly nowMs: number
}

export interface SessionRebalancePlan {
  /** `try`: open a link to `preferred`. `move`: the link is stable, so move the session. `give-up`: release the link. */
  readonly action: 'none' | 'try' | 'move' | 'give-up'
  readonly checkAtMs: number
}

/** A worker that lost its manager waits this long, so that a rolling restart is probably over. */
export const settleMs = 30_000
/** Moves are spread over this time. 10,000 workers then make about 170 moves a second, below a leader's admission rate. */
export const spreadMs = 60_000
/** A link that stays up this long counts as stable. */
const steadyMs = 3_000
const trialMs = 10_000
const trialCheckMs = 500
/** Polling interval for changes of the manager list. */
const idleCheckMs = 5_000

/** The next step, and when to plan again. Pure. */
export function planRebalance({ preferred, through, sinceMs, draw, trial, nowMs }: SessionRebalanceView): SessionRebalancePlan {
  if (preferred === undefined || preferred === through) return { action: 'none', checkAtMs: nowMs + idleCheckMs }
  const goAtMs = sinceMs + settleMs + draw * spreadMs
  if (nowMs < goAtMs) return { action: 'none', checkAtMs: Math.min(goAtMs, nowMs + idleCheckMs) }
  const checkAtMs = nowMs + trialCheckMs
  if (trial === undefined) return { action: 'try', checkAtMs }
  if (trial.upSinceMs !== undefined && nowMs - trial.upSinceMs >= steadyMs) return { action: 'move', checkAtMs }
  return { action: nowMs - trial.sinceMs >= trialMs ? 'give-up' : 'none', checkAtMs }
}

export interface SessionRebalancerDeps {
  readonly clock: Clock
  readonly random: Random
  readonly pool: Pick<LinkPool, 'keep' | 'release' | 'link'>
  /** The worker's preferred manager. */
  preferred(): ManagerAddress | undefined
  /** The manager that currently carries the session. */
  through(): string
  /** Whether a heartbeat for the session succeeds through `manager`. */
  isKnownAt(manager: string): Promise<boolean>
  move(to: ManagerAddress): void
}

/** The name under which the pool keeps the trial link open. */
const linkOwner = 'rebalancer'

/** Runs `planRebalance` for the lifetime of one session. */
export class SessionRebalancer {
  readonly #deps: SessionRebalancerDeps
  #preferred: ManagerAddress | undefined
  #through = ''
  #sinceMs = 0
  #draw = 0
  #trial: { readonly sinceMs: number; upSinceMs: number | undefined } | undefined
  #cancel: (() => void) | undefined
  #isOver = false

  constructor(deps: SessionRebalancerDeps) {
    this.#deps = deps
  }

  start(): void {
    this.#check()
  }

  /** Idempotent. */
  stop(): void {
    this.#isOver = true
    this.#cancel?.()
    this.#releaseTrialLink()
  }

  /** Whether, at the last check, the session went through a manager other than its preferred one. */
  get isAway(): boolean {
    return !this.#isOver && this.#preferred !== undefined && this.#preferred.node !== this.#through
  }

  #check(): void {
    const { clock, pool, preferred, through } = this.#deps
    const nowMs = clock.now()
    const [next, now] = [preferred(), through()]
    if (next?.node !== this.#preferred?.node || next?.address !== this.#preferred?.address || now !== this.#through) {
      this.#releaseTrialLink()
      this.#preferred = next
      this.#through = now
      this.#restartWait()
    }
    if (this.#trial !== undefined && next !== undefined) {
      if (pool.link(next.node) === undefined) this.#trial.upSinceMs = undefined
      else this.#trial.upSinceMs ??= nowMs
    }
    const plan = planRebalance({
      preferred: next?.node,
      through: now,
      sinceMs: this.#sinceMs,
      draw: this.#draw,
      trial: this.#trial,
      nowMs,
    })
    if (plan.action === 'try' && next !== undefined) {
      this.#trial = { sinceMs: nowMs, upSinceMs: pool.link(next.node) === undefined ? undefined : nowMs }
      pool.keep(next.node, next.address, linkOwner)
    } else if (plan.action === 'give-up') {
      this.#releaseTrialLink()
      this.#restartWait()
    }
    if (plan.action === 'move' && next !== undefined) void this.#move(next)
    else this.#cancel = clock.after(plan.checkAtMs - nowMs, () => this.#check())
  }

  /** Never rejects. */
  async #move(to: ManagerAddress): Promise<void> {
    const isKnown = await this.#deps.isKnownAt(to.node)
    if (this.#isOver) return
    if (isKnown) this.#deps.move(to)
    this.#releaseTrialLink()
    this.#restartWait()
    this.#check()
  }

  #restartWait(): void {
    this.#sinceMs = this.#deps.clock.now()
    this.#draw = this.#deps.random()
  }

  #releaseTrialLink(): void {
    if (this.#trial === undefined || this.#preferred === undefined) return
    this.#trial = undefined
    this.#deps.pool.release(this.#preferred.node, linkOwner)
  }
}
