import type { Access, NodeCertificate } from './access.js'
import type { ClusterSettings } from './cluster.js'
import type { EventFacts } from './event.js'
import type { JobOp } from './job-run.js'
import type { KvOp } from './kv.js'
import type { LeaseOp } from './lease.js'
import type { MachineOp } from './machine.js'
import type { EngineNetwork } from './network.js'
import type { Availability, NodeDescription, NodeRole, NodeState } from './node.js'
import type { RollbackCause, RolloutStep } from './rollout.js'
import type { Ensured, ServiceSpec } from './service.js'
import type { DesiredState, TaskState } from './task.js'
import type { VolumeBinding } from './volume.js'
/**
 * The content of a raft log entry: a list of operations that is applied atomically.
 * Operations refer to tasks by handle and to slots by range, which keeps entries small.
 */
export interface StoreCommand {
  /** Makes retries safe. A command whose id was applied recently returns the first outcome and changes nothing. */
  readonly requestId: string
  /** The leader's time when it proposed the command (see `store/leader-time`). Apply reads no local clock. */
  readonly atMs: number
  /** The leader's wall clock, in commands that check certificate expiry. Needs level 3. Default: `atMs`. */
  readonly wallMs?: number
  /**
   * The requester: 'client', 'leader', or the id of a node acting for itself. A node cannot undo an operator's pause or drain.
   */
  readonly by: string
  /** The requester as events name it: a node id, or a client's role and host. Needs level 3. */
  readonly who?: string
  readonly ops: readonly Op[]
}

