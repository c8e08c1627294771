/**
 * Implements `connect` with `thread: true`. The connections and lease renewals run in a worker thread. The returned client stays
 * in the app's thread with the app's handlers, and forwards its calls.
 */
import { whenAborted } from '../../base/async/abort.js'
import type { Client } from '../../protocol/contract/cluster.js'
import { AppSide } from '../client/app-side.js'
import { type ClientOptions, checkConnect } from '../client/connect.js'
import { RemoteCaller } from './remote-caller.js'
import { ThreadHandle } from './thread.js'

export async function connectInThread(url: string, o: ClientOptions, hangMs: number): Promise<Client> {
  const thread = new ThreadHandle(checkConnect(url, o), { hangMs, hasLogger: o.logger !== undefined })
  thread.channel.serve({ run: async () => await o.reread?.() })
  const start = { url, discover: o.discover === true, rereads: o.reread !== undefined }
  const started = thread.requireSharedClock().then(() => thread.channel.call('startClient', start, o.signal))
  const self = await started.catch(async (error: unknown) => {
    await thread.close()
    throw error
  })
  const app = new AppSide({ ...new RemoteCaller(thread).makeDeps(), self: () => self })
  const stop = async (): Promise<void> => {
    o.signal?.removeEventListener('abort', stop)
    await app.stop(thread.ended)
    await app.finishCalls(o.signal)
    await thread.channel.notify('stop')
    await thread.close()
  }
  whenAborted(o.signal, stop)
  // Stop in a microtask, so that the app's signals abort first, with the lost lease as their reason.
  whenAborted(thread.ended, () => void Promise.resolve().then(stop))
  return app.asClient(stop)
}
