/**
 * peer: the composition root. Wires everything below into one running peer, and founds or joins its cluster.
 *
 * May import: all lower layers. Must never know: the command line.
 * @module
 */
export { type ConnectOptions, connect } from './connect.js'
export type { PeerOptions } from './options.js'
export { createPeer, createPeerOver } from './peer.js'
export { type ServedDashboard, serveDashboard } from './serve-dashboard.js'
export type { Dashboard, Metrics, Peer, PeerEvents } from './types.js'
