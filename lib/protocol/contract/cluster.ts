/**
 * The whole control API, collected from one file for each resource: the members of `Cluster`, and the RPC methods.
 * Names are camelCase and include units, and dates are `Date` objects.
 * Every write accepts a `requestId`. Repeating the id returns the first outcome. The exception is `services.update`, which may
 * write more than once. To retry safely, read the service first or use `replace` with the version you saw.
 */

import type { NodeRole } from '../../model/nodes/node.js'
import { type AccessKeys, accessMethods } from './access.js'
import { type Caches, cacheMethods } from './apps/cache.js'
import { jobFlowMethods } from './apps/job-flows.js'
import { jobScheduleMethods } from './apps/job-schedules.js'
import { type KV, kvMethods } from './apps/kv.js'
import { type Coordination, leaseMethods, type OnStop } from './apps/leases.js'
import { machineMethods, type Replication } from './apps/machines.js'
import { type Queues, queueMethods } from './apps/queues.js'
import { type Topics, topicMethods } from './apps/topics.js'
import { type Authority, authorityMethods, type Tokens } from './authority.js'
import type { Call } from './call.js'
import { type BackupOptions, backupMethods } from './data/backup.js'
import { type Blobs, blobMethods } from './data/blobs.js'
import { type Images, imageMethods, type Registries } from './data/images.js'
import { type Backups, offSiteMethods } from './data/off-site.js'
import { type Configs, payloadMethods, type Secrets } from './data/payloads.js'
import { type Rebuilds, rebuildMethods } from './data/rebuild.js'
import { stackMemoryMethods } from './data/stack-memory.js'
import { stackMoveMethods } from './data/stack-moves.js'
import { storedImageMethods } from './data/stored-images.js'
import { transferMethods } from './data/transfers.js'
import { type Volumes, volumeMethods } from './data/volumes.js'
import { type AuditEntry, auditMethods } from './insight/audit.js'
import { type BugReport, type BugReportOptions, bugReportMethods } from './insight/bug-report.js'
import type { Diagnosis, DoctorOptions } from './insight/doctor.js'
import { type ClusterEvent, type EventOptions, eventMethods } from './insight/events.js'
import { logMethods } from './insight/logs.js'
import { type ProblemList, problemMethods, type Webhooks } from './insight/problems.js'
import { type Usage, usageMethods } from './insight/usage.js'
import type { Jobs } from './jobs.js'
import type { Level } from './level.js'
import { type Namespaces, namespaceMethods } from './namespaces.js'
import { type Networks, networkMethods } from './networks.js'
import { type Nodes, nodeMethods } from './nodes.js'
import { releaseRunMethods } from './release-runs.js'
import { releaseMethods } from './releases.js'
import { rolloutMethods } from './rollouts.js'
import { type Certificates, certificateMethods, routeMethods, type UrlWhy } from './routes.js'
import { type Services, serviceMethods } from './services.js'
import { surveyMethods } from './stack-survey.js'
import type { Stacks } from './stacks.js'
import { type Status, statusMethods } from './status.js'
import { type Tasks, taskMethods } from './tasks.js'
import type { GoalOutcome, LongCall, NamedGoal, WaitEvent } from './waiting.js'
import {
  type ChangeOf,
  type Followed,
  type FollowOptions,
  type Goal,
  type Kind,
  type WatchOptions,
  watchMethods,
} from './watch.js'

