/**
 * Ingress forwards connections from any node to the tasks of a service, like Swarm's routing mesh. Each node's proxy is a
 * separate process, which can outlive its peer.
 *
 * - `peer/` runs in the peer. It holds the catalog (the leader's list of services and tasks), reserves ports for tasks, and
 * supervises the proxy.
 * - `proxy/` runs in the proxy. It accepts connections, chooses a task, and relays the bytes, through a tunnel if the task is on
 * another node.
 * - `app/` runs in an app that embeds the peer: the clients of `peer.endpoints`.
 *
 * The files in this folder connect these sides. `start-proxy` starts the program `skein-proxy`, which must be next to it.
 * `find-proxies` reconnects to the proxies of an earlier peer.
 *
 * May import: base, storage, model, wire, discovery, contract, drivers, agent, overlay/transport. Must never know: the store, Raft, who leads.
 * @module
 */
export { persistentProxiesOf } from './find-proxies.js'
export { Ingress } from './peer/ingress.js'
