/**
 * The code that a manager runs. Every manager keeps a Raft replica of the cluster state, and serves the control API. While it is
 * the leader, it also admits new nodes, and runs the dispatcher, the orchestrator and the background controllers.
 *
 * May import: base, wire, storage, model, raft/core, raft/wal, raft/runner, raft/autopilot, security, contract, store, transport, scheduler, drivers, orchestrator, dispatcher. Must never know: how the process started, how tasks run.
 * @module
 */
export {}
