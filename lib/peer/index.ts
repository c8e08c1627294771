/**
 * peer: the composition root. `createPeer` wires the lower layers into one running member of a cluster, and bootstraps or joins
 * that cluster. `connect` creates a client that uses a cluster without becoming one of its nodes.
 *
 * May import: all lower layers. Must never know: the command line.
 * @module
 */
export { type ConnectOptions, connect } from './connect.js'
export { createPeer } from './create-peer.js'
export {
  type DashboardAccess,
  type DashboardHandler,
  type DashboardHandlerOptions,
  dashboardHandler,
} from './dashboard-handler.js'
export type { PeerOptions } from './options.js'
export { createPeerOver } from './peer.js'
export { queueMetrics } from './queue-metrics.js'
export { type ServedDashboard, serveDashboard } from './serve-dashboard.js'
export type { Dashboard, Metrics, Peer, PeerEvents } from './types.js'
