/** The tracing channels of `node:diagnostics_channel`. See docs/guides/queues/progress.md. */
import { type TracingChannel, tracingChannel } from 'node:diagnostics_channel'
import type { AddTrace, AttemptTrace } from './types.js'

export const addChannel = tracingChannel<object, AddTrace>('skein.queue.add')
export const attemptChannel = tracingChannel<object, AttemptTrace>('skein.queue.attempt')

/** Without a subscriber, this only calls `action`. */
export function traced<Trace extends object, T>(
  channel: TracingChannel<object, Trace>,
  traceOf: () => Trace,
  action: () => T,
): T | Promise<Awaited<T>> {
  // An async function also turns a throw into a rejection, so every trace ends with `asyncEnd`.
  return channel.hasSubscribers ? channel.tracePromise(async (): Promise<Awaited<T>> => await action(), traceOf()) : action()
}