/** The cluster's API, available on every peer and client. Followers forward calls to the leader. */
export interface Cluster extends Topics, Coordination {
  /** Creates, updates and monitors services. */
  readonly services: Services
  /** Deploys and removes the services of Compose files. */
  readonly stacks: Stacks
  /** The attempts to run a service's replicas: their states, their output, and commands inside them. */
  readonly tasks: Tasks
  /** Runs a task once. */
  readonly jobs: Jobs
  /** Inspects and manages job queues. Apps add and run jobs through `skein/queue`. */
  readonly queues: Queues
  /** Checks each step from a URL to a task, and connects to its port from this machine. `address` replaces the look-up of the URL's host. */
  why(url: string, o?: Call & { readonly address?: string | undefined }): Promise<UrlWhy>
  /** The certificates of HTTP routes. */
  readonly certificates: Certificates
  /** Lists the nodes, and changes their availability, labels and roles. */
  readonly nodes: Nodes
  /** Values that only tasks can read. */
  readonly secrets: Secrets
  /** Files for tasks, which operators can read back. */
  readonly configs: Configs
  /** The groups in which services find each other by name. */
  readonly networks: Networks
  /** Builds images, and resolves their tags. */
  readonly images: Images
  /**
   * Content that is distributed to the nodes, such as the files of a service.
   * @advanced Set `task.files` or a mount of type `files`. `services.create`, `update` and `ensure` then upload the files.
   */
  readonly blobs: Blobs
  /** The cluster's logins to image registries. */
  readonly registries: Registries
  /** The data of containers, and the nodes that hold it. */
  readonly volumes: Volumes
  /** The processor use, memory and requests of services, nodes and tasks, now and during the last hour. */
  readonly usage: Usage
  /** Creates and revokes access keys. */
  readonly access: AccessKeys
  /** Creates namespaces, and sets what each may use. */
  readonly namespaces: Namespaces
  /**
   * The same API, acting in another namespace. With `'*'`, lists, watches and events cover every namespace that the caller reaches.
   * @example
   * const shop = cluster.namespace('shop')
   * await shop.services.create({ name: 'web', task: { image: 'nginx:1.27' } })
   * @throws ERR_SKEIN_INVALID_OPTION for a malformed name. Calls fail with ERR_SKEIN_NOT_FOUND while the namespace does not exist.
   */
  namespace(name: string): Cluster & Replication
  /** The replicated key-value store. */
  readonly kv: KV
  /** Inspects and sizes the shared cache. Apps use it through `skein/cache`. */
  readonly caches: Caches
  /**
   * Yields changes from now on, or after `since`. Switches managers if the current manager is lost or cut off from the leader,
   * and waits indefinitely if none is available. Ends when `signal` aborts or the peer or client stops.
   * @throws ERR_SKEIN_INVALID_OPTION for an unknown kind or option, ERR_SKEIN_FORBIDDEN if the caller's role may not watch
   * @example
   * const { items, version } = await cluster.services.list()
   * console.log(`${items.length} services`)
   * for await (const change of cluster.watch({ kinds: ['service'], since: version, signal })) {
   *   if (change.type === 'set') console.log(`${change.object.name} has changed`)
   *   if (change.type === 'removed') console.log(`${change.was.name} is gone`)
   * }
   */
  watch<K extends Kind>(o: WatchOptions & { readonly kinds: readonly K[] }): AsyncIterable<ChangeOf<K>>
  // `K` adds nothing to this result. The compiler erases type parameters when it matches a function with overloads, so `K` lets a
  // wrapper or a test double that yields plain `Change`s implement `watch`.
  /** Without `kinds`, a change may be of any kind. Test its `kind` to narrow it. */
  watch<K extends Kind>(o?: WatchOptions): AsyncIterable<ChangeOf<K | Kind>>
  /**
   * Yields the progress of several goals, using one watch, until each is reached or has failed. A failed goal is yielded as
   * `failed` and does not affect the others.
   * @advanced Use `services.wait` for several services. Use this to iterate over the progress of goals of different kinds.
   * @throws ERR_SKEIN_ABORTED
   */
  follow(goals: readonly Goal[], o?: FollowOptions): AsyncIterable<Followed>
  /**
   * Waits until each of several goals is reached or has failed, so that one failure does not hide another. Outcomes are in the
   * order of the goals.
   * @advanced Pass `wait: true` to the call that makes the change, or use `services.wait`. Use this to wait for goals of
   *   different kinds together.
   * @example
   * const node = await cluster.nodes.drain('w1')
   * await cluster.waitFor([{ name: node.name, goal: { type: 'drained', node: node.id } }])
   * @throws the gravest failure of a goal, once all have ended; ERR_SKEIN_ABORTED
   */
  waitFor(goals: readonly NamedGoal[], o?: LongCall<WaitEvent>): Promise<readonly GoalOutcome[]>
  /**
   * Checks whether a peer can be stopped safely now, for an upgrade or permanently, and what else needs attention.
   * @example
   * const { safe, findings } = await cluster.doctor({ node: 'm1' })
   * @throws ERR_SKEIN_NOT_FOUND
   */
  doctor(o?: DoctorOptions): Promise<Diagnosis>
  /**
   * Collects what a bug report needs, even without a quorum. It holds names, numbers and codes, but no secret, argument or output.
   * @throws ERR_SKEIN_FORBIDDEN unless the caller is the cluster's admin, ERR_SKEIN_NOT_FOUND
   */
  bugReport(o?: BugReportOptions): Promise<BugReport>
  /**
   * Yields what has happened in the cluster, oldest first. A bounded number of events is kept.
   * @throws ERR_SKEIN_INVALID_OPTION if `since` is not a valid date. Without `follow`, also ERR_SKEIN_NO_QUORUM if a manager
   *   without quorum has no events to return, and the common errors listed under `Call`
   * @example
   * for await (const { at, text } of cluster.events({ follow: true, signal })) console.log(at.toISOString(), text)
   */
  events(o?: EventOptions): AsyncIterable<ClusterEvent>
  /**
   * Yields who changed what, and from where, oldest first. The cluster's admin gets all namespaces, unless the call names one.
   * @example
   * for await (const { at, text } of cluster.audit({ follow: true, signal })) console.log(at.toISOString(), text)
   * @throws ERR_SKEIN_FORBIDDEN for a caller that is no admin
   */
  audit(o?: EventOptions): AsyncIterable<AuditEntry>
  /**
   * Lists what is wrong now, with one entry for each cause and the worst first. It responds without a quorum too. If no manager
   * responds, that is the one entry. The cluster's admin gets all namespaces, unless the call names one.
   * @example
   * const { items } = await cluster.problems()
   * for (const { severity, title, remedy } of items) console.log(`${severity}: ${title}; ${remedy}`)
   */
  problems(o?: Call): Promise<ProblemList>
  /** The URL that is notified when a problem begins or resolves. */
  readonly webhook: Webhooks
  /** The cluster's status as seen by the contacted peer. */
  clusterStatus(o?: Call): Promise<Status>
  /**
   * Resolves with the join string with which another peer joins in this role. Keep it secret, like a password.
   * @throws ERR_SKEIN_PRECONDITION while the cluster is still bootstrapping, and the common errors listed under `Call`
   * @example
   * import { createPeer } from 'skein'
   *
   * const worker = await createPeer({ join: await cluster.invite('worker') })
   */
  invite(role: NodeRole, o?: Call): Promise<string>
  /** The feature level, which an upgrade raises. */
  readonly level: Level
  /** Rotates the tokens in join strings. */
  readonly tokens: Tokens
  /** Restores data from off-site backups, and controls a disaster recovery rehearsal. */
  readonly rebuild: Rebuilds
  /** The cluster's certificate authority. */
  readonly ca: Authority
  /**
   * Streams the cluster's current state as one encrypted file. `writeBackup` saves the file, and `restoreBackup` founds a
   * cluster from it. See docs/guides/backup.md for the contents. The passphrase never leaves this process. Iterate only once.
   * @throws ERR_SKEIN_NO_QUORUM, ERR_SKEIN_FORBIDDEN (a worker's key), ERR_SKEIN_ABORTED
   * @example
   * import { pipeline } from 'node:stream/promises'
   *
   * await pipeline(cluster.backup({ passphrase: 'a long passphrase' }), process.stdout)
   */
  backup(o: BackupOptions): AsyncIterable<Uint8Array>
  /** Off-site backups with all bound volumes, and their schedule. See docs/guides/backup.md. */
  readonly backups: Backups
}

