/**
 * overlay/gossip: eventually consistent tables, through which peers share data such as task endpoints without the leader. Each
 * row is written only by the node that owns it, so writes never conflict. Rows are replicated among the nodes that join the same
 * scope.
 * Source: van Renesse et al. 2008 (Scuttlebutt), chitchat's reset, and the known failures of moby's NetworkDB.
 *
 * May import: base, wire. Must never know: what a row contains, how messages travel, who leads.
 * @module
 */
export { Gossip } from './gossip.js'
export type { OwnerState } from './gossip-scope.js'
export { rowMaxBytes } from './messages.js'
export { GossipTable, type TableRow } from './table.js'
