/**
 * The time that the leader writes into commands and plans by. It never goes back, so no stored timestamp lies in a planner's future.
 *
 * After a wall clock has jumped ahead and been corrected, this time stays ahead and advances at the normal rate. Use it for durations.
 * Certificates and schedules must use the wall clock.
 */

import type { Clock } from '../../base/clock.js'
import { supports } from '../../model/capabilities.js'
import { type Op, operationOf, type StoreCommand } from './command.js'
import { displayAheadMs } from './display-time.js'
import type { StoreView } from './view.js'

/** Smaller differences between the clocks are ignored, so that two reads of one time give the same result. */
const jitterMs = 100

export class LeaderTime {
  readonly #clock: Pick<Clock, 'now' | 'wallMs'>
  /** The latest known time, and the monotonic clock's reading when it became known. */
  #latest = { atMs: Number.NEGATIVE_INFINITY, monotonicMs: 0 }

  constructor(clock: Pick<Clock, 'now' | 'wallMs'>) {
    this.#clock = clock
  }

  /** Milliseconds since 1970: the last command's time plus the monotonic time since, or the wall clock if that is later. */
  now(): number {
    this.advanceTo(this.#clock.wallMs())
    return this.#extrapolated()
  }

  /** Like `now`, but does not remember the wall clock. Followers use this, so that their clock errors do not outlast a correction. */
  peek(): number {
    return Math.max(this.#clock.wallMs(), this.#extrapolated())
  }

  /** Converts a time of this clock, such as a key's expiry, to the wall clock that an app compares it with. */
  onWallClock(atMs: number): number {
    const aheadMs = this.peek() - this.#clock.wallMs()
    return aheadMs > jitterMs ? atMs - aheadMs : atMs
  }

  /** Every replica calls this with each command's time, so that the next leader continues from there. */
  advanceTo(atMs: number): void {
    if (atMs > this.#extrapolated()) this.#latest = { atMs, monotonicMs: this.#clock.now() }
  }

  /** A snapshot holds no commands, so continue from the newest timestamp that planners can read in it. */
  restore(view: StoreView): void {
    let latestMs = Number.NEGATIVE_INFINITY
    for (const node of view.nodes()) latestMs = Math.max(latestMs, node.stateAtMs)
    for (const service of view.services()) latestMs = Math.max(latestMs, service.updatedAtMs)
    for (const task of view.tasks()) latestMs = Math.max(latestMs, task.createdAtMs, task.observedAtMs)
    this.advanceTo(latestMs)
  }

  /**
   * The timestamps of a new command. `level` is the cluster's feature level, which determines the fields that all managers
   * understand.
   */
  stamp(ops: readonly Op[], level: number): Pick<StoreCommand, 'atMs' | 'wallMs'> {
    const wallMs = this.#clock.wallMs()
    // From level 8, events and audit entries show the wall clock while this time is ahead of it.
    const isAhead = supports(level, 'displayTimes') && this.peek() - wallMs > displayAheadMs
    if (!isAhead && !ops.some((op) => operationOf(op).readsWallClock)) return { atMs: this.now() }
    // Managers below level 3 do not know `wallMs` and compare certificates with `atMs`.
    return supports(level, 'leaderTime') ? { atMs: this.now(), wallMs } : { atMs: wallMs }
  }

  #extrapolated(): number {
    return this.#latest.atMs + Math.floor(this.#clock.now() - this.#latest.monotonicMs)
  }
}
