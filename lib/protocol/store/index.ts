/**
 * store: the cluster's state, as in-memory tables that Raft keeps identical on every manager. Code reads them through a
 * `StoreView`, changes them by submitting commands to the `Store`, and can watch the changes. `resources/` defines the rows and
 * operations of each kind of object.
 * Source: Docker Swarm's store.
 *
 * May import: base, model, wire, storage, raft/runner. Must never know: schedulers, peers.
 * @module
 */

export { valueBytesMax } from '../../model/apps/kv.js'
export { applyCommand } from './apply.js'
export { commandBytesMax, decodeCommand, decodeEntry, encodeCommand } from './command-codec.js'
export { brokenInvariants } from './invariants.js'
export { findConfig, findNetwork, findNode, findSecret, findService, findTask } from './queries.js'
export { snapshotChunks, tablesFromChunks } from './snapshot.js'
export { type AcceptedOutcome, type ChangeListener, type Propose, rejectionOf, Store } from './store.js'
export { Tables } from './tables.js'
export { transact } from './transaction.js'
export type { StoreView } from './view.js'
export type { RecordChange } from './watch/changes.js'
