/**
 * Node keeps a signal of `AbortSignal.any` alive for as long as it has a listener. A killed peer never removes its listeners, so
 * each seed would leave its whole cluster in memory. This substitute is reachable only from its sources.
 */
import { setMaxListeners } from 'node:events'

function any(sources: readonly AbortSignal[]): AbortSignal {
  const controller = new AbortController()
  const abort = (): void => {
    for (const source of sources) source.removeEventListener('abort', abort)
    controller.abort(sources.find(({ aborted }) => aborted)?.reason)
  }
  setMaxListeners(0, ...sources)
  for (const source of sources) source.addEventListener('abort', abort)
  if (sources.some(({ aborted }) => aborted)) abort()
  return controller.signal
}

export async function withCollectableSignals<T>(work: () => Promise<T>): Promise<T> {
  const original = AbortSignal.any
  AbortSignal.any = any
  try {
    return await work()
  } finally {
    AbortSignal.any = original
  }
}
