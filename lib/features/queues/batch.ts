/** Helpers that batch queue operations into requests to the leader, within the limits on items and bytes. */

import { queueMicrotask, realTimers } from '../../base/timers.js'
import { transactionBytesMax } from '../../model/apps/kv.js'
import { jobsPerCommand } from '../../model/apps/queue.js'
import type { RequestWeight } from './input.js'

/** Runs `callback` after the promises that can settle now, without the delay of a timer. */
export function afterMicrotasks(callback: () => void): void {
  queueMicrotask(() => realTimers.nextTick(callback))
}

/** How many of the parts from `from` on fit into one request. The first always does. */
export function countFitting(parts: readonly RequestWeight[], from = 0): number {
  let [items, bytes] = [0, 0]
  for (let at = from; at < parts.length; at++) {
    items += (parts[at] as RequestWeight).items
    bytes += (parts[at] as RequestWeight).bytes
    if (at > from && (items > jobsPerCommand || bytes > transactionBytesMax)) return at - from
  }
  return parts.length - from
}
