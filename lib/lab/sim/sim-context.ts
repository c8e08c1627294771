/**
 * The types that connect a simulated node to the deterministic Raft simulator. A core is the Raft algorithm without I/O or
 * timers, like etcd's RawNode. Delays are in virtual time units.
 */
import type { Random } from '../../base/random.js'
import type { Moment } from '../../raft/core/lease.js'
import type { MemoryStorageStart } from '../../raft/core/memory-storage.js'
import type { Message } from '../../raft/core/messages.js'
import type { Ready } from '../../raft/core/ready.js'
import type { ConfChange, ConfState, Entry, RaftId, Storage } from '../../raft/core/state.js'
import type { BasicStatus, RaftStatus } from '../../raft/core/status.js'
import type { InvariantChecker } from './checks.js'
import type { Damage } from './sim-disk.js'
import type { SimPlan } from './sim-plan.js'

/** An event in virtual time. `incarnation` counts a node's starts, to identify events from before a restart. */
export type SimEvent =
  /** The sender is not always `message.from`, because a follower forwards other nodes' requests. */
  | { readonly type: 'deliver'; readonly sender: RaftId; readonly message: Message }
  | { readonly type: 'tick'; readonly node: RaftId; readonly incarnation: number }
  | { readonly type: 'synced'; readonly node: RaftId; readonly incarnation: number }
  | { readonly type: 'applied'; readonly node: RaftId; readonly incarnation: number }
  | { readonly type: 'flush'; readonly node: RaftId; readonly incarnation: number }
  /** Ends a pause. The missed ticks are processed before any deferred event. */
  | { readonly type: 'wake'; readonly node: RaftId; readonly incarnation: number; readonly ticks: number }
  /** A deliberately faulty node stops waiting for its disk. */
  | { readonly type: 'impatient'; readonly node: RaftId; readonly incarnation: number; readonly responses: readonly Message[] }
  /** A client requests a lease read. */
  | { readonly type: 'lease-read'; readonly node: RaftId; readonly incarnation: number; readonly request: number }
  | { readonly type: 'unreachable'; readonly node: RaftId; readonly to: RaftId }
  /** A node receives a possibly false report that another process is dead. */
  | { readonly type: 'refused'; readonly node: RaftId; readonly by: RaftId }
  /** The node's turn to campaign after the leader was lost. */
  | { readonly type: 'turn'; readonly node: RaftId; readonly incarnation: number }
  | { readonly type: 'snapshot-sent'; readonly node: RaftId; readonly to: RaftId; readonly arrived: boolean }
  | { readonly type: 'restart'; readonly node: RaftId }
  | { readonly type: 'work' }
  | { readonly type: 'trouble' }

/** The methods that a simulated node calls on its Raft core. `RawNode` implements them. */
export interface SimCore {
  tick(): void
  campaign(): void
  propose(data: Uint8Array): void
  proposeConfChange(change: ConfChange): void
  applyConfChange(change: ConfChange, index: number): ConfState
  step(message: Message): void
  hasReady(): boolean
  ready(): Ready
  advance(): void
  basicStatus(): BasicStatus
  status(): RaftStatus
  transferLeader(id: RaftId): void
  forgetLeader(): void
  readIndex(requestCtx: Uint8Array): void
  heartbeatsLeave(at: Moment): void
  leaseIndex(now: Moment): number | undefined
  reportUnreachable(id: RaftId): void
  reportSnapshot(id: RaftId, arrived: boolean): void
}

/** The settings, storage and randomness with which the simulator starts one node's core. */
export type SimCoreConfig = SimPlan['core'] & {
  readonly id: RaftId
  readonly storage: Storage
  readonly applied: number
  readonly random: Random
}

/** Hooks that let a test inject bugs, to prove that the checks catch them. All are off by default. */
export interface SimHooks {
  /** Makes the core of a node at each of its starts. Default: a `RawNode`. */
  readonly createCore?: ((config: SimCoreConfig) => SimCore) | undefined
  /** Changes what a node finds on its disk at a restart. */
  readonly found?: ((start: MemoryStorageStart, node: RaftId) => MemoryStorageStart) | undefined
  /** Changes or drops a message in flight between nodes. */
  readonly carry?: (message: Message) => Message | undefined
  /** Changes or skips an entry before the state machine applies it. */
  readonly apply?: (entry: Entry, node: RaftId) => Entry | undefined
  /** When the disk acknowledges a write. */
  readonly diskAnswers?: 'when-durable' | 'at-once' | 'after-a-while' | undefined
  /** Overrides the planned length of a node's tick, in time units. */
  readonly tickLength?: ((planned: number, node: RaftId) => number) | undefined
  /** Whether nodes act on reports that a process is dead. */
  readonly evidence?: 'believed' | 'ignored' | undefined
  /** What a failed sync does. */
  readonly syncFailure?: 'stops-the-node' | 'goes-unnoticed' | undefined
  /** Salvages a damaged log, so that the node keeps its id. Returning undefined retires the node, which is correct behaviour. */
  readonly readDamaged?: (start: MemoryStorageStart, damage: Damage, node: RaftId) => MemoryStorageStart | undefined
}

/** The simulation, as one of its nodes sees it. */
export interface SimContext {
  readonly plan: SimPlan
  readonly checks: InvariantChecker
  readonly hooks: SimHooks
  /** Receives trace lines. Undefined when tracing is off. */
  readonly trace: ((line: string) => void) | undefined
  readonly now: number
  after(delay: number, event: SimEvent): void
  post(sender: RaftId, message: Message): void
  /** Reports that a node's process has crashed. */
  died(id: RaftId): void
}