export type Op =
  | LeaseOp
  | MachineOp
  | JobOp
  | {
      readonly op: 'cluster.found'
      readonly id: string
      readonly access: Access
      readonly settings: ClusterSettings
    }
  | { readonly op: 'cluster.settings'; readonly settings: ClusterSettings }
  /** Refused if the cluster record changed since `ifVersion`, because new roots and tokens are derived from the previous ones. */
  | { readonly op: 'cluster.access'; readonly access: Access; readonly ifVersion: number }
  /** Records that all managers support this level. A level below the cluster's changes nothing. */
  | {
      readonly op: 'cluster.level'
      readonly level: number
      /** From level 5 on. See `Cluster.expect`. */
      readonly expect?: number
      /** From level 5 on. Fences begin above those of any cluster that ended before this wall time. */
      readonly fencesFromMs?: number
    }
  /** Recovers from a permanent loss of quorum: removes every manager except `keep`, as `node.remove` does. */
  | { readonly op: 'cluster.recover'; readonly keep: string }
  | {
      readonly op: 'node.create'
      readonly id: string
      readonly name: string
      readonly role: NodeRole
      readonly availability: Availability
      readonly labels: Readonly<Record<string, string>>
      readonly address: string
      readonly raftId: number | undefined
      readonly isEphemeral?: boolean
      /** The node itself asked to join paused or drained. */
      readonly isOwnAvailability?: boolean
    }
  /** Changes made by an operator or by the node itself. Absent fields keep their values. */
  | {
      readonly op: 'node.update'
      readonly id: string
      readonly availability?: Availability
      readonly labels?: Readonly<Record<string, string | null>>
      readonly name?: string
      readonly address?: string
      readonly raftId?: number
      readonly ifVersion?: number
    }
  /** Sets the node's desired role. The request may be repeated, or withdrawn before it takes effect. */
  | { readonly op: 'node.desire'; readonly id: string; readonly role: NodeRole }
  /** Completes a role change: the node joins raft under this id, or has left it. Refused if the desired role has changed. */
  | { readonly op: 'node.become'; readonly id: string; readonly role: NodeRole; readonly raftId: number }
  /** The leader issued a certificate to this node. */
  | ({ readonly op: 'node.certify'; readonly id: string } & NodeCertificate)
  /** The node authenticated with this key. If this is its latest key, the previous key becomes invalid. */
  | { readonly op: 'node.seen'; readonly id: string; readonly key: string }
  /** Observed by the leader. */
  | {
      readonly op: 'node.status'
      readonly id: string
      readonly state: NodeState
      readonly message: string
      readonly description?: NodeDescription
      readonly address?: string
    }
  /** The node's unfinished tasks become orphaned, and its id is refused permanently. */
  | { readonly op: 'node.remove'; readonly id: string }
  /** Deletes the listed nodes that are ephemeral workers and down. Their ids are refused until their certificates expire. */
  | { readonly op: 'nodes.forget'; readonly nodes: readonly string[] }
  | { readonly op: 'service.create'; readonly id: string; readonly spec: ServiceSpec }
  | {
      readonly op: 'service.update'
      readonly id: string
      readonly spec: ServiceSpec
      readonly ifVersion?: number
      readonly rollback?: RollbackCause
    }
  /**
   * Starts a new spec version with an unchanged spec. This resets restart attempts, which are counted per spec version.
   * - `failed`: slots that are exhausted or in a restart delay start again at once. Running tasks stay. Deploy, update and scale
   *   request this by adding `newTry(view, id)` (lib/orchestrator) after `service.update` in the same command.
   * - `all`: a rolling update replaces every task, including completed tasks. `services.restart` requests this.
   */
  | { readonly op: 'service.restart'; readonly id: string; readonly tasks: 'failed' | 'all' }
  /**
   * Replaces `service.create` (no `was`) and `service.update` in the log from level 2 on. The leader has validated the spec.
   * Apply checks only what depends on the tables, so managers of different releases agree even if their validation differs.
   */
  | {
      readonly op: 'service.write'
      readonly id: string
      readonly spec: ServiceSpec
      /** `packSpec` of the spec with every default filled in. */
      readonly resolved: unknown
      /** Version of the record that this replaces. */
      readonly was?: number
      /** Starts a new spec version, because the task template, placement or restart policy changed. */
      readonly isNewSpec: boolean
      readonly rollback?: RollbackCause
    }
  /** Deletes the record at once and sets the desired state of the service's tasks to `remove`. */
  | { readonly op: 'service.remove'; readonly id: string }
  /** Records that this version has run for `monitorMs`. */
  | { readonly op: 'service.proved'; readonly id: string; readonly specVersion: number }
  /** Records that a task of this version has a volume for its image's own VOLUME. */
  | { readonly op: 'service.imageVolumes'; readonly id: string; readonly specVersion: number }
  /** Records that the pre-deploy task of this version succeeded. */
  | { readonly op: 'service.preDeployed'; readonly id: string; readonly specVersion: number }
  /** One of the service's routes has a new ACME certificate. */
  | { readonly op: 'service.certified'; readonly id: string }
  /** Deletes the record of a service with very many tasks. The leader then removes the tasks in several commands. */
  | { readonly op: 'service.retire'; readonly id: string }
  /** `id` is the service's id. */
  | { readonly op: 'rollout.step'; readonly id: string; readonly step: RolloutStep }
  | { readonly op: 'rollout.steer'; readonly id: string; readonly action: 'pause' | 'resume' | 'dismiss' }
  /** Paces the drain of a node. It follows the `node.update` that drains the node. */
  | { readonly op: 'node.drain'; readonly id: string; readonly timeoutMs: number; readonly isHolding: boolean }
  /** Names tasks that the drain ending at `untilMs` stops without a replacement. */
  | {
      readonly op: 'node.drained'
      readonly id: string
      readonly untilMs: number
      readonly stopped: readonly string[]
      readonly isExpired: boolean
    }
  /** Creates one `pending` task in each slot of the inclusive range, with the slot's next generation. */
  | {
      readonly op: 'tasks.create'
      readonly service: string
      readonly specVersion: number
      readonly slotFrom: number
      readonly slotTo: number
      readonly desired: DesiredState
      readonly startAfterMs?: number
      readonly pinnedNode?: string
    }
  /** Assigns tasks[i] to node id nodes[i]. Skips a task that is no longer pending, or whose node is not ready and active. */
  | { readonly op: 'tasks.assign'; readonly tasks: readonly number[]; readonly nodes: readonly string[] }
  /** Desired states only advance. A task already in a later state is skipped. */
  | { readonly op: 'tasks.desire'; readonly tasks: readonly number[]; readonly desired: DesiredState }
  /** Observed states only advance. A task already in a later state is skipped. */
  | { readonly op: 'tasks.observe'; readonly updates: readonly TaskObservation[] }
  /** Records that the preparation of these tasks advances. Skips tasks that are not `preparing`. */
  | { readonly op: 'tasks.progress'; readonly tasks: readonly number[]; readonly message: string }
  | { readonly op: 'tasks.remove'; readonly tasks: readonly number[] }
  /** Replaces an earlier login to the registry. The leader sealed the password. */
  | { readonly op: 'registry.login'; readonly id: string; readonly username: string; readonly sealed: Uint8Array }
  | { readonly op: 'registry.logout'; readonly id: string }
  /** Records a volume that an engine already has, unless the name is known. Without `node` the volume is network storage. */
  | { readonly op: 'volume.adopt'; readonly name: string; readonly node?: string }
  | { readonly op: 'volume.forget'; readonly name: string }
  /** Replaces the binding of a volume or a path. */
  | ({ readonly op: 'volume.bind'; readonly node: string } & Omit<VolumeBinding, 'node' | 'nodeName'>)
  /** Records what identifies the data. Skipped unless the name is bound to this node. */
  | { readonly op: 'volume.mark'; readonly name: string; readonly node: string; readonly mark: string }
  /** The leader sealed the value for this id, so the log never holds the plaintext. */
  | {
      readonly op: 'secret.create'
      readonly id: string
      readonly name: string
      readonly labels: Readonly<Record<string, string>>
      readonly sealed: Uint8Array
    }
  /** Only labels may change. A null value removes a label. */
  | { readonly op: 'secret.update'; readonly id: string; readonly labels: Readonly<Record<string, string | null>> }
  /** Refused while a service's spec uses the secret. */
  | { readonly op: 'secret.remove'; readonly id: string }
  | {
      readonly op: 'config.create'
      readonly id: string
      readonly name: string
      readonly labels: Readonly<Record<string, string>>
      readonly data: Uint8Array
    }
  /** Only labels may change. A null value removes a label. */
  | { readonly op: 'config.update'; readonly id: string; readonly labels: Readonly<Record<string, string | null>> }
  /** Refused while a service's spec uses the config. */
  | { readonly op: 'config.remove'; readonly id: string }
  | {
      readonly op: 'network.create'
      readonly engine?: EngineNetwork
      readonly id: string
      readonly name: string
      readonly labels: Readonly<Record<string, string>>
    }
  /** Refused while a service's spec uses the network. */
  | { readonly op: 'network.remove'; readonly id: string }
  /** Adds to what `services.ensure` remembers of a service. */
  | { readonly op: 'service.ensured'; readonly name: string; readonly ensured: Ensured }
  | { readonly op: 'events.add'; readonly events: readonly EventFacts[] }
  | KvOp
  | { readonly op: 'kv.put'; readonly key: string; readonly value: Uint8Array; readonly ifVersion?: number | 'absent' }
  | { readonly op: 'kv.delete'; readonly key: string }

export interface TaskObservation {
  readonly task: number
  readonly state: TaskState
  readonly message: string
  readonly exitCode?: number
}

/** The result of applying a command. Every replica computes the same result. */
export type Outcome =
  | { readonly ok: true; readonly version: number; readonly result?: number }
  | { readonly ok: false; readonly code: string; readonly message: string; readonly detail: unknown }
