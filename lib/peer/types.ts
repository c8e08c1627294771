import type { Clock } from '../base/clock.js'
import type { Heap } from '../base/heap.js'
import type { NodeRole } from '../model/nodes/node.js'
import type { DatagramSocket } from '../overlay/datagram/index.js'
import type { TcpTriage } from '../overlay/swim/index.js'
import type { Transport } from '../overlay/transport/index.js'
import type { LeaseOptions, OnStop, Registration, Turn } from '../protocol/contract/apps/leases.js'
import type { Replication } from '../protocol/contract/apps/machines.js'
import type { Cluster } from '../protocol/contract/cluster.js'
import type { Endpoints } from '../protocol/contract/networks.js'
import type { Status } from '../protocol/contract/status.js'
import type { LeaveOptions, StopOptions } from './stopping/stop-options.js'

/** The names that `peer.on` takes, each with the arguments of its listener. */
export interface PeerEvents {
  /**
   * `leader` is the leading node's id, and `name` its name. A new listener first hears of the present leader, if there is one.
   * Later events mean that a new leader is known, or that a manager has lost the leader, and both are undefined.
   * A loss is reported once, however many terms the election takes.
   * If this peer is elected, the event waits until it serves as the leader.
   * So `leading` is true in the listener, and false again at the next event. An exception in a listener becomes a process warning.
   */
  leader: [{ readonly leader: string | undefined; readonly name: string | undefined; readonly term: number }]
  /** This peer was promoted to manager or demoted to worker. */
  role: [{ readonly role: NodeRole; readonly was: NodeRole }]
  /**
   * The failure detector's view of another peer has changed. `node` is its id, and `name` its name. `left` is an orderly stop;
   * `gone` is a failure or a removal.
   */
  member: [{ readonly node: string; readonly name: string; readonly state: 'alive' | 'suspect' | 'gone' | 'left' }]
  /** This process did not run for at least `blockedMs` (from 200): its event loop was blocked, or it was paused. */
  stall: [{ readonly blockedMs: number }]
}

/** Numbers, and tables of them; docs/reference/metrics.md says what each means and in which unit. */
export interface Metrics {
  /** One metric. A summary is an object with `count`, `sum` and `max`, and a per-peer metric is keyed by Raft id. */
  readonly [name: string]: number | Readonly<Record<string, number>>
}

/** The dashboard that a peer serves. See docs/guides/dashboard.md. */
export interface Dashboard {
  /** host:port, with the port that was bound. */
  readonly address: string
  /** The page's address on this host. An access key signs in there. */
  readonly url: string
  /**
   * Makes a link that works once, within 15 minutes. The page only reads, unless `operate` is true.
   * @throws ERR_SKEIN_FORBIDDEN for `operate` on a worker
   */
  link(o?: { readonly operate?: boolean | undefined }): string
}

/** A process that is a member of the cluster. It also has all the methods of `Cluster`. */
export interface Peer extends Cluster, Replication, OnStop, AsyncDisposable {
  /** The id of this peer's node. */
  readonly id: string
  /** The node's name, which is unique in the cluster. */
  readonly name: string
  /** The current role. It changes with a promotion or a demotion. */
  readonly role: NodeRole
  /** True while this peer serves as the leader. */
  readonly leading: boolean
  /** host:port where others reach this peer; '' when it only dials out. */
  readonly address: string
  /** Never rejects: undefined after stop(), the error if the peer failed by itself. */
  readonly ended: Promise<unknown>
  /** This peer's local view of service endpoints. Reading it makes no network call. */
  readonly endpoints: Endpoints
  /** Undefined without the option `dashboard`. */
  readonly dashboard: Dashboard | undefined
  /** Where /metrics, /livez and /readyz are served. Undefined without the option `monitoring`. */
  readonly monitoring: { readonly address: string } | undefined
  /**
   * Runs `work` while this peer is the Raft leader. The signal aborts before any other peer's leader work can begin.
   * @throws ERR_SKEIN_INVALID_OPTION, ERR_SKEIN_STOPPED
   * @example
   * peer.onLeader(({ signal }) => {
   *   console.log(`${peer.name} leads`)
   *   signal.addEventListener('abort', () => console.log(`${peer.name} no longer leads`))
   * })
   */
  onLeader(work: (turn: Turn) => unknown, o?: LeaseOptions): Registration
  /**
   * Runs the work of `onStop`, stops the local tasks, transfers leadership and closes all connections and files. Pending calls get 1 s to finish. The node
   * stays a member of the cluster; `leave` removes it. Idempotent.
   * @throws ERR_SKEIN_INVALID_OPTION, for example for `tasks: 'keep'` on a peer without `dir`
   * @example
   * process.once('SIGTERM', () => peer.stop({ drain: true, timeoutMs: 20_000 }))
   */
  stop(o?: StopOptions): Promise<void>
  /**
   * Stops this peer and removes its node from the cluster permanently. A later start on its directory fails with
   * ERR_SKEIN_REMOVED.
   * @throws ERR_SKEIN_NO_QUORUM or ERR_SKEIN_PRECONDITION (the cluster needs this manager), and the peer keeps running;
   *   ERR_SKEIN_PRECONDITION with `what: 'not removed'` if it stopped but no leader confirmed the removal; ERR_SKEIN_STOPPED
   */
  leave(o?: LeaveOptions): Promise<void>
  /** This peer's local view of the cluster. Makes no network call. */
  status(): Status
  /**
   * For a readiness route: true while this peer is in contact with a leader and is not stopping. Also false while a manager
   * detects a clone of itself, or its new cluster detects a second one. Makes no network call.
   */
  ready(): boolean
  /** For a liveness route: true until the peer has stopped or failed. A lost quorum leaves it true, as a restart would not help. */
  live(): boolean
  /**
   * Lists this app's own server in the `endpoints` of every peer, until the result is disposed or the process ends. A second call
   * with the same name replaces the first.
   * @param addresses `host:port` by any label, such as `{ http: '10.0.0.5:8080' }`
   * @throws ERR_SKEIN_INVALID_OPTION, ERR_SKEIN_TOO_LARGE (over 512 bytes for all names of this peer), ERR_SKEIN_STOPPED
   */
  announce(name: string, addresses: Readonly<Record<string, string>>): Disposable
  /** Counts and summaries of this process since it started. */
  metrics(): Metrics
  /** Adds a listener for one of this peer's events. */
  on<E extends keyof PeerEvents>(event: E, listener: (...args: PeerEvents[E]) => void): this
  /** Adds a listener that is removed before its first call. */
  once<E extends keyof PeerEvents>(event: E, listener: (...args: PeerEvents[E]) => void): this
  /** Removes a listener that `on` or `once` added. */
  off<E extends keyof PeerEvents>(event: E, listener: (...args: PeerEvents[E]) => void): this
}

/** Replacements for a peer's network and clock. Omitted fields use the real system. */
export interface PeerNetwork {
  /** Default: WebSocket. */
  readonly transport?: Transport
  /** Default: UDP. */
  readonly datagrams?: (address: string) => Promise<DatagramSocket>
  /** How membership probes whether an address is listening. Default: TCP. */
  readonly triage?: TcpTriage
  /** Default: the system clock. */
  readonly clock?: Clock
  /** Default: the real heap, but none with another `clock`, so that simulations stay deterministic. */
  readonly heap?: Heap
}
