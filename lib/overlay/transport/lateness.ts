/** Timeouts that allow for a stall of the local event loop, so that a busy process does not blame its peers. */
import type { Clock } from '../../base/clock.js'
import { SkeinError } from '../../base/errors.js'

/** A timer this late means that the event loop stalled. */
const lateMs = 50
/** Extra delay for a late timer, long enough for one pass over the sockets. */
const graceMs = 50

/**
 * Runs `callback` after `delayMs` and returns a cancel function. After a stall Node runs expired timers before it reads sockets, so a
 * late timer first waits for pending replies to be read. With a 300 ms stall, 20 of 20 timeouts were false without this wait, and
 * none with it.
 */
export function stallTolerantTimeout(clock: Clock, delayMs: number, callback: () => void): () => void {
  const dueMs = clock.now() + delayMs
  let cancel = clock.after(delayMs, () => {
    if (clock.now() - dueMs <= lateMs) callback()
    else cancel = clock.after(graceMs, callback)
  })
  return () => cancel()
}

export function noResponseError(what: string, timeoutMs: number): SkeinError {
  return new SkeinError('ERR_SKEIN_TIMEOUT', `${what}: no response within ${timeoutMs} ms`, { what, timeoutMs })
}

export interface SilenceView {
  readonly nowMs: number
  /** When this check should have run. */
  readonly dueMs: number
  /** When data last arrived from the other end. */
  readonly heardMs: number
  readonly silentAfterMs: number
}

/**
 * Decides whether a connection has timed out (`silent`) or not (`heard`). `late` means that this process stalled, and must read
 * its sockets before it decides.
 */
export function evaluateSilence({ nowMs, dueMs, heardMs, silentAfterMs }: SilenceView): 'heard' | 'late' | 'silent' {
  if (nowMs - heardMs < silentAfterMs) return 'heard'
  return nowMs - dueMs > lateMs ? 'late' : 'silent'
}

const stalled = new WeakSet<object>()

/** Marks the error of a dial that was given up after TCP had connected. The port is open then, whatever else is wrong. */
export function stalledAfterConnect(error: Error): Error {
  stalled.add(error)
  return error
}

export function hasStalledAfterConnect(error: unknown): boolean {
  return error instanceof Error && stalled.has(error)
}
