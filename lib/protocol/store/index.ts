/**
 * store: the cluster's state, as in-memory tables that Raft keeps identical on every manager. Code reads them through a
 * `StoreView`, changes them by submitting commands to the `Store`, and can watch the changes. `resources/` defines the rows and
 * operations of each kind of object.
 * Source: Docker Swarm's store.
 *
 * May import: base, model, wire, storage, raft/runner. Must never know: schedulers, peers.
 * @module
 */
export {}
