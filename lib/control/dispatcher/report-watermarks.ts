/**
 * Tracks a watermark for each node: the time, on the leader's clock, up to which all failures of its tasks are in the store. A
 * rollout needs it to know that a new task has survived its monitor period.
 *
 * A worker reports only changes, so silence proves nothing. One heartbeat proves nothing either: after a stall, the heartbeat's
 * timer fires before the worker sees that a task has exited. But a worker sends the next heartbeat only after it has received the
 * reply and has run for the interval given there. Each heartbeat therefore vouches for the time of the one before it. Workers
 * obey that interval, so the leader can schedule two heartbeats right after the end of a monitor period.
 *
 * A heartbeat also lists gaps: times during which the worker could not observe a task. For the other tasks,
 * it vouches only up to the last ping to which their drivers responded.
 */

import { assumedReportAgeMs, noGaps, type ObservationGap, type ObservationGaps } from '../../model/tasks/reports.js'
import type { ObservationReport } from '../../protocol/contract/peers/session.js'

/**
 * The shortest heartbeat interval. It leaves time for a worker to report an exit, which takes up to 100 ms. Each monitor period
 * is extended by this much.
 */
const intervalMinMs = 150
/** A worker whose heartbeat is this late was stalled or is overloaded, and gets a whole period to catch up. */
const lateMs = 500

interface Watermark {
  untilMs: number
  /** Becomes `untilMs` once no earlier report can still be on its way into the tables. */
  vouchedMs: number
  reportsInFlight: number
  gaps?: ObservationGaps
  /** Since when the heartbeats have omitted each of these gaps, by task id. */
  omitted?: ReadonlyMap<string, number>
  lastReply: { readonly atMs: number; readonly periodMs: number; readonly isRegistration?: true } | undefined
}

/** Lives for one term. */
export class ReportWatermarks {
  readonly assumedUntilMs: number
  readonly #nodes = new Map<string, Watermark>()
  /** The times that planners wait for, by node. */
  readonly #requested = new Map<string, Set<number>>()
  readonly #onReached: () => void

  /** @param onReached Called when a node's watermark passes a requested time, and when a gap opens or closes. */
  constructor(nowMs: number, onReached: () => void) {
    this.assumedUntilMs = nowMs - assumedReportAgeMs
    this.#onReached = onReached
  }

  untilMs(node: string): number {
    return this.#nodes.get(node)?.untilMs ?? this.assumedUntilMs
  }

  gapsOn(node: string): ObservationGaps {
    return this.#nodes.get(node)?.gaps ?? noGaps
  }

  /** True while a planner waits for a report of the node. */
  isAwaited(node: string): boolean {
    return this.#requested.has(node)
  }

  request(node: string, atMs: number): void {
    if (atMs > this.untilMs(node)) this.#requested.set(node, (this.#requested.get(node) ?? new Set<number>()).add(atMs))
  }

  /**
   * A registration vouches for nothing, because the last reply may have been lost. Nor does the next heartbeat: a worker whose
   * timers lag still registers at once, and that heartbeat may be an overdue one.
   */
  registered(node: string, nowMs: number, periodMs: number): void {
    this.#of(node).lastReply = { atMs: nowMs, periodMs, isRegistration: true }
  }

