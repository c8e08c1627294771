/**
 * Implements `peer.endpoints` in the app when the peer runs in a worker thread. The app makes its own connections to services. It
 * caches the routes and endpoints, and fetches them again when a counter in shared memory shows a change.
 */
import { whenAborted } from '../../base/async/abort.js'
import { systemClock, systemRandom } from '../../base/system.js'
import type { Endpoint, Endpoints } from '../../protocol/contract/networks.js'
import { Catalog } from '../../runtime/discovery/index.js'
import { ServiceClients } from '../../runtime/ingress/app/service-clients.js'
import { sharedCells } from './protocol.js'
import type { RemoteCaller } from './remote-caller.js'
import type { ThreadHandle } from './thread.js'

/** The limit on cached endpoint lists. It is needed because the HTTP agent looks up every host name that the app calls. */
const listedMax = 1_000

export function remoteEndpoints(thread: ThreadHandle, caller: RemoteCaller, clients: ServiceClients): Endpoints {
  return {
    list: (filter) => (thread.ended.aborted ? [] : thread.callSync('endpoints', filter)),
    watch: ({ signal, ...filter } = {}) =>
      caller.read(signal, (id, over) => caller.unlessStopped(thread.channel.call('watchEndpoints', { id, filter }, over))),
    pick: (service: string) => clients.pick(service),
    address: (service: string, port) => clients.address(service, port),
    agent: () => clients.agent(),
    dispatcher: () => clients.dispatcher(),
  }
}

export function remoteClients(thread: ThreadHandle): ServiceClients {
  const { channel, cells } = thread
  const catalog = new Catalog()
  const listed = new Map<string, readonly Endpoint[]>()
  const seen = { catalog: -1, endpoints: -1 }
  let silentNodes: ReadonlySet<string> = new Set()
  const ifChanged = (what: keyof typeof seen, read: () => void): void => {
    const version = Atomics.load(cells, sharedCells[what])
    if (version !== seen[what] && !thread.ended.aborted) read()
    seen[what] = version
  }
  const clients = new ServiceClients({
    catalog,
    clock: systemClock,
    random: systemRandom,
    refresh() {
      ifChanged('catalog', () => catalog.apply(thread.callSync('catalog')))
      ifChanged('endpoints', () => {
        listed.clear()
        silentNodes = thread.callSync('silentNodes')
      })
    },
    listed(service) {
      if (listed.size >= listedMax) listed.clear()
      if (!listed.has(service) && !thread.ended.aborted) listed.set(service, thread.callSync('endpoints', { service }))
      return listed.get(service) ?? []
    },
    silentNodes: () => silentNodes,
    openGateway: () => channel.call('openGateway'),
    openAddress: (address) => channel.call('openAddress', address),
    countRequests: (byTask) => void channel.notify('countRequests', byTask),
  })
  whenAborted(thread.ended, () => clients.pool.stop())
  return clients
}
