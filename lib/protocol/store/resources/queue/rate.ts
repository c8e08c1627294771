/**
 * A queue's rate limit: at most `rateMax` jobs start within a sliding window. The start times are stored in the replicated queue
 * record, so a new leader continues the count. Pure.
 */
import { defaultRateWindowMs, type QueueRecord } from '../../../../model/apps/queue.js'

/**
 * The window is divided into this many buckets. Starts within one bucket share an entry, with the time of the last. So the rate
 * is never exceeded, and a job waits at most one bucket too long. More buckets would enlarge the queue's record.
 */
const bucketCount = 50

const windowOf = ({ settings }: QueueRecord): number => settings.rateWindowMs ?? defaultRateWindowMs

function recent(record: QueueRecord, nowMs: number) {
  return (record.starts ?? []).filter(([atMs]) => atMs + windowOf(record) > nowMs)
}

/** How many more jobs the rate lets start now. Negative after the rate was lowered. */
export function startsLeft(record: QueueRecord, nowMs: number): number {
  const { rateMax } = record.settings
  return rateMax === undefined
    ? Number.POSITIVE_INFINITY
    : recent(record, nowMs).reduce((left, [, count]) => left - count, rateMax)
}

/** When `startsLeft` grows next. */
export function moreStartsAtMs(record: QueueRecord | undefined, nowMs: number): number {
  if (record?.starts === undefined) return Number.POSITIVE_INFINITY
  return (recent(record, nowMs)[0]?.[0] ?? Number.POSITIVE_INFINITY) + windowOf(record)
}

export function withStarts(record: QueueRecord, nowMs: number, count: number): QueueRecord {
  const [starts, bucketMs] = [recent(record, nowMs), windowOf(record) / bucketCount]
  const last = starts.at(-1)
  if (last === undefined || Math.floor(last[0] / bucketMs) < Math.floor(nowMs / bucketMs))
    return { ...record, starts: [...starts, [nowMs, count]] }
  return { ...record, starts: starts.with(-1, [Math.max(last[0], nowMs), last[1] + count]) }
}