  /** Records a heartbeat. Returns the period until the next one, which is at most `usualMs`. */
  beat(node: string, nowMs: number, usualMs: number, observation?: ObservationReport): number {
    const mark = this.#of(node)
    const { lastReply } = mark
    const isFirst = lastReply === undefined || lastReply.isRegistration === true
    // A session's first heartbeat has not been asked for an observation.
    if (observation !== undefined) this.#recordGaps(mark, gapsOf(observation, lastReply?.atMs ?? nowMs, nowMs), nowMs)
    if (!isFirst && observation !== undefined) mark.vouchedMs = lastReply.atMs - observation.lagMs
    if (mark.reportsInFlight === 0) this.#advance(node, mark, mark.vouchedMs)
    const isLate = lastReply === undefined || nowMs > lastReply.atMs + lastReply.periodMs + lateMs
    const periodMs = isLate ? usualMs : Math.min(usualMs, this.#dueInMs(node, nowMs))
    mark.lastReply = { atMs: nowMs, periodMs }
    return periodMs
  }

  /**
   * Call the result when the report has been recorded or has failed. A worker sends one report at a time, so a failure may be
   * queued behind this one. Only a report that began after a heartbeat has all that the heartbeat vouches for.
   */
  reporting(node: string): (outcome: 'recorded' | 'failed') => void {
    const mark = this.#of(node)
    const { vouchedMs } = mark
    mark.reportsInFlight++
    return (outcome) => {
      mark.reportsInFlight--
      if (outcome === 'recorded') this.#advance(node, mark, vouchedMs)
      else Object.assign(mark, { vouchedMs: mark.untilMs, lastReply: undefined })
    }
  }

  forget(node: string): void {
    this.#nodes.delete(node)
    this.#requested.delete(node)
  }

  /** A gap takes back nothing that a heartbeat has vouched for, so a task that has passed its monitor period stays passed. */
  #recordGaps(mark: Watermark, reported: ObservationGaps, nowMs: number): void {
    const { gaps: was = noGaps, vouchedMs } = mark
    if (reported.size + was.size === 0) return
    const omitted = stillOmitted(mark, reported, nowMs)
    const gaps = new Map([...reported, ...[...was].filter(([task]) => omitted.has(task))])
    mark.omitted = omitted
    const earliestMs = vouchedMs > this.assumedUntilMs ? vouchedMs : Number.NEGATIVE_INFINITY
    mark.gaps = new Map(
      Array.from(gaps, ([task, gap]) => [task, { ...gap, sinceMs: was.get(task)?.sinceMs ?? Math.max(gap.sinceMs, earliestMs) }]),
    )
    if (gaps.size !== was.size || [...gaps].some(([task, gap]) => hasChanged(was.get(task), gap))) this.#onReached()
  }

  #dueInMs(node: string, nowMs: number): number {
    let firstMs = Number.POSITIVE_INFINITY
    for (const atMs of this.#requested.get(node) ?? []) firstMs = Math.min(firstMs, atMs)
    // A millisecond for each waiting node bounds the extra heartbeats at 1,000 a second. Timers may fire a millisecond early.
    return Math.max(intervalMinMs, this.#requested.size, Math.ceil(firstMs - nowMs) + 2)
  }

  #advance(node: string, mark: Watermark, toMs: number): void {
    mark.untilMs = Math.max(mark.untilMs, toMs)
    const times = this.#requested.get(node)
    if (times === undefined) return
    const { size } = times
    for (const atMs of times) if (atMs <= mark.untilMs) times.delete(atMs)
    if (times.size === 0) this.#requested.delete(node)
    if (times.size < size) this.#onReached()
  }

  #of(node: string): Watermark {
    const untilMs = this.assumedUntilMs
    const mark = this.#nodes.get(node) ?? { untilMs, vouchedMs: untilMs, reportsInFlight: 0, lastReply: undefined }
    this.#nodes.set(node, mark)
    return mark
  }
}

/** A worker omits the gap of a task that has ended. The gap stays until that end is in the tables, or the task would seem to have passed. */
function stillOmitted(
  { gaps = noGaps, omitted, untilMs }: Watermark,
  reported: ObservationGaps,
  nowMs: number,
): ReadonlyMap<string, number> {
  const tasks = [...gaps.keys()].filter((task) => !reported.has(task))
  return new Map(tasks.map((task) => [task, omitted?.get(task) ?? nowMs] as const).filter(([, sinceMs]) => sinceMs > untilMs))
}

/** The worker has measured the ages at some time between the leader's last reply and now. Each gap gets the wider bounds. */
function gapsOf({ gaps }: ObservationReport, repliedAtMs: number, nowMs: number): ObservationGaps {
  if (gaps.length === 0) return noGaps
  return new Map(
    gaps.flatMap(({ tasks, beganAgoMs, endedAgoMs, why }) => {
      const gap = { sinceMs: repliedAtMs - beganAgoMs, ...(endedAgoMs !== undefined && { untilMs: nowMs - endedAgoMs }), why }
      return tasks.map((task) => [task, gap] as const)
    }),
  )
}

/** The end of one gap varies a little from heartbeat to heartbeat, with the time in transit. */
function hasChanged(was: ObservationGap | undefined, { untilMs }: ObservationGap): boolean {
  if (was === undefined) return true
  return was.untilMs === undefined || untilMs === undefined ? was.untilMs !== untilMs : untilMs > was.untilMs + lateMs
}
