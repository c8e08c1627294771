/**
 * Published as `skein/raft`: a Raft library that can be used without the rest of skein. Most users need only `Raft` with a
 * `StateMachine` and a `RaftTransport`. `RaftRunner` is the byte-level API, for state machines with their own storage. `RawNode`
 * is the pure core, for simulations and other runners. `RaftDisk` is the durable log.
 *
 * May import: base, wire, raft/core, raft/wal, raft/runner, raft/autopilot. Must never know: services, tasks, links.
 * @module
 */
export {}
