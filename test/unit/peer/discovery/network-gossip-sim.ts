/**
 * A harness for service discovery tests. It runs the real gossip of task endpoints between several nodes in virtual time, while
 * the test controls the connections (links), the managers' store and the failure detector's view (membership). Nodes whose id
 * starts with `m` are managers.
 */

import { seededRandom } from '../../../../lib/base/random.js'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import { type DesiredState, type TaskState, taskId } from '../../../../lib/model/tasks/task.js'
import type { NetworkRef } from '../../../../lib/model/traffic/network.js'
import { decodeGossip, encodeGossip, type GossipMessage } from '../../../../lib/overlay/gossip/messages.js'
import type { LinkEvent } from '../../../../lib/overlay/transport/index.js'
import { PeerGossip, type PeerGossipOptions } from '../../../../lib/peer/membership/peer-gossip.js'
import type { PeerMembership } from '../../../../lib/peer/membership/peer-membership.js'
import { endpointTable, networkOf, scopeOf } from '../../../../lib/protocol/contract/peers/endpoint-rows.js'
import type { AssignedTask, TaskReport } from '../../../../lib/protocol/contract/peers/session.js'
import type { Op } from '../../../../lib/protocol/store/command.js'
import { found, type Harness, newestLevel, node as nodeOps, openHarness } from '../../protocol/store/harness.js'
import { aTask } from '../../runtime/agent/fakes.js'

type Pool = PeerGossipOptions['pool']
type Members = Pick<PeerMembership, 'member' | 'presentStart' | 'observe' | 'members'>
type MemberState = 'alive' | 'degraded' | 'suspect' | 'failed' | 'left'

interface Running {
  readonly task: AssignedTask
  readonly node: string
  readonly handle: number
}

interface Process {
  readonly id: string
  readonly gossip: PeerGossip
  readonly observers: Set<(event: LinkEvent) => void>
  /** The links that this process has been notified of. */
  readonly linked: Set<string>
  /** Makes a manager stop following the store. */
  unfollow: (() => void) | undefined
  receive: ((from: { node: string; role: string }, bytes: Uint8Array) => void) | undefined
}

export interface Sent {
  readonly from: string
  readonly to: string
  readonly message: GossipMessage
  readonly sizeBytes: number
}

export const networkA: NetworkRef = { id: 'network0000a', name: 'a' }
export const networkB: NetworkRef = { id: 'network0000b', name: 'b' }
export const serviceA = 'service0000a'
export const serviceB = 'service0000b'

const isManager = (id: string): boolean => id.startsWith('m')

export class NetworkGossipSim {
  readonly clock: ManualClock
  readonly random
  readonly #harness: Harness
  readonly #processes = new Map<string, Process>()
  readonly #epochs = new Map<string, number>()
  readonly #members = new Map<string, MemberState>()
  readonly #memberObservers = new Map<string, Set<(node: string) => void>>()
  readonly #running = new Map<string, Running>()
  readonly #cut = new Set<string>()
  #handles = 0
  /** Every message that was sent, lost ones too. */
  sent: Sent[] = []
  /** Whether one node's membership knows another. New members do not learn of dead nodes. */
  knows: (id: string, other: string) => boolean = () => true
  /** Messages for which this returns true are dropped. */
  loses: (sent: Sent) => boolean = () => false

  /** Managers m1… share one store, and the first running manager leads. Services A and B use networks a and b. */
  static async open(nodes: readonly string[], seed = 1, clock = new ManualClock()): Promise<NetworkGossipSim> {
    const harness = await openHarness()
    const sim = new NetworkGossipSim(harness, seed, clock)
    const service = async (id: string, name: string, network: NetworkRef): Promise<void> => {
      await harness.submit({ op: 'network.create', ...network, labels: {} })
      await harness.submit({ op: 'service.create', id, spec: { name, task: { command: ['x'], networks: [network.name] } } })
    }
    // `found` is the store operation that bootstraps the cluster.
    await harness.submit(found, newestLevel, ...nodes.flatMap((id) => nodeOps(id)))
    await service(serviceA, 'a-service', networkA)
    await service(serviceB, 'b-service', networkB)
    for (const id of nodes) sim.start(id)
    sim.run(1_000)
    return sim
  }

  private constructor(harness: Harness, seed: number, clock: ManualClock) {
    this.#harness = harness
    this.clock = clock
    this.random = seededRandom(seed)
  }

