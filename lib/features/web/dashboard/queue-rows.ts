/** Converts job queues, jobs and schedules to the rows that the dashboard's server sends to the browser. */

import { inspect } from 'node:util'
import { plainText } from '../../../model/tasks/log-text.js'
import { namespaceOf, qualifiedName } from '../../../model/tenants/namespace.js'
import type { QueueSchedule } from '../../../protocol/contract/apps/job-schedules.js'
import type { QueueJob, QueueJobSummary, QueueStatus, QueueTotals } from '../../../protocol/contract/apps/queues.js'
import type { JobDetails, JobRow, QueueRow, ScheduleRow, Throughput } from './protocol.js'

/** Throughput is the average over this time. */
const windowMs = 10_000
/** A megabyte of nested data can become many megabytes of text. */
const textCharsMax = 100_000

/** The cluster keeps only totals, so throughput is the difference between two readings. */
export class QueueMeter {
  #readings: { readonly atMs: number; readonly totals: ReadonlyMap<string, QueueTotals> }[] = []

  rowsOf({ items, stale }: { readonly items: readonly QueueStatus[]; readonly stale: boolean }, atMs: number): QueueRow[] {
    const recent = this.#readings.filter((each, at, all) => atMs - each.atMs <= windowMs || at === all.length - 1)
    const first = stale ? undefined : recent[0]
    this.#readings = stale ? [] : [...recent, { atMs, totals: new Map(items.map((queue) => [idOf(queue), queue.totals])) }]
    return items.map((queue) => ({
      id: idOf(queue),
      name: qualifiedName(queue, queue.name),
      ...stateOf(queue, stale),
      counts: queue.counts,
      schedules: queue.schedules ?? 0,
      oldestWaitingMs: queue.oldestWaitingMs,
      oldestBlockedMs: queue.oldestBlockedMs ?? 0,
      workers: stale ? undefined : queue.workers,
      throughput: first && throughputOf(first.totals.get(idOf(queue)), queue.totals, atMs - first.atMs),
    }))
  }
}

export function jobRow({ id, state, group, attempts, at, errors, progress }: QueueJobSummary): JobRow {
  const error = errors.at(-1)?.message
  return { id, state, group, attempts, atMs: at.getTime(), error: error && plainText(error), progress: progressOf(progress) }
}

export function scheduleRow(schedule: QueueSchedule): ScheduleRow {
  const { id, cron, timezone, everyMs = 0, nextAt, isDelayed, runs, runsMax, skipped, lastJob } = schedule
  return {
    id,
    timing: cron === undefined ? `every ${(everyMs / 1_000).toLocaleString('en')} s` : `${cron} (${timezone})`,
    nextAtMs: nextAt?.getTime(),
    isDelayed,
    runs: runsMax === undefined ? String(runs) : `${runs} of ${runsMax}`,
    skipped,
    lastJob,
  }
}

export function jobDetails(job: QueueJob): JobDetails {
  const { priority, attemptsMax, node, addedAt, data, result, errors, logs, dependencies, dependents } = job
  return {
    ...jobRow(job),
    dependencies,
    dependents,
    logs: logs.map(plainText),
    priority,
    attemptsMax,
    node,
    addedAtMs: addedAt.getTime(),
    data: textOf(data),
    result: result === undefined ? undefined : textOf(result),
    errors: errors
      .map(({ at, message, stack, ...error }) => ({
        ...error,
        message: plainText(message),
        ...(stack && { stack: plainText(stack) }),
        atMs: at.getTime(),
      }))
      .reverse(),
  }
}

function progressOf(value: unknown): JobRow['progress'] {
  if (value === undefined) return undefined
  const percent = typeof value === 'number' && value >= 0 && value <= 100 ? value : undefined
  return { text: percent === undefined ? textOf(value) : String(Math.round(percent * 10) / 10), percent }
}

function idOf(queue: QueueStatus): string {
  return `${namespaceOf(queue)}/${queue.name}`
}

function stateOf({ isPaused, counts, workers }: QueueStatus, isStale: boolean): Pick<QueueRow, 'state' | 'tone'> {
  if (isPaused) return { state: 'paused', tone: 'warn' }
  if (isStale) return { state: 'unknown', tone: 'off' }
  if (workers > 0) return { state: 'running', tone: 'ok' }
  return { state: 'no worker', tone: counts.waiting > 0 ? 'warn' : 'off' }
}

/** Undefined if the totals have started again, as they do after a queue was emptied. */
function throughputOf(was: QueueTotals | undefined, now: QueueTotals, elapsedMs: number): Throughput | undefined {
  const rateOf = (name: keyof QueueTotals): number => (1_000 * (now[name] - (was?.[name] ?? 0))) / elapsedMs
  const rates = { added: rateOf('added'), completed: rateOf('completed'), failed: rateOf('failed') }
  return Object.values(rates).every((rate) => rate >= 0) ? rates : undefined
}

/** Unlike JSON, this tells dates and bytes from strings. */
function textOf(value: unknown): string {
  const text = inspect(value, {
    depth: null,
    maxArrayLength: 1_000,
    maxStringLength: textCharsMax,
    breakLength: 60,
    colors: false,
  })
  return text.length <= textCharsMax ? text : `${text.slice(0, textCharsMax)}\n… truncated; skein queue inspect prints all of it`
}
