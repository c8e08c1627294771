/**
 * The reconcile loop shared by the leader's controllers. A controller maintains one thing while its manager leads, such as the
 * keyring. It declares what wakes it, and what one round (one reconcile pass) does. The loop runs one round at a time, retries
 * errors with backoff, and tracks persistent failures in `health`.
 */

import { setMaxListeners } from 'node:events'
import type { Clock } from '../../../base/clock.js'
import type { Logger } from '../../../base/logger.js'
import { queueMicrotask } from '../../../base/timers.js'
import type { Op } from '../../../protocol/store/command.js'
import type { Store } from '../../../protocol/store/store.js'
import type { StoreView } from '../../../protocol/store/view.js'
import type { RecordChange } from '../../../protocol/store/watch/changes.js'
import { ControllerHealth } from './health.js'
import type { Controller } from './leadership.js'

export interface ControllerDeps {
  readonly store: Pick<Store, 'view' | 'submit' | 'onChange'>
  readonly clock: Clock
  readonly logger: Logger
}

export interface ControllerSpec {
  readonly name: string
  /**
   * The kinds of store change that trigger a round, or a predicate that is called for every change. Installing a Raft snapshot
   * always triggers a round.
   */
  readonly wakeOn?: readonly RecordChange['kind'][] | ((change: RecordChange) => boolean)
  /** Subscribes to other triggers, such as `store.onWrite`. Returns the functions that unsubscribe. */
  subscribe?(wake: (afterMs?: number) => void): readonly (() => void)[]
  /** The delay before the first round and after a change, so that several changes share one round. By default there is none. */
  readonly gatherMs?: number
  /** The delay after an error. It grows while unexpected errors repeat. Default 1 s. */
  readonly retryMs?: number
  round(round: ControllerRound): NextRound | Promise<NextRound>
}

export interface ControllerRound extends Pick<ControllerLoop, 'signal' | 'submit' | 'spawn'> {
  readonly view: StoreView
  /** The shortest pause that was asked for before this round. */
  readonly waitedMs: number
}

/** The next round follows after `againMs` or an earlier change, after `restMs` whatever changes, or else only after a change. */
// biome-ignore lint/suspicious/noConfusingVoidType: a round may end without a return statement
export type NextRound = { readonly againMs?: number | undefined; readonly restMs?: number } | undefined | void

/** Rounds never overlap, and any number of changes during a round cause one more. */
export function controllerLoop(deps: ControllerDeps, spec: ControllerSpec): ControllerLoop {
  return new ControllerLoop(deps, spec)
}

export class ControllerLoop implements Controller {
  readonly name: string
  readonly health: ControllerHealth
  readonly #stopping = new AbortController()
  /** Aborts when the controller stops. */
  readonly signal: AbortSignal = this.#stopping.signal
  readonly #deps: ControllerDeps
  readonly #spec: ControllerSpec
  readonly #undo: (() => void)[] = []
  readonly #jobs = new Map<unknown, Promise<void>>()
  #round: Promise<void> | undefined
  #timer: { readonly atMs: number; cancel(): void } | undefined
  #waitMs = Number.POSITIVE_INFINITY
  #isDue = false
  #isResting = false
  /** What has failed since the last round began: the key of a job, or this loop. */
  readonly #failed = new Set<unknown>()
  /** The jobs that have failed, and now run again. */
  #retried = new Set<unknown>()

  constructor(deps: ControllerDeps, spec: ControllerSpec) {
    this.name = spec.name
    this.health = new ControllerHealth(spec.name, deps)
    this.#deps = deps
    this.#spec = spec
    setMaxListeners(0, this.signal)
  }

  start(): void {
    const { wakeOn, subscribe, gatherMs } = this.#spec
    if (wakeOn !== undefined) this.#undo.push(this.#deps.store.onChange((changes) => this.#onChanges(changes, wakeOn)))
    this.#undo.push(...(subscribe?.(this.wake) ?? []))
    this.#waitMs = gatherMs ?? 0
    if (gatherMs === undefined) this.#runNow()
    else this.wake()
  }

