/**
 * Spreads the addresses of tasks between nodes by gossip. A row describes one task's endpoint, and only its owner, the task's
 * node, writes it. Each network has its own scope, which is a set of rows that are replicated together.
 *
 * Managers store and relay all scopes ('holder'). A worker receives the scopes of its own tasks ('reader'), and stays briefly
 * after its last task to send its deletions ('author'). The replicated tables decide which nodes belong to a network. Managers
 * exchange rows only with those nodes, and retract rows that a departed node left behind.
 */

import type { Clock } from '../../base/clock.js'
import type { NodeRole } from '../../model/nodes/node.js'
import { type Task, taskId } from '../../model/tasks/task.js'
import { defaultNamespace } from '../../model/tenants/namespace.js'
import type { NetworkRef } from '../../model/traffic/network.js'
import type { Gossip, OwnerState } from '../../overlay/gossip/index.js'
import type { LinkPool } from '../../overlay/transport/index.js'
import { type EndpointRow, networkOf, scopeOf } from '../../protocol/contract/peers/endpoint-rows.js'
import type { Store } from '../../protocol/store/store.js'
import type { CachedEndpointRow } from '../../runtime/discovery/index.js'
import type { PeerMembership } from '../membership/peer-membership.js'
import { EndpointTable } from './endpoint-table.js'
import { NetworkAttachments } from './network-attachments.js'
import type { EndpointSink } from './own-endpoints.js'

export interface NetworkGossipOptions {
  readonly node: string
  readonly role: NodeRole
  readonly gossip: Gossip
  readonly pool: Pick<LinkPool, 'link'>
  readonly clock: Clock
  /** The last known managers. */
  managers(): readonly string[]
}

/** Identifies the rows of one task on one node, across networks. */
export interface EndpointRowRef {
  readonly owner: string
  readonly task: string
}

interface JoinedNetwork {
  readonly ref: NetworkRef
  readonly table: EndpointTable
  cancelLeave: (() => void) | undefined
}

/** A manager's replicated state, which decides which nodes belong to each network. */
interface Authority {
  readonly store: Pick<Store, 'view' | 'onChange'>
  readonly attachments: NetworkAttachments
  isLeading(): boolean
}

/** Delay that batches changes of links and attachments. */
const partnerUpdateDelayMs = 50
/** Interval between sweeps for nodes that membership has forgotten. */
const forgetMs = 60_000
/** How long a worker may still gossip its deletions after its last task on a network has ended. */
const lingerMs = 5_000

/** Gossip epochs reserved for each start of a process. An owner's rows of a higher epoch replace those of a lower one. */
const epochsPerStart = 2 ** 16

/**
 * Membership: the failure detector's view of the nodes. `presentStart` numbers the current process start of a node, and is
 * undefined if the node is gone or unknown.
 */
type Members = Pick<PeerMembership, 'member' | 'presentStart' | 'observe' | 'members'>

/**
 * The first gossip epoch of `start`, the number that identifies one start of a peer's process. A row's epoch thus shows whether
 * it was written before a restart.
 */
export function firstEpochOf(start: number): number {
  return start * epochsPerStart
}

export class NetworkGossip implements EndpointSink {
  readonly #o: NetworkGossipOptions
  /** By network id. */
  readonly #joined = new Map<string, JoinedNetwork>()
  readonly #observers = new Set<(row: EndpointRowRef | undefined) => void>()
  /** The states of owners that failed, left or were removed. Gossip does not show their rows. */
  readonly #ownerStates = new Map<string, OwnerState>()
  readonly #removed = new Set<string>()
  /** Ids of the networks that this node's tasks use. */
  readonly #own = new Set<string>()
  #role: NodeRole
  /** Network and node pairs in which, at the last `check`, the node had rows without belonging to the network. */
  #strays: ReadonlySet<string> = new Set()
  #authority: Authority | undefined
  #members: Members | undefined
  #forgotAtMs = 0
  #cancelPartnerUpdate: (() => void) | undefined
  #undo: (() => void)[] = []

  constructor(options: NetworkGossipOptions) {
    this.#o = options
    this.#role = options.role
  }

