/**
 * ingress: carries connections from any node to the tasks of a service. `proxy/` and `tunnel/` run in a process of their own.
 *
 * May import: base, model, wire, discovery, contract, drivers, agent, overlay/transport. Must never know: the store, Raft, who leads.
 * @module
 */
export { Ingress } from './peer/ingress.js'
