/**
 * Routed networks give each container an address that works from every node, like Swarm's overlay networks, over WireGuard.
 *
 * The leader sends each node a plan: the networks' subnets, each node's blocks of addresses, and the WireGuard peers. `router`
 * keeps the device, routes and firewall rules equal to that plan, and reports what works. The kernel or wireguard-go carries the
 * packets, so they flow even while the skein peer is down. Only `routed-networks` is loaded until the cluster has a routed
 * network.
 *
 * May import: base, storage, model, drivers. Must never know: the store, Raft, who leads.
 * @module
 */
export { RoutedNetworks, removeRoutesOf } from './routed-networks.js'
