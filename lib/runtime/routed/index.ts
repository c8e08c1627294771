/**
 * routed: connects this node's containers to those of other nodes, for networks on which an address works everywhere.
 *
 * The leader sends a plan of subnets, blocks and peers. `router` keeps a WireGuard device, routes and firewall rules equal to that
 * plan, and tells the leader what works. The kernel or wireguard-go carries the packets, so they flow without the peer.
 * Only `routed-networks` is loaded until the cluster has a routed network.
 *
 * May import: base, storage, model, drivers. Must never know: the store, Raft, who leads.
 * @module
 */
export { RoutedNetworks, removeRoutesOf } from './routed-networks.js'
