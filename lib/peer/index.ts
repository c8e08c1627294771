/**
 * peer: the composition root. Wires everything below into one running peer, or into a client of a cluster, and decides nothing.
 *
 * May import: everything below it. Must never know: the command line.
 * @module
 */
export { writeBackup } from './client/backup-file.js'
export { connect } from './client/client.js'
export { type RestoredCluster, type RestoreOptions, restoreBackup } from './offline/restore.js'
export type { PeerOptions } from './options.js'
export { createPeer, createPeerOver } from './peer.js'
export type { Client, Dashboard, Metrics, Peer, PeerEvents, PeerNetwork } from './types.js'
