/** The options with which a peer starts its manager. The founders are the managers that bootstrap a new cluster. */

import type { Clock } from '../../base/clock.js'
import type { Heap } from '../../base/heap.js'
import type { Logger } from '../../base/logger.js'
import type { Random } from '../../base/random.js'
import type { Storage } from '../../base/storage/storage.js'
import type { Access } from '../../model/nodes/access.js'
import type { DuplicatePeer } from '../../model/nodes/duplicates.js'
import type { Availability } from '../../model/nodes/node.js'
import type { VotingRule } from '../../model/nodes/voting.js'
import type { LinkPool } from '../../overlay/transport/index.js'
import type { MethodParams } from '../../protocol/contract/control.js'
import type { NodeLine } from '../../protocol/contract/insight/logs.js'
import type { Endpoints } from '../../protocol/contract/networks.js'
import type { ReportedLoad } from '../../protocol/contract/nodes.js'
import type { DialRequester } from '../../protocol/contract/peers/dials.js'
import type { ProxyCaller } from '../../protocol/contract/peers/proxy.js'
import type { ManagerAddress } from '../../protocol/contract/peers/session.js'
import type { GossipTableView, TaskStatusRow } from '../../protocol/contract/peers/worker-rows.js'
import type { RaftRunnerOptions } from '../../raft/runner/index.js'
import type { DispatcherDeps, MembershipView } from '../dispatcher/index.js'
import type { ControlDeps } from './api/deps.js'
import type { SendToEngine } from './engines/engines.js'

/** The initial records of a new cluster, written by its first leader. All founders hold identical data. */
export interface FoundingRecords {
  readonly access: Access
  readonly members: readonly FoundingMember[]
}

export interface FoundingMember {
  readonly id: string
  readonly raftId: number
  /** DER. */
  readonly certificate: Uint8Array
  readonly name: string
  readonly address: string
  readonly availability: Availability
  readonly labels: Readonly<Record<string, string>>
  /** The member has no data directory. */
  readonly isEphemeral?: boolean
}

export interface ManagerOptions extends Pick<ControlDeps, 'endpoints' | 'forward' | 'forwardStream'> {
  readonly node: string
  readonly cluster: string
  readonly raftId: number
  /** Encrypts the log and snapshots, and separately the secret values inside them. */
  readonly dataKey: Uint8Array
  /** Set only on a cluster's founders, until the initial records are written. */
  readonly founding: FoundingRecords | undefined
  /** The directory of the Raft log. Undefined keeps the log in memory. */
  readonly raftDir: string | undefined
  /** The disk that holds `raftDir`, for simulations. */
  readonly raftFiles?: RaftRunnerOptions['files']
  /** Local storage. It records how far the log has been applied, and whether this manager has reported a lost quorum. */
  readonly storage: Storage
  readonly pool: LinkPool
  /** The managers learned when joining. Used until the local tables list any. */
  readonly managers: readonly ManagerAddress[]
  readonly clock: Clock
  /** If undefined, this manager's memory limits nothing. */
  readonly heap?: Heap | undefined
  readonly random: Random
  readonly tickMs: number
  readonly electionTicks: number
  /** The option `managers`. */
  readonly votingRule: VotingRule
  /** True if the peer has started already, and now becomes a manager. */
  readonly isPromoted: boolean
  /**
   * The `expect` option: the expected number of managers. While this manager leads, it overrides the number in the cluster's
   * record.
   */
  readonly expect?: number | undefined
  readonly logger: Logger
  /** Liveness according to SWIM. If undefined, only sessions and links are used. */
  readonly membership: MembershipView | undefined
  /** The task states that workers gossip to all managers, in addition to their session reports. */
  readonly rows: GossipTableView<TaskStatusRow>
  readonly watchEndpoints?: Endpoints['watch']
  /** A node's reported load. Undefined without a recent report. */
  load(node: string): ReportedLoad | undefined
  /** The failed write after which the node's peer exited, if this manager has heard of one. */
  diskError?(node: string): string | undefined
  /** Calls the listener when a node has reported its load. Returns a function that unsubscribes. */
  onLoad(listener: (node: string) => void): () => void
  /** Reads the logs of a task on this peer. */
  localLogs(task: string, request: MethodParams<'logs'>, signal: AbortSignal): AsyncIterable<NodeLine>
  /** Connects to an address and hangs up; never rejects. */
  readonly dial: NonNullable<DispatcherDeps['dial']>
  readonly sendToEngine: SendToEngine
  /** Reads the logs of a task on another node. */
  readonly remoteLogs: ControlDeps['agentLogs']
  /** What the peer's latest probes of its join addresses found. */
  readonly duplicates?: () => readonly DuplicatePeer[]
  readonly requestDial: DialRequester
  readonly callProxy: ProxyCaller
  readonly callTask: ControlDeps['callTask']
}
