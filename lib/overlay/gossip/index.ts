/**
 * overlay/gossip: rows that only their owner writes, replicated to every node in a scope.
 *
 * May import: base, wire. Must never know: what a row contains, how messages travel, who leads.
 * Source: van Renesse et al. 2008 (Scuttlebutt), chitchat's reset, moby's NetworkDB for what went wrong there.
 * @module
 */
export { Gossip } from './gossip.js'
export type { OwnerState } from './gossip-scope.js'
export { rowMaxBytes } from './messages.js'
export { GossipTable, type TableRow } from './table.js'
