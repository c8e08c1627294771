/**
 * Self-fencing: a worker that loses contact with the leader stops the tasks that must never run twice. The worker counts from the
 * time it sent its last answered request. The leader counts from the time it received that request or later, so the worker's
 * deadline expires first.
 */
import type { Clock } from '../../base/clock.js'
import { earlierBy, type Moment, momentOf, sinceMs } from '../../base/moment.js'
import type { HaltReason } from './task-states.js'

/** A self-fencing task on this node. */
export interface FencedTask {
  readonly id: string
  readonly afterMs: number
}

export interface FenceDecision {
  /** Tasks to be stopped now. */
  readonly due: readonly FencedTask[]
  /** Milliseconds until the next task is due, or undefined if no task is left. */
  readonly nextMs: number | undefined
}

/**
 * Decides which tasks must stop now. Pure.
 * @param contact The last confirmed contact with the leader. Undefined if there was none since this process started.
 */
export function decideFencing(tasks: Iterable<FencedTask>, contact: Moment | undefined, now: Moment): FenceDecision {
  const sinceContactMs = contact === undefined ? Number.POSITIVE_INFINITY : sinceMs(contact, now)
  const due: FencedTask[] = []
  let nextMs: number | undefined
  for (const task of tasks) {
    if (sinceContactMs >= task.afterMs) due.push(task)
    else nextMs = Math.min(nextMs ?? Number.POSITIVE_INFINITY, task.afterMs - sinceContactMs)
  }
  return { due, nextMs }
}

export interface FenceDeps {
  readonly clock: Clock
  /** The self-fencing tasks that have not ended and are not being stopped. */
  tasks(): Iterable<FencedTask>
  /** Stops the task permanently. */
  stop(id: string, reason: HaltReason): void
}

/** Longest time between checks. Timers may pause while the host sleeps, so one long timer could fire too late. */
const checkIntervalMs = 250

/** Enforces `decideFencing` with a timer while there are self-fencing tasks. */
export class Fence {
  readonly #deps: FenceDeps
  #contact: Moment | undefined
  #shutReason: HaltReason | undefined
  #cancel: (() => void) | undefined
  #isClosed = false

  constructor(deps: FenceDeps) {
    this.#deps = deps
  }

  /**
   * Records that the request sent at `sent` was answered by a manager that was leader at most `ledAgoMs` before responding.
   * Overdue tasks are stopped first: a response from before a host slept proves nothing about the time since.
   */
  confirmContact(sent: Moment, ledAgoMs: number): void {
    this.check()
    const contact = earlierBy(ledAgoMs, sent)
    if (this.#contact === undefined || contact.nowMs > this.#contact.nowMs) this.#contact = contact
  }

  /** Stops the tasks that are due and schedules the next check. Call it after adding tasks. */
  check(): void {
    this.#cancel?.()
    this.#cancel = undefined
    if (this.#isClosed) return
    const { clock, stop, tasks } = this.#deps
    if (this.#shutReason !== undefined) for (const { id } of [...tasks()]) stop(id, this.#shutReason)
    const { due, nextMs } = decideFencing([...tasks()], this.#contact, momentOf(clock))
    for (const { id, afterMs } of due) stop(id, this.#haltReason(afterMs))
    if (nextMs !== undefined) this.#cancel = clock.after(Math.min(Math.ceil(nextMs), checkIntervalMs), () => this.check())
  }

  /** Stops every present and future self-fencing task, as if no manager were reachable. */
  shut(reason: HaltReason): void {
    this.#shutReason ??= reason
    this.check()
  }

  /** Ends the checks. */
  close(): void {
    this.#isClosed = true
    this.#cancel?.()
    this.#cancel = undefined
  }

  #haltReason(afterMs: number): HaltReason {
    const time = this.#contact === undefined ? 'since the peer started' : `for ${afterMs / 1_000} s`
    return { code: 'fenced', detail: `no manager ${time}` }
  }
}
