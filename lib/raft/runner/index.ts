/**
 * Connects the pure Raft core to a disk, a clock and a transport. The core decides what to write, send and apply; the runner does
 * that work in a safe order, and returns the results to callers that propose commands or read. Every member of a Raft group runs
 * one.
 * Source: Ongaro 2014 §3.8, §4, §5, §6.3, §6.4, §10.2.1. The ordering rules are in
 * contributing/internals/raft.md.
 *
 * May import: base, wire, raft/core, raft/wal. Must never know: what entries mean, how links work, who is alive.
 * @module
 */
export type { ConfState, RaftId } from '../core/index.js'
export { alignMachine } from './disk/bootstrap.js'
export type { RaftRunnerMetrics } from './metrics.js'
export { type RaftRunnerOptions, resolveRunnerOptions } from './options.js'
export { RaftRunner } from './raft-runner.js'
export type { ProposeOptions, WaitOptions } from './requests/proposals.js'
export type { RaftEvent, RaftRole } from './role-events.js'
export { captureSnapshot } from './snapshots/capture.js'
export type { SnapshotTransfer } from './snapshots/outgoing-snapshots.js'
export type { EntryPosition, StateMachine } from './state-machine.js'
export type { QuorumStatus, RaftRunnerStatus } from './status.js'
export type { Summary } from './summary.js'
export type { RaftTransport } from './wire/outbox.js'
export { decodeFrame, encodeFrame, frameHead } from './wire/raft-codec.js'
