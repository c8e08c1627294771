/** The tracing channels of `node:diagnostics_channel`. See docs/guides/job-progress.md. */
import { type TracingChannel, tracingChannel } from 'node:diagnostics_channel'
import type { AddTrace, AttemptTrace } from './types.js'

export const addChannel = tracingChannel<unknown, AddTrace>('skein.queue.add')
export const attemptChannel = tracingChannel<unknown, AttemptTrace>('skein.queue.attempt')

/** Without a subscriber, this only calls `action`. */
export function traced<Trace extends object, T>(
  channel: TracingChannel<unknown, Trace>,
  traceOf: () => Trace,
  action: () => T,
): T | Promise<Awaited<T>> {
  const { start, end, asyncStart, asyncEnd, error } = channel
  const isWatched =
    start.hasSubscribers || end.hasSubscribers || asyncStart.hasSubscribers || asyncEnd.hasSubscribers || error.hasSubscribers
  // An async function also turns a throw into a rejection, so every trace ends with `asyncEnd`.
  return isWatched ? (channel.tracePromise(async () => await action(), traceOf()) as unknown as Promise<Awaited<T>>) : action()
}