  /** Waits for the round and the jobs. */
  async stop(): Promise<void> {
    this.#stopping.abort()
    this.#cancelTimer()
    for (const undo of this.#undo.splice(0)) undo()
    await Promise.all([this.#round, ...this.#jobs.values()])
  }

  /** Asks for a round after `afterMs`, by default `gatherMs`. An earlier round takes its place. */
  readonly wake = (afterMs: number | undefined = this.#spec.gatherMs): void => {
    if (this.signal.aborted || this.#isResting) return
    this.#waitMs = Math.min(this.#waitMs, afterMs ?? 0)
    if (afterMs !== undefined) this.#setTimer(afterMs)
    else if (!this.#isDue) {
      this.#isDue = true
      // A listener of the store must not submit.
      queueMicrotask(() => this.#runIfDue())
    }
  }

  /** Writes the operations, if there are any, as one command of the leader. */
  readonly submit = async (ops: readonly Op[]): Promise<void> => {
    if (ops.length > 0) await this.#deps.store.submit(ops, { by: 'leader', signal: this.signal })
  }

  /**
   * Runs a background job, unless one with this key is already running. If the job throws, a round follows, which may spawn it
   * again.
   */
  readonly spawn = (key: unknown, work: () => Promise<unknown>): void => {
    if (this.signal.aborted || this.#jobs.has(key)) return
    const ended = (): void => {
      this.#jobs.delete(key)
      if (this.#retried.has(key) && this.#round === undefined) this.#recordSuccess()
    }
    const failed = (error: unknown): void => {
      this.#jobs.delete(key)
      this.wake(this.#recordError(error, key))
    }
    const run = async (): Promise<unknown> => await work()
    this.#jobs.set(key, run().then(ended, failed))
  }

  #onChanges(changes: readonly RecordChange[], wakeOn: NonNullable<ControllerSpec['wakeOn']>): void {
    let isWanted = changes.length === 0
    for (const change of changes) {
      try {
        if (typeof wakeOn === 'function' ? wakeOn(change) : wakeOn.includes(change.kind)) isWanted = true
      } catch (error) {
        this.wake(this.#recordError(error, this))
      }
    }
    if (isWanted) this.wake()
  }

  #setTimer(afterMs: number): void {
    const { clock } = this.#deps
    const atMs = clock.now() + afterMs
    if (this.#timer !== undefined && this.#timer.atMs <= atMs) return
    this.#cancelTimer()
    this.#timer = { atMs, cancel: clock.after(afterMs, () => this.#runNow()) }
  }

  #cancelTimer(): void {
    this.#timer?.cancel()
    this.#timer = undefined
  }

  #runNow(): void {
    this.#isDue = true
    this.#runIfDue()
  }

  #runIfDue(): void {
    if (!this.#isDue || this.#round !== undefined || this.signal.aborted) return
    const { signal, submit, spawn } = this
    const waitedMs = this.#waitMs
    this.#forgetWakes()
    this.#retried = new Set([...this.#failed, ...[...this.#retried].filter((key) => this.#jobs.has(key))])
    this.#failed.clear()
    try {
      const next = this.#spec.round({ view: this.#deps.store.view(), signal, submit, spawn, waitedMs })
      if (next instanceof Promise) this.#round = next.then(this.#roundEnded, this.#roundFailed)
      else this.#roundEnded(next)
    } catch (error) {
      this.#roundFailed(error)
    }
  }

  #forgetWakes(): void {
    this.#cancelTimer()
    this.#waitMs = Number.POSITIVE_INFINITY
    this.#isDue = false
    this.#isResting = false
  }

  readonly #roundEnded = (next: NextRound): void => {
    this.#recordSuccess()
    this.#scheduleNext(next)
  }

  /** Once failures repeat, changes no longer cut the backoff short, because the failing round itself may cause them. */
  readonly #roundFailed = (error: unknown): void => {
    const pauseMs = this.#recordError(error, this)
    this.#scheduleNext(this.health.isRepeating ? { restMs: pauseMs } : { againMs: pauseMs })
  }

  #scheduleNext(next: NextRound): void {
    const { restMs, againMs = restMs } = next ?? {}
    this.#round = undefined
    if (restMs !== undefined) this.#forgetWakes()
    if (againMs !== undefined) this.wake(againMs)
    this.#isResting = restMs !== undefined
    this.#runIfDue()
  }

  #recordSuccess(): void {
    if (this.#failed.size === 0 && ![...this.#retried].some((key) => this.#jobs.has(key))) this.health.succeeded()
  }

  /** Returns the pause before the next attempt. */
  #recordError(error: unknown, key: unknown): number {
    this.#failed.add(key)
    if (!this.signal.aborted) this.health.failed(error)
    return this.health.pauseMs(this.#spec.retryMs ?? 1_000)
  }
}