/**
 * A connection to a cluster from a process that is not a member. `connect` returns it, and it has all the methods of `Cluster`.
 */
export interface Client extends Cluster, Replication, OnStop, AsyncDisposable {
  /** Runs the work of `onStop`, and closes the link, so that the process can exit. Idempotent. */
  stop(): Promise<void>
  /** Gives running jobs, cron runs, the holders of locks and singletons, and the work of `onStop` this long instead of 30 s. */
  stop(o: { readonly timeoutMs?: number | undefined }): Promise<void>
}

/** The RPC methods behind `Cluster`, and those that only peers call. @internal */
export const controlMethods = {
  ...accessMethods,
  ...auditMethods,
  ...authorityMethods,
  ...backupMethods,
  ...offSiteMethods,
  ...blobMethods,
  ...cacheMethods,
  ...eventMethods,
  ...imageMethods,
  ...kvMethods,
  ...leaseMethods,
  ...logMethods,
  ...machineMethods,
  ...namespaceMethods,
  ...networkMethods,
  ...nodeMethods,
  ...payloadMethods,
  ...problemMethods,
  ...bugReportMethods,
  ...queueMethods,
  ...jobFlowMethods,
  ...jobScheduleMethods,
  ...rebuildMethods,
  ...releaseMethods,
  ...surveyMethods,
  ...stackMemoryMethods,
  ...releaseRunMethods,
  ...rolloutMethods,
  ...routeMethods,
  ...certificateMethods,
  ...serviceMethods,
  ...stackMoveMethods,
  ...statusMethods,
  ...storedImageMethods,
  ...taskMethods,
  ...topicMethods,
  ...transferMethods,
  ...usageMethods,
  ...volumeMethods,
  ...watchMethods,
}
