/**
 * Pipes two connections into each other (a splice), such as a client's and a task's. It records when data last flowed, so that
 * connection draining can tell idle connections from busy ones.
 */
import { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import type { ConnectionActivity } from './drain-rules.js'

/** A connection that one side has closed is dropped after this long without traffic. Fully open connections may idle for ever. */
const halfClosedIdleMs = 120_000

/** When a byte last passed, for both ends of each splice. */
const traffic = new WeakMap<Duplex, Traffic>()

interface Traffic {
  readonly ends: readonly Duplex[]
  atMs: number
  /** The end that sent last, and the last two times at which the sender changed. */
  sender: Duplex | undefined
  senderChangedAtMs: number
  previousChangeAtMs: number
}

/** Passes bytes both ways, with backpressure. An end passes as an end, and a failure as a reset. */
export function splice(a: Duplex, b: Duplex): void {
  const last = {
    ends: [a, b],
    atMs: performance.now(),
    sender: undefined,
    senderChangedAtMs: -Infinity,
    previousChangeAtMs: -Infinity,
  }
  traffic.set(a, last).set(b, last)
  forward(a, b, last)
  forward(b, a, last)
}

/** Splices the two once `upstream` has connected, and calls `accept` just before. Until then either one fails with the other. */
export function spliceOnConnect(stream: Duplex, upstream: Duplex, accept: () => void): void {
  const abandon = (): unknown => upstream.destroy()
  stream.on('close', abandon)
  upstream.on('error', (error) => stream.destroy(error))
  upstream.on('connect', () => {
    accept()
    splice(stream.off('close', abandon), upstream)
  })
}

/**
 * `silentMs` is the time since the last byte. `exchangeMs` is the time since the second-last change of sender, which keeps
 * growing during a one-way transfer. A connection counts as a busy transfer before its splice, and while bytes wait for a slow
 * reader.
 */
export function activityOf(stream: Duplex): ConnectionActivity {
  const last = traffic.get(stream)
  if (last === undefined || last.ends.some((end) => end.writableLength > 0)) return { silentMs: 0, exchangeMs: Infinity }
  const nowMs = performance.now()
  return { silentMs: nowMs - last.atMs, exchangeMs: nowMs - last.previousChangeAtMs }
}

function forward(from: Duplex, to: Duplex, last: Traffic): void {
  const resume = (): Duplex => from.resume()
  from.on('data', (chunk: Buffer) => {
    last.atMs = performance.now()
    if (last.sender !== from) {
      last.sender = from
      last.previousChangeAtMs = last.senderChangedAtMs
      last.senderChangedAtMs = last.atMs
    }
    if (to.write(chunk)) return
    from.pause()
    to.once('drain', resume)
  })
  const ended = (): void => {
    // Closing a finished socket at once saves a system call and a turn of the event loop.
    if (isFinished(to, from) && to instanceof Socket && !('encrypted' in to)) to.destroy()
    else to.end()
    if (!to.readableEnded && from instanceof Socket) from.setTimeout(halfClosedIdleMs, () => from.destroy())
  }
  const closed = (): void => {
    if (!isFinished(from, to)) resetConnection(to)
  }
  from.on('end', ended).on('close', closed).on('error', ignoreError).resume()
  if (from.readableEnded) ended()
  if (from.destroyed) closed()
}

function isFinished(stream: Duplex, other: Duplex): boolean {
  return stream.readableEnded && other.readableEnded && stream.writableLength === 0
}

/** Closes a connection so that the other end sees an error. It could take an orderly close for the end of a complete response. */
export function resetConnection(stream: Duplex): void {
  // Node can reset only a plain TCP socket that is not being shut down.
  if (stream instanceof Socket && !('encrypted' in stream) && stream.writable && !stream.connecting) stream.resetAndDestroy()
  else stream.destroy()
}

/** For the `error` event of a stream whose `close` event is handled. */
export function ignoreError(): void {}

/** A listener that destroys the stream whose event it gets. */
export function destroyStream(this: Duplex): void {
  this.destroy()
}
