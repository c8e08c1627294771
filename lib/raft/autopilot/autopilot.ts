/**
 * The timer loop of the Raft autopilot, which manages membership automatically. On the leader, it tracks each member's health,
 * asks `planAutopilot` for the next membership change, such as giving a healthy learner a vote, and proposes it.
 */
import createDebug from 'debug'
import type { Clock } from '../../base/clock.js'
import { messageOf } from '../../base/errors.js'
import { type LeaderObservation, MemberHealthTracker } from './health.js'
import type { ResolvedAutopilotOptions } from './options.js'
import { type AutopilotPlan, type AutopilotStep, planAutopilot } from './plan.js'

const debug = createDebug('skein:autopilot')

export interface AutopilotDeps {
  readonly clock: Clock
  readonly options: ResolvedAutopilotOptions
  /** The leader's current view; undefined when this peer is not the leader. */
  observeAsLeader(): LeaderObservation | undefined
  /** Proposes the change; resolves when it is in force. */
  carryOut(step: AutopilotStep): Promise<void>
}

/** Inspects the members while this peer leads and makes one membership change at a time. Never starts or stops processes. */
export class Autopilot {
  readonly #deps: AutopilotDeps
  readonly #health: MemberHealthTracker
  readonly #checkIntervalMs: number
  #cancel: (() => void) | undefined
  #work: Promise<void> | undefined
  #plan: AutopilotPlan | undefined

  constructor(deps: AutopilotDeps) {
    this.#deps = deps
    const { healthyMs, lagEntriesMax } = deps.options
    this.#checkIntervalMs = Math.max(1, Math.floor(healthyMs / 4))
    this.#health = new MemberHealthTracker({ lagEntriesMax, lateMs: healthyMs })
  }

  /** The next step and the conditions being waited for; undefined when this peer is not the leader. */
  get plan(): AutopilotPlan | undefined {
    return this.#plan
  }

  start(): void {
    this.#cancel ??= this.#deps.clock.every(this.#checkIntervalMs, () => this.#check())
  }

  /** Resolves once no step is in progress. Idempotent. */
  async stop(): Promise<void> {
    this.#cancel?.()
    await this.#work
  }

  #check(): void {
    const { clock, options } = this.#deps
    const seen = this.#deps.observeAsLeader()
    this.#plan = seen && planAutopilot(this.#health.update(seen, clock.now()), clock.now(), options)
    const step = this.#plan?.step
    if (step === undefined || this.#work !== undefined) return
    debug('%o', step)
    this.#work = this.#deps
      .carryOut(step)
      // The change was refused or leadership was lost. The next inspection makes a new plan.
      .catch((error: unknown) => debug('%s %d: %s', step.act, step.id, messageOf(error)))
      .finally(() => {
        this.#work = undefined
      })
  }
}
