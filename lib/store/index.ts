/**
 * store: the replicated tables. View, submit, watch; a state machine for raft.
 *
 * May import: base, model, wire, storage, raft/runner. Must never know: schedulers, peers.
 * Source: Docker Swarm's store.
 * @module
 */

export type { KeyValue } from '../model/kv.js'
export { type Applied, applyCommand } from './apply.js'
export type { Change, ChangeKind, StoreChange } from './changes.js'
export { commandBytesMax, decodeCommand, encodeCommand } from './command-codec.js'
export { brokenInvariants } from './invariants.js'
export { keyBytesMax, valueBytesMax } from './nouns/kv/ops.js'
export { requestsKept } from './nouns/request/rows.js'
export {
  findConfig,
  findNetwork,
  findNode,
  findSecret,
  findService,
  findTask,
  managersOf,
  newestTask,
  servicesUsing,
  taskName,
} from './queries.js'
export { snapshotChunks, tablesFromChunks } from './snapshot.js'
export {
  type Accepted,
  type ChangeListener,
  type Propose,
  refusalOf,
  Store,
  type StoreOptions,
  type SubmitOptions,
} from './store.js'
export { Tables } from './tables.js'
export { type Transaction, type TransactionOptions, transact } from './transaction.js'
export type { View } from './view.js'
export { markEveryMs, queuedMax, retainedMax, type WatchOptions } from './watch.js'
export { type NamespaceView, within } from './within.js'