  /** A manager holds the rows of every network once it follows the store. A worker holds only its own tasks' networks. */
  become(role: NodeRole): void {
    if (role === this.#role) return
    this.#role = role
    for (const { ref } of role === 'worker' ? [...this.#joined.values()] : []) {
      if (this.#own.has(ref.id)) this.#join(ref, 'reader')
      else this.#leave(ref.id)
    }
    this.meetSoon()
  }

  stop(): void {
    this.#cancelPartnerUpdate?.()
    for (const undo of this.#undo.splice(0)) undo()
    for (const { cancelLeave, table } of this.#joined.values()) {
      cancelLeave?.()
      table.stop()
    }
  }

  /** Whether `from` may send rows of `owner`. Managers may send any rows; a network's members only their own. */
  accepts(scope: string, from: string, owner: string): boolean {
    if (this.#role === 'worker' || this.#isManager(from)) return true
    if (from !== owner) return false
    // A node that just left must still be able to delete its rows. Later writes are refused: they could override any retraction.
    return this.#belongs(scope, owner) || (this.#hasLeftLately(scope, owner) && this.#o.gossip.holds(scope, owner))
  }

  /** Whether rows of `owner` in this scope may be sent to `to`. */
  tells(scope: string, to: string, owner: string): boolean {
    return this.#role === 'worker' || to === owner || this.#isManager(to) || this.#belongs(scope, to)
  }

  /**
   * On a manager, takes networks and their members from the store. Returns an unsubscribe function.
   * @param isLeading whether this manager's tables are authoritative
   */
  followStore(store: Authority['store'], isLeading: () => boolean): () => void {
    const lately = { nowMs: () => this.#o.clock.now(), forMs: lingerMs }
    const authority: Authority = { store, attachments: new NetworkAttachments(lately), isLeading }
    this.#authority = authority
    const reset = (): void => {
      authority.attachments.reset(store.view())
      this.#holdAll()
      for (const { id, state } of store.view().nodes())
        if (state === 'down' || this.#ownerStates.has(id)) this.#updateOwnerState(id)
      this.meetSoon()
      this.#notify()
    }
    const unlisten = store.onChange((changes) => {
      // An empty list means that a snapshot replaced all tables.
      if (changes.length === 0) return reset()
      const hasMoved = authority.attachments.follow(store.view(), changes)
      if (changes.some(({ kind }) => kind === 'network') || (hasMoved && store.view().namespaceCount() > 0)) this.#holdAll()
      if (hasMoved) this.meetSoon()
      for (const change of changes) {
        if (change.kind === 'node') this.#updateOwnerState(change.type === 'set' ? change.object.id : change.was.id)
        if (change.kind === 'task') this.#notifyOfTask(change.type === 'set' ? change.object : change.was)
      }
      // Other writes, such as key-value updates, cannot affect `isUsable`. Specs are immutable.
      if (changes.some(({ kind }) => kind === 'node' || kind === 'cluster')) this.#notify()
    })
    reset()
    return () => {
      unlisten()
      if (this.#authority !== authority) return
      this.#authority = undefined
      // Only the store marked nodes as down, so evaluate them again without it.
      for (const owner of [...this.#ownerStates.keys()]) this.#updateOwnerState(owner)
      this.#notify()
    }
  }

  followMembers(members: Members): void {
    this.#members = members
    this.#undo.push(
      members.observe((node) => {
        this.#updateOwnerState(node)
        this.#notify()
      }),
    )
    for (const { id } of members.members()) this.#updateOwnerState(id)
    this.#notify()
  }

  /** Takes the complete list of nodes that were removed from the cluster. */
  remove(nodes: readonly string[]): void {
    const named = new Set(nodes)
    for (const node of this.#removed) {
      if (named.has(node)) continue
      this.#removed.delete(node)
      this.#o.gossip.setOwnerState(node, 'unlisted')
      this.#updateOwnerState(node)
    }
    for (const node of nodes) {
      if (this.#removed.has(node)) continue
      this.#removed.add(node)
      this.#updateOwnerState(node)
    }
  }

  /** Called for the first local task on a network. */
  attach(network: NetworkRef): void {
    this.#own.add(network.id)
    this.#join(network, this.#role === 'manager' ? 'holder' : 'reader')
  }

  /** Called after the last local task on a network has ended. */
  detach(network: NetworkRef): void {
    this.#own.delete(network.id)
    if (this.#role === 'manager') {
      this.#holdAll()
      return
    }
    const joined = this.#join(network, 'author')
    joined.cancelLeave = this.#o.clock.after(lingerMs, () => this.#leave(network.id))
  }

  set(network: NetworkRef, task: string, row: EndpointRow): void {
    this.#joined.get(network.id)?.table.set(task, row)
  }

  delete(network: NetworkRef, task: string): void {
    this.#joined.get(network.id)?.table.delete(task)
  }

  /** All visible rows: a worker sees its own networks, a manager sees all. With `withPorts`, others may be left out. */
  *rows(withPorts = false): Generator<CachedEndpointRow, void> {
    for (const { ref, table } of this.#joined.values()) {
      for (const { owner, key, value } of table.rows(withPorts))
        if (this.#isPresent(ref, owner)) yield { network: ref, owner, task: key, value }
    }
  }

  /**
   * Whether this endpoint may receive new connections. Its node must be alive and not suspected. On a manager, the tables must
   * also confirm the task, service and network.
   */
  isUsable({ network, owner, task, value: { serviceName } }: CachedEndpointRow): boolean {
    if (owner !== this.#o.node && this.#members?.member(owner)?.state !== 'alive') return false
    const view = this.#authority?.store.view()
    // A newly promoted manager has empty tables until it has received the log.
    if (view?.cluster === undefined) return true
    const record = view.taskById(task)
    if (record?.node !== owner || record.desired !== 'running' || view.node(owner)?.state === 'down') return false
    const spec = view.spec(record.service, record.specVersion)
    return spec?.name === serviceName && spec.task.networks.some(({ id }) => id === network.id)
  }

  /** The rows of one task on one node, at most one for each network. */
  *rowsOf({ owner, task }: EndpointRowRef, withPorts = false): Generator<CachedEndpointRow, void> {
    for (const { ref, table } of this.#joined.values()) {
      const value = table.get(owner, task, withPorts)
      if (value !== undefined && this.#isPresent(ref, owner)) yield { network: ref, owner, task, value }
    }
  }

  /**
   * Whether the owner is a current member and its rows come from its current start. Rows from before a restart do not count.
   * Managers also relay the rows of dead nodes, in case they return. Membership does not report dead nodes to a new member, so an
   * unknown owner counts as absent.
   */
  #isPresent(network: NetworkRef, owner: string): boolean {
    if (owner === this.#o.node) return true
    const start = this.#members?.presentStart(owner)
    return start !== undefined && (this.#o.gossip.epochOf(scopeOf(network), owner) ?? 0) >= firstEpochOf(start)
  }

  /**
   * Calls back when `rows` or `isUsable` may have changed, naming the task if only one is affected. Returns an unsubscribe
   * function.
   */
  observe(changed: (row: EndpointRowRef | undefined) => void): () => void {
    this.#observers.add(changed)
    return () => this.#observers.delete(changed)
  }

  /** Schedules an update of gossip partners and readers. Call when links or attachments change. */
  meetSoon(): void {
    this.#cancelPartnerUpdate ??= this.#o.clock.after(partnerUpdateDelayMs, () => this.#updateAllPartners())
  }

  #updateAllPartners(): void {
    this.#cancelPartnerUpdate?.()
    this.#cancelPartnerUpdate = undefined
    for (const { ref } of this.#joined.values()) this.#updatePartners(ref)
  }

  /**
   * Call about once a second. The leader retracts (deletes on all nodes) the rows of a node found outside their network twice in
   * a row. Such rows are retracted at once if all managers forgot them and only readers still hold them.
   */
  check(): void {
    const { gossip, node } = this.#o
    const authority = this.#authority
    const strays = new Set<string>()
    if (authority?.isLeading()) {
      for (const { ref } of this.#joined.values()) {
        const scope = scopeOf(ref)
        for (const owner of gossip.owners(scope)) {
          if (owner === node || authority.attachments.has(ref.id, owner)) continue
          const stray = `${ref.id} ${owner}`
          if (this.#strays.has(stray)) gossip.retract(scope, owner)
          else strays.add(stray)
        }
        // A claim is a reader's report that it has rows of an owner that this manager lacks.
        for (const [owner, epoch] of gossip.takeClaims(scope)) {
          if (owner === node || authority.attachments.has(ref.id, owner)) continue
          // Store no retraction for a node that is not in the tables.
          if (authority.store.view().node(owner) !== undefined) gossip.retract(scope, owner, epoch)
        }
      }
    }
    this.#strays = strays
    // Membership may have raised this node's epoch to refute a rumour with a higher one.
    gossip.startedAs(firstEpochOf(this.#members?.presentStart(node) ?? 0))
    this.#forgetUnknown()
    this.#updateAllPartners() // cheaper now than from another timer
  }

  /** Membership forgets failed and departed nodes after a day. Drop their state here too, once no scope hides their rows. */
  #forgetUnknown(): void {
    const { clock, gossip } = this.#o
    const nowMs = clock.now()
    if (this.#members === undefined || nowMs - this.#forgotAtMs < forgetMs) return
    this.#forgotAtMs = nowMs
    for (const owner of this.#ownerStates.keys()) {
      if (this.#members.member(owner) !== undefined || this.#stateOf(owner) !== 'alive') continue
      const isHidden = [...this.#joined.values()].some(({ ref }) => gossip.hides(scopeOf(ref), owner))
      if (!isHidden) this.#ownerStates.delete(owner)
    }
    for (const { ref } of this.#joined.values()) this.#hideUnknown(scopeOf(ref), this.#members)
  }

  /**
   * Marks owners unknown to membership as failed, so that their rows expire. Otherwise this node would keep requesting rows that
   * other nodes have forgotten.
   */
  #hideUnknown(scope: string, members: Members): void {
    const { gossip, node } = this.#o
    for (const owner of gossip.known(scope)) {
      if (owner === node || members.presentStart(owner) !== undefined || gossip.hides(scope, owner)) continue
      this.#ownerStates.set(owner, 'failed')
      gossip.setOwnerState(owner, 'failed', scope)
    }
  }

  /**
   * Holds every network of `default`, plus the networks of local tasks, which the tables may lack. The network of another
   * namespace is held only while it has tasks, so an idle namespace costs nothing.
   */
  #holdAll(): void {
    if (this.#authority === undefined) return
    const view = this.#authority.store.view()
    const used = [...this.#authority.attachments.networks()].flatMap((id) => view.network(id) ?? [])
    const networks = new Set([...view.networksIn(defaultNamespace), ...used])
    for (const network of networks) this.#join(network, 'holder')
    const active = new Set([...Array.from(networks, ({ id }) => id), ...this.#own])
    for (const [id, joined] of [...this.#joined]) {
      if (active.has(id)) continue
      if (view.network(id) === undefined) this.#leave(id)
      else joined.cancelLeave ??= this.#o.clock.after(2 * lingerMs, () => this.#leave(id))
    }
  }

  #join(network: NetworkRef, part: 'holder' | 'reader' | 'author'): JoinedNetwork {
    const { gossip } = this.#o
    const scope = scopeOf(network)
    const known = this.#joined.get(network.id)
    if (known !== undefined) {
      known.cancelLeave?.()
      known.cancelLeave = undefined
      gossip.become(scope, part)
      return known
    }
    gossip.join(scope, { part })
    const table = new EndpointTable(gossip, scope, this.#o.clock, (row) => this.#notify(row))
    const joined: JoinedNetwork = { ref: { id: network.id, name: network.name }, table, cancelLeave: undefined }
    this.#joined.set(network.id, joined)
    for (const [owner, ownerState] of this.#ownerStates) gossip.setOwnerState(owner, ownerState, scope)
    this.#updatePartners(joined.ref)
    return joined
  }

  #leave(id: string): void {
    const joined = this.#joined.get(id)
    if (joined === undefined) return
    joined.cancelLeave?.()
    joined.table.stop()
    this.#joined.delete(id)
    this.#o.gossip.leave(scopeOf(joined.ref))
    this.#notify()
  }

  /**
   * Tells gossip whom to contact. Partners are the connected managers, with which this node replicates the scope. Readers are the
   * network's connected workers, to which a manager pushes updates.
   */
  #updatePartners(network: NetworkRef): void {
    const { gossip, pool, node } = this.#o
    const managers = new Set(this.#o.managers())
    const isLinked = (each: string): boolean => each !== node && pool.link(each) !== undefined
    gossip.partners(scopeOf(network), [...managers].filter(isLinked))
    const belonging = this.#authority?.attachments.nodes(network.id) ?? []
    const readers = [...belonging].filter((each) => isLinked(each) && !managers.has(each))
    gossip.readers(scopeOf(network), readers)
  }

  #belongs(scope: string, node: string): boolean {
    const network = networkOf(scope)
    return network !== undefined && (this.#authority?.attachments.has(network, node) ?? false)
  }

  #hasLeftLately(scope: string, node: string): boolean {
    const network = networkOf(scope)
    return network !== undefined && (this.#authority?.attachments.hasLeftLately(network, node) ?? false)
  }

  #isManager(node: string): boolean {
    return this.#o.pool.link(node)?.identity.role === 'manager'
  }

  #updateOwnerState(owner: string): void {
    if (owner === this.#o.node) return
    const ownerState = this.#stateOf(owner)
    // 'alive' is never stored, so it is always passed on: a scope may still be refusing the rows of a forgotten owner.
    if (this.#ownerStates.get(owner) === ownerState) return
    if (ownerState === 'alive') this.#ownerStates.delete(owner)
    else this.#ownerStates.set(owner, ownerState)
    for (const { ref } of this.#joined.values()) this.#o.gossip.setOwnerState(owner, ownerState, scopeOf(ref))
  }

  #stateOf(owner: string): OwnerState {
    if (this.#removed.has(owner)) return 'removed'
    const memberState = this.#members?.member(owner)?.state
    if (memberState === 'left' || memberState === 'failed') return memberState
    return this.#authority?.store.view().node(owner)?.state === 'down' ? 'failed' : 'alive'
  }

  #notifyOfTask(task: Task): void {
    if (task.node !== undefined && this.#observers.size > 0) this.#notify({ owner: task.node, task: taskId(task) })
  }

  #notify(row?: EndpointRowRef): void {
    for (const observer of this.#observers) observer(row)
  }
}
