/**
 * ingress: carries connections from any node to the tasks of a service.
 *
 * - `peer/` runs in the peer. It holds the catalog, reserves ports for tasks, and starts and watches the proxy.
 * - `proxy/` runs in the proxy's process. It listens, chooses a task, and passes the bytes, also through tunnels.
 * - `app/` runs for the app that embeds the peer: the clients of `peer.endpoints`, which connect to tasks or to the proxy.
 *
 * The files beside this one lie between these sides. `start-proxy` starts the program `skein-proxy`, which must lie next to it.
 * `find-proxies` reaches the proxies that have outlived an earlier peer.
 *
 * May import: base, model, wire, discovery, contract, drivers, agent, overlay/transport. Must never know: the store, Raft, who leads.
 * @module
 */
export { persistentProxiesOf } from './find-proxies.js'
export { Ingress } from './peer/ingress.js'
