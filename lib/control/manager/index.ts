/**
 * manager: what a manager runs; most of it only while it leads.
 *
 * May import: base, wire, storage, model, raft/core, raft/wal, raft/runner, raft/autopilot, security, contract, store, transport, scheduler, drivers, orchestrator, dispatcher. Must never know: how the process started, how tasks run.
 * @module
 */
export { ControlServer } from './api/control-server.js'
export type { ControlDeps } from './api/deps.js'
export { certificateFields } from './joining/join-server.js'
export { Manager } from './manager.js'
export type { FoundingRecords, ManagerOptions } from './options.js'
export { writeFirstLog } from './replica/first-log.js'
export { tablesOfLog } from './replica/tables-of-log.js'
