/** Ends a connection that was opened only to see whether a port accepts it. */

import type { Duplex } from 'node:stream'
import { realTimers } from '../timers.js'

/**
 * Closing at once would reset the connection if the server sends a greeting, or if a proxy is in between. That crashes a server
 * that does not handle socket errors. So this ends its own side, discards what arrives, and gives the server `lingerMs` to close.
 * Resolves when the connection is closed, and never rejects.
 */
export function endProbe(stream: Duplex, lingerMs = 5_000): Promise<void> {
  if (stream.destroyed) return Promise.resolve()
  const timer = realTimers.setTimeout(() => stream.destroy(), lingerMs).unref()
  const closed = new Promise<void>((resolve) => stream.on('error', () => {}).on('close', () => resolve()))
  stream.resume().end()
  return closed.finally(() => realTimers.clearTimeout(timer))
}
