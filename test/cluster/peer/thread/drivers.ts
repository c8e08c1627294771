// The drivers module for test peers with `thread: true`. Task functions run in the peer's worker thread, so `crashOnRequest` can
// crash that thread.
import { once } from 'node:events'
import { BroadcastChannel } from 'node:worker_threads'
import { inlineDriver } from '../../../../lib/runtime/drivers/inline/inline-driver.js'
import { processDriver } from '../../../../lib/runtime/drivers/process/process-driver.js'

const crashOnRequest = async (): Promise<void> => {
  await once(new BroadcastChannel('crash') as unknown as EventTarget, 'message')
  setImmediate(() => {
    throw new Error('a fault in a driver')
  })
}

// biome-ignore lint/style/noDefaultExport: the option `drivers` reads the default export
export default [processDriver(), inlineDriver({ functions: { crashOnRequest } })]