  get nodes(): readonly string[] {
    return [...this.#processes.keys()]
  }

  submit(...ops: Op[]): Promise<number> {
    return this.#harness.submit(...ops)
  }

  process(id: string): PeerGossip {
    const found = this.#processes.get(id)
    if (found === undefined) throw new Error(`${id} is not up`)
    return found.gossip
  }

  start(id: string): void {
    const epoch = (this.#epochs.get(id) ?? 0) + 1
    this.#epochs.set(id, epoch)
    const process: Process = {
      id,
      observers: new Set(),
      linked: new Set(),
      unfollow: undefined,
      receive: undefined,
      gossip: new PeerGossip({
        node: id,
        role: isManager(id) ? 'manager' : 'worker',
        epoch,
        address: `10.0.0.1:${7_000 + Number(id.slice(1))}`,
        pool: this.#pool(id),
        clock: this.clock,
        random: this.random,
        managers: () => this.nodes.filter(isManager),
      }),
    }
    this.#processes.set(id, process)
    process.gossip.start()
    process.gossip.networks.followMembers(this.#membersFor(id))
    if (isManager(id)) {
      const { store } = this.#harness
      process.unfollow = process.gossip.followStore(store, () => this.nodes.filter(isManager).sort()[0] === id)
    }
    this.member(id, 'alive')
    this.#linksChanged()
  }

  /** Ends the process without notice. */
  async crash(id: string): Promise<void> {
    const process = this.#processes.get(id)
    this.#processes.delete(id)
    this.#memberObservers.delete(id)
    await process?.gossip.stop()
    this.#linksChanged()
  }

  /** Turns a manager into a worker, but keeps its links. */
  demote(id: string): void {
    const process = this.#processes.get(id)
    process?.unfollow?.()
    process?.gossip.become('worker')
  }

  /** Sets a node's membership state. */
  member(id: string, state: MemberState): void {
    this.#members.set(id, state)
    for (const observers of this.#memberObservers.values()) for (const observer of observers) observer(id)
  }

  /** Raises the node's epoch (its restart counter), as if it had refuted a membership update with a higher one. */
  outbid(id: string): void {
    this.#epochs.set(id, (this.#epochs.get(id) ?? 0) + 2)
    this.member(id, 'alive')
  }

  /** Cuts all links to and from these nodes. */
  cutOff(...ids: readonly string[]): void {
    for (const id of ids) this.#cut.add(id)
    this.#linksChanged()
  }

  heal(): void {
    this.#cut.clear()
    this.#linksChanged()
  }

  /** Replaces the link between two nodes without a gap. */
  relink(a: string, b: string): void {
    for (const type of ['down', 'up'] as const) {
      this.#emitLinkEvent(a, b, type)
      this.#emitLinkEvent(b, a, type)
    }
  }

  /** Creates a running task in a slot on a node. Returns its id. */
  async runTask(service: string, slot: number, node: string): Promise<string> {
    const network = service === serviceA ? networkA : networkB
    const handle = ++this.#handles
    await this.submit(
      { op: 'tasks.create', service, specVersion: 1, slotFrom: slot, slotTo: slot, desired: 'running' },
      { op: 'tasks.assign', tasks: [handle], nodes: [node] },
    )
    const record = this.#harness.store.view().task(handle)
    if (record === undefined) throw new Error('no such task')
    const id = taskId(record)
    const named = { service, serviceName: service === serviceA ? 'a-service' : 'b-service', slot }
    const template = aTask(id)
    const task: AssignedTask = { ...template, ...named, spec: { ...template.spec, networks: [network] } }
    this.#running.set(id, { task, node, handle })
    await this.report(id, 'running')
    return id
  }

  /** Records a task's state on its node and in the store. */
  async report(id: string, state: TaskState, desired: DesiredState = 'running'): Promise<void> {
    const running = this.#running.get(id)
    if (running === undefined) throw new Error(`no task ${id}`)
    const { task, node, handle } = running
    const report: TaskReport = { id, state, message: state }
    if (this.#processes.has(node)) this.process(node).ownEndpoints.saw({ ...task, desired }, report)
    if (state !== 'running') this.#running.delete(id)
    await this.submit({ op: 'tasks.observe', updates: [{ task: handle, state, message: state }] })
  }

  /** Changes only the desired state. */
  async desire(id: string, desired: DesiredState): Promise<void> {
    const { task, node, handle } = this.#running.get(id) as Running
    await this.submit({ op: 'tasks.desire', tasks: [handle], desired })
    this.process(node).ownEndpoints.saw({ ...task, desired }, { id, state: 'running', message: '' })
  }

  taskOf(node: string): Running {
    const [first] = this.tasksOf(node)
    if (first === undefined) throw new Error(`${node} runs nothing`)
    return first
  }

  /** The tasks that the store assigns to a node, for a restarting process. */
  tasksOf(node: string): readonly Running[] {
    return [...this.#running.values()].filter((each) => each.node === node)
  }

  run(forMs: number): void {
    this.clock.advance(forMs)
  }

  /** Advances time in steps of 50 ms until the condition holds. Returns the elapsed time, or infinity after `limitMs`. */
  until(limitMs: number, holds: () => boolean): number {
    const fromMs = this.clock.now()
    while (!holds()) {
      if (this.clock.now() - fromMs > limitMs) return Number.POSITIVE_INFINITY
      this.run(50)
    }
    return this.clock.now() - fromMs
  }

  /** The sorted ids of a service's tasks that a node shows. */
  visibleTasks(id: string, service?: string): readonly string[] {
    const filter = service === undefined ? {} : { service }
    return this.process(id)
      .endpoints.list(filter)
      .map(({ task }) => task)
  }

  /** The messages about a network that brought a node the endpoints (rows) of other nodes. */
  rowsTo(node: string, network: NetworkRef): readonly Sent[] {
    return this.sent.filter(
      ({ to, message }) =>
        to === node &&
        message.scope === scopeOf(network) &&
        message.type === 'deltas' &&
        message.deltas.some(({ owner, rows }) => owner !== node && rows.some(({ table }) => table === endpointTable)),
    )
  }

  /** Injects a forged message. */
  forge(from: string, to: string, message: GossipMessage): void {
    this.#deliver(from, to, encodeGossip(message))
  }

  #membersFor(id: string): Members {
    const observers = new Set<(node: string) => void>()
    this.#memberObservers.set(id, observers)
    return {
      member: (node) => {
        const state = this.knows(id, node) ? this.#members.get(node) : undefined
        return state === undefined ? undefined : { state, accusers: 0, isRefused: false, sinceMs: 0, heardMs: 0 }
      },
      // The epoch (restart counter) of the node's current process, or undefined if it is unknown or gone.
      presentStart: (node) => {
        const state = this.knows(id, node) ? this.#members.get(node) : undefined
        return state === undefined || state === 'failed' || state === 'left' ? undefined : this.#epochs.get(node)
      },
      observe: (changed) => {
        observers.add(changed)
        return () => observers.delete(changed)
      },
      members: () => [],
    }
  }

  /** Managers are linked to all nodes, and workers only to managers. */
  #isLinked(a: string, b: string): boolean {
    if (a === b || !this.#processes.has(a) || !this.#processes.has(b)) return false
    return (isManager(a) || isManager(b)) && !this.#cut.has(a) && !this.#cut.has(b)
  }

  #pool(self: string): Pool {
    const identityOf = (node: string) => ({ node, role: isManager(node) ? 'manager' : 'worker' })
    const pool = {
      link: (node: string) => (this.#isLinked(self, node) ? { identity: identityOf(node) } : undefined),
      send: (to: string, _channel: string, bytes: Uint8Array) => {
        if (!this.#isLinked(self, to)) return false
        const sent = { from: self, to, message: decodeGossip(bytes), sizeBytes: bytes.length }
        this.sent.push(sent)
        if (!this.loses(sent)) this.clock.after(1, () => this.#deliver(self, to, bytes))
        return true
      },
      onMessage: (_channel: string, receive: NonNullable<Process['receive']>) => {
        ;(this.#processes.get(self) as Process).receive = receive
      },
      observe: (observer: (event: LinkEvent) => void) => {
        const { observers } = this.#processes.get(self) as Process
        observers.add(observer)
        return () => observers.delete(observer)
      },
    }
    return pool as unknown as Pool // only the part that gossip uses
  }

  #deliver(from: string, to: string, bytes: Uint8Array): void {
    if (!this.#isLinked(from, to)) return
    this.#processes.get(to)?.receive?.({ node: from, role: isManager(from) ? 'manager' : 'worker' }, bytes)
  }

  #linksChanged(): void {
    for (const { id, linked } of this.#processes.values()) {
      for (const other of new Set([...linked, ...this.#processes.keys()])) {
        const isUp = this.#isLinked(id, other)
        if (isUp !== linked.has(other)) this.#emitLinkEvent(id, other, isUp ? 'up' : 'down')
      }
    }
  }

  #emitLinkEvent(id: string, node: string, type: 'up' | 'down'): void {
    const { linked, observers } = this.#processes.get(id) as Process
    if (type === 'up') linked.add(node)
    else linked.delete(node)
    for (const observer of observers) observer({ type, node } as LinkEvent) // only the fields that gossip reads
  }
}

/** Selects gossip about a network's endpoints, as opposed to the reports that go only to managers. */
export function isEndpointGossip({ message }: Pick<Sent, 'message'>): boolean {
  return networkOf(message.scope) !== undefined
}
