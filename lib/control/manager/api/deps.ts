/** Everything that the control API's RPC handlers need from the manager that runs them. */

import type { Clock } from '../../../base/clock.js'
import type { Logger } from '../../../base/logger.js'
import type { RequestIdentity } from '../../../model/command.js'
import type { Node as NodeRecord, NodeRole } from '../../../model/nodes/node.js'
import type { NodeReports } from '../../../model/tasks/reports.js'
import type { Task as TaskRecord } from '../../../model/tasks/task.js'
import type { CatalogService } from '../../../model/traffic/catalog.js'
import type { CertificateAuthority } from '../../../protocol/contract/authority.js'
import type { CallHead, StreamHead } from '../../../protocol/contract/call.js'
import type { MethodParams, MethodResult, StreamMethod, UnaryMethod } from '../../../protocol/contract/control.js'
import type { NodeLine } from '../../../protocol/contract/insight/logs.js'
import type { Endpoint } from '../../../protocol/contract/networks.js'
import type { TaskCaller } from '../../../protocol/contract/peers/task-access.js'
import type { Status } from '../../../protocol/contract/status.js'
import type { Why } from '../../../protocol/contract/tasks.js'
import type { SealedRecord } from '../../../protocol/store/backup-rule.js'
import type { Store } from '../../../protocol/store/store.js'
import type { RaftRunner } from '../../../raft/runner/index.js'
import type { QueuePosition } from '../../../scheduler/index.js'
import type { DialSurvey } from '../dials/survey.js'
import type { NodeEngines } from '../engines/engines.js'
import type { Features } from '../feature.js'
import type { NodeProxies } from '../proxies.js'
import type { LiveClusterState } from './present/present.js'

export interface ControlDeps extends LiveClusterState {
  /** Exists only once all features are built. */
  features(): Features
  readonly clock: Clock
  readonly store: Store
  readonly logger: Logger
  /** Calls the container engine of any node. */
  readonly engines: NodeEngines
  /** Calls the ingress proxy of any node. */
  readonly proxies: NodeProxies
  /** The regular tests of which nodes can connect to each other. */
  readonly survey: DialSurvey
  /** How long a call waits for a leader before it fails. Covers several elections. */
  readonly leaderWaitMs: number
  status(): Status
  readonly node: string
  /** Valid on the leader. Every write asks, so this is much cheaper than `status`. */
  quorum(): Pick<Status['quorum'], 'voters' | 'reachable'>
  /** True while this manager leads and its controllers run. */
  leading(): boolean
  /** Aborts when this manager's current leadership ends. */
  term(): AbortSignal
  /** True once this manager has stopped taking part in Raft. */
  isStopped(): boolean
  /** Resolves when the leader may have changed, or after `waitMs`. */
  leaderChange(waitMs: number, signal: AbortSignal | undefined): Promise<void>
  /** Resolves when the tables include every write committed before the call. @throws ERR_SKEIN_NO_QUORUM, ERR_SKEIN_NOT_LEADER */
  linearizable(deadlineMs: number, witness?: CallHead['witness']): Promise<void>
  readonly raft: Pick<RaftRunner, 'readUnlessBehind' | 'witness'>
  /** The election timeout. */
  readonly electionMs: number
  /** Sends a call to another manager's control server. */
  forward<M extends UnaryMethod>(node: string, method: M, params: MethodParams<M>, head: CallHead): Promise<MethodResult<M>>
  forwardStream<M extends StreamMethod>(
    node: string,
    method: M,
    params: MethodParams<M>,
    signal: AbortSignal | undefined,
    head: StreamHead,
  ): AsyncIterable<MethodResult<M>>
  /** Returns the join string for a new node with this role. */
  invite(role: NodeRole): string
  /** This manager's own address comes first. */
  managerAddresses(): readonly string[]
  rotateToken(role: NodeRole, request: RequestIdentity): Promise<void>
  authority(o?: { readonly certificates?: boolean }): CertificateAuthority
  rotateRoot(request: RequestIdentity): Promise<void>
  /** Encrypts a secret's value so that only managers can read it. */
  sealSecret(id: string, data: Uint8Array): Uint8Array
  /** Decrypts a secret. @throws {SkeinError} ERR_SKEIN_CORRUPT */
  openSecret(secret: SealedRecord): Uint8Array
  /** Throws when removing this manager would risk the quorum. */
  checkRemovable(node: NodeRecord): void
  /** Throws when demoting this manager would risk the quorum. */
  checkDemotable(node: NodeRecord): void
  placement(task: TaskRecord): Why['placement']
  /** A pending task's position among those that wait for capacity. */
  queuePosition(task: TaskRecord): QueuePosition | undefined
  /** Why a runnable task has not been started yet. Only the leader knows. */
  waitsFor(task: TaskRecord): string | undefined
  /** What the nodes have observed of their tasks. Only the leader knows. */
  reports(): NodeReports | undefined
  /** A service, by id, as the proxies are told of it. Only the leader knows. */
  catalogEntry(service: string): CatalogService | undefined
  /** The addresses of a service's tasks, as reported by their nodes. */
  endpoints(service: string): readonly Endpoint[]
  readonly callTask: TaskCaller
  agentLogs(node: string, task: string, request: MethodParams<'logs'>, signal: AbortSignal): AsyncIterable<NodeLine>
}
