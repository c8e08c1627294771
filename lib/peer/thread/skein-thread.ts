/** The entry point of the worker thread in which a peer or client runs with `thread: true`. */
import { workerData } from 'node:worker_threads'
import { settlesWithin } from '../../base/pause.js'
import { systemClock } from '../../base/system.js'
import { clientParts } from '../client/connect.js'
import { ThreadHost } from './host.js'
import type { ThreadData } from './protocol.js'

/** How long to wait for a blocked app before reconnecting with the last known URL, so that the app cannot hold up a failover. */
const rereadMs = 200

export function serve(): void {
  const data = workerData as ThreadData
  if (data.nodeOptions !== undefined) process.env.NODE_OPTIONS = data.nodeOptions
  const host = new ThreadHost(data)
  host.start()
  host.channel.serve({
    async startPeer(start, signal) {
      const { HostedPeer } = await import('./hosted-peer.js')
      return await new HostedPeer(host).start(start, signal)
    },
    async startClient({ url, discover, rereads }, signal) {
      const { links, choice, deps, open } = clientParts(
        { clock: systemClock },
        url,
        rereads ? rereader(host) : undefined,
        host.logger,
      )
      host.serveCluster(deps)
      host.channel.serve({ stop: () => links.stop() })
      await open(signal)
      if (discover) void links.discoverManagers(choice)
      return deps.self()
    },
  })
}

/**
 * Returns a function that runs the app's `reread` callback to get a fresh connection URL. It waits for as long as the app
 * responds to pings.
 */
function rereader({ channel }: ThreadHost): () => Promise<string> {
  let pending: Promise<string | undefined> | undefined
  let pinged: Promise<void> | undefined
  const ping = (): Promise<void> => (pinged ??= channel.notify('ping').finally(() => (pinged = undefined)))
  return async () => {
    pending ??= channel.call('run', 'reread').finally(() => (pending = undefined))
    const url = pending
    while (!(await settlesWithin(url, systemClock, rereadMs)))
      if (!(await settlesWithin(ping(), systemClock, rereadMs))) throw new Error('the app is blocked')
    return (await url) as string
  }
}
