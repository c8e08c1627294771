import { Socket } from 'node:net'
import type { Duplex } from 'node:stream'

/** A connection that one side has closed is dropped after this long without traffic. Fully open connections may idle for ever. */
const halfClosedIdleMs = 120_000

/** Passes bytes both ways, with backpressure. An end passes as an end, and a failure as a reset. */
export function splice(a: Duplex, b: Duplex): void {
  forward(a, b)
  forward(b, a)
}

function forward(from: Duplex, to: Duplex): void {
  const resume = (): Duplex => from.resume()
  from.on('data', (chunk: Buffer) => {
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
    if (!isFinished(from, to)) reset(to)
  }
  from.on('end', ended).on('close', closed).on('error', ignore).resume()
  if (from.readableEnded) ended()
  if (from.destroyed) closed()
}

function isFinished(stream: Duplex, other: Duplex): boolean {
  return stream.readableEnded && other.readableEnded && stream.writableLength === 0
}

/** Closes a connection so that the other end sees an error. It could take an orderly close for the end of a complete answer. */
export function reset(stream: Duplex): void {
  // Node can reset only a plain TCP socket that is not being shut down.
  if (stream instanceof Socket && !('encrypted' in stream) && stream.writable && !stream.connecting) stream.resetAndDestroy()
  else stream.destroy()
}

/** For the `error` event of a stream whose `close` event is handled. */
export function ignore(): void {}
