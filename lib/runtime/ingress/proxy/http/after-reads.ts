/**
 * Defers work until the event loop has read from all sockets. Batching the proxy's writes takes much less CPU time than
 * interleaving them with reads.
 */

const waiting: (() => void)[] = []

/** `work` must not throw. */
export function afterReads(work: () => void): void {
  if (waiting.push(work) === 1) setImmediate(runAll)
}

function runAll(): void {
  for (const work of waiting.splice(0)) work()
}
