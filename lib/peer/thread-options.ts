import { dayMs } from '../base/clock.js'
import { invalidOption } from '../protocol/contract/call-options.js'

/** Options for running a peer or a client in a worker thread. */
export interface ThreadOptions {
  /**
   * Runs links, Raft, storage and the renewal of leases in a worker thread, so an app that blocks its event loop loses nothing.
   * Handlers stay with the app. See docs/guides/thread-mode.md. Default false.
   */
  readonly thread?: boolean | undefined
  /**
   * With `thread`, an app whose event loop is blocked for this many milliseconds loses its leases and announcements, and fails
   * /livez. From 1,000 to a day. Default 60,000.
   */
  readonly hangMs?: number | undefined
}

/** Undefined without a thread. @throws {SkeinError} ERR_SKEIN_INVALID_OPTION */
export function hangMsOf(o: ThreadOptions | undefined): number | undefined {
  const { thread, hangMs } = o ?? {}
  if (thread !== undefined && typeof thread !== 'boolean')
    throw invalidOption('thread', `thread: expected true or false, got ${typeof thread}`, thread)
  if (hangMs === undefined) return thread ? 60_000 : undefined
  if (!Number.isInteger(hangMs) || hangMs < 1_000 || hangMs > dayMs)
    throw invalidOption('hangMs', `hangMs: expected whole milliseconds from 1000 to ${dayMs}`, hangMs)
  if (thread === undefined)
    throw invalidOption('hangMs', 'hangMs: needs thread: true; without a thread, leaseMs limits a hung app', hangMs)
  return thread ? hangMs : undefined
}
