/** Reads a streaming RPC from the leader, and reconnects after elections and broken connections. */
import { whenAborted } from '../../base/async/abort.js'
import { backoffMs } from '../../base/backoff.js'
import { pause } from '../../base/pause.js'
import { retryClassOf } from '../../base/retry.js'
import { queueMarkMs } from '../../protocol/contract/apps/queues.js'
import type { HolderDeps } from './deps.js'

/**
 * A stream counts as dead after this long without an item. One that passes through a paused manager stays open, but does not even
 * deliver the periodic heartbeats ("marks").
 */
const silenceMs = 2.5 * queueMarkMs

/**
 * Opens the stream again whenever it ends, breaks or goes silent. Resolves when the signal aborts.
 * @throws the stream's error, if a retry would not help
 */
export async function followStream<Item>(
  { clock, random }: HolderDeps,
  signal: AbortSignal,
  open: (signal: AbortSignal) => AsyncIterable<Item>,
  take: (item: Item) => void,
): Promise<void> {
  for (let retries = 0; !signal.aborted; retries++) {
    const stream = new AbortController()
    const unlisten = whenAborted(signal, () => stream.abort())
    let lastItemMs = clock.now()
    const cancel = clock.every(queueMarkMs / 2, () => clock.now() - lastItemMs > silenceMs && stream.abort())
    try {
      for await (const item of open(stream.signal)) {
        lastItemMs = clock.now()
        retries = 0
        take(item)
      }
    } catch (error) {
      if (!stream.signal.aborted && retryClassOf(error) === undefined) throw error
    } finally {
      cancel()
      unlisten()
    }
    await pause(clock, backoffMs(retries, { firstMs: 50, maxMs: 500 }, random), signal)
  }
}
