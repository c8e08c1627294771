/**
 * The random workload of the Raft simulator: client and operator requests (`work`) and injected faults (`trouble`). It also
 * replaces retired nodes, whose logs are corrupt and which never run again. `node.drive` gives one input to a node's Raft core
 * and processes the output. In a lease read, the leader responds without asking a quorum, because its followers have promised not
 * to vote for a while (`votePromise`).
 */
import { pick, type Random, randomBelow } from '../../base/random.js'
import type { ConfChange, ConfChangeSingle, ConfState, RaftId } from '../../raft/core/state.js'
import type { InvariantChecker } from './checks.js'
import { isJoint, membersOf } from './configurations.js'
import { nextRepair } from './operator.js'
import type { SimEvent } from './sim-context.js'
import type { SimNetwork } from './sim-network.js'
import { numberToBytes, type SimNode } from './sim-node.js'
import { type SimPlan, TICK, type Trouble, type Work } from './sim-plan.js'

/** The group as the workload sees it. */
export interface SimGroup {
  readonly plan: SimPlan
  readonly nodes: readonly SimNode[]
  readonly network: SimNetwork
  readonly checks: InvariantChecker
  readonly now: number
  readonly trace: ((line: string) => void) | undefined
  /** The live leader of the highest term. */
  leader(): SimNode | undefined
  /** Starts a node that is not yet a member. Undefined at the node limit. */
  addNode(): SimNode | undefined
  /** Like `addNode`, with a higher limit, for replacing a retired node. */
  addStandby(): SimNode | undefined
  after(delay: number, event: SimEvent): void
}

/** The longest time for which messages from one node to another are held back ("clogged"): several elections. */
const CLOG_SPAN = 500
/** Maximum pause in time units. With leases, the pause must be long enough for the followers' vote promises to expire. */
const PAUSE = 300
const LONG_PAUSE = 1_000
/** Schedules the wake event just before a pause ends, so that the node's timers fire before it reads its messages. */
const JUST_BEFORE = 0.001

/** Generates requests and faults according to the plan's weights. */
export class Workload {
  readonly #group: SimGroup
  readonly #random: Random
  #lastProposal = 0
  #lastRead = 0

  constructor(group: SimGroup, random: Random) {
    this.#group = group
    this.#random = random
  }

  /** Performs one random client or operator request. */
  work(): void {
    const group = this.#group
    const action = pickWeighted(this.#random, group.plan.work)
    const node = this.#someNode()
    if (action === undefined || node === undefined) return
    group.trace?.(`      ${action} at ${node.id}`)
    switch (action) {
      case 'propose':
        for (let count = this.#random() < 0.1 ? 8 : 1; count > 0; count--) this.propose(node)
        return
      case 'membership':
        this.#changeMembership(group.leader() ?? node)
        return
      case 'transfer': {
        const target = pick(this.#random, node.config.voters)
        if (target !== undefined) node.drive((core) => core.transferLeader(target))
        return
      }
      case 'read': {
        const request = ++this.#lastRead
        group.checks.readRequested(request)
        node.drive((core) => core.readIndex(numberToBytes(request, 4)))
        return
      }
      case 'lease-read':
        // Ask any node that considers itself leader, including a deposed leader.
        this.#readByLease(
          pick(
            this.#random,
            group.nodes.filter(({ view }) => view.isLeader),
          ) ?? node,
        )
        return
      case 'snapshot':
        node.snapshot()
        return
      case 'campaign':
        node.drive((core) => core.campaign())
        return
      case 'forget-leader':
        node.drive((core) => core.forgetLeader())
        return
    }
  }

  /** Proposes an entry with unique data. */
  propose(node: SimNode): void {
    const data = numberToBytes(++this.#lastProposal, 4 + randomBelow(this.#random, 20))
    node.drive((core) => core.propose(data))
  }

  /** Injects or heals one fault. */
  trouble(): void {
    const { plan, nodes, network, trace } = this.#group
    const action = pickWeighted(this.#random, plan.trouble)
    const ids = nodes.map((node) => node.id)
    const node = pick(this.#random, nodes)
    if (action === undefined || node === undefined) return
    trace?.(`      ${action}${action.startsWith('crash') || action === 'pause' || action === 'isolate' ? ` (${node.id})` : ''}`)
    switch (action) {
      case 'split':
        network.split(ids)
        return
      case 'one-way':
        network.splitOneWay(ids)
        return
      case 'isolate':
        network.isolate((this.#random() < 0.5 ? this.#group.leader() : undefined)?.id ?? node.id, ids)
        return
      case 'heal':
        network.heal()
        return
      case 'crash':
        this.#crash(node)
        return
      case 'crash-leader':
        this.#crash(this.#group.leader() ?? node)
        return
      case 'crash-all':
        for (const each of nodes) this.#crash(each)
        return
      case 'pause':
        this.#pause(this.#toPause(node), 20 + this.#random() * (plan.core.votePromise > 0 ? LONG_PAUSE : PAUSE))
        return
      case 'reset':
        this.#reset(node, pick(this.#random, nodes) ?? node)
        return
      case 'clog': {
        const other = pick(this.#random, nodes)
        const until = this.#group.now + 20 + this.#random() * CLOG_SPAN
        if (other !== undefined && other !== node) network.clog(node.id, other.id, until)
        return
      }
    }
  }

  #readByLease({ id, incarnation }: SimNode): void {
    this.#group.after(0, { type: 'lease-read', node: id, incarnation, request: ++this.#lastRead })
  }

  /** With lease reads, prefer pausing the leader. */
  #toPause(node: SimNode): SimNode {
    if (this.#group.plan.work['lease-read'] === 0 || this.#random() < 0.5) return node
    return this.#group.leader() ?? node
  }

  #pause(node: SimNode, span: number): void {
    const { now, plan } = this.#group
    const isMachine = plan.suspendRate > 0 && this.#random() < plan.suspendRate
    node.pause(now + span, isMachine ? 'machine' : 'process')
    // This read is handled on resume, before any message from other nodes.
    if (plan.work['lease-read'] > 0) this.#readByLease(node)
    // Sometimes the node processes all its missed ticks on resuming, before it reads any message.
    if (plan.hastyTimersRate === 0 || this.#random() >= plan.hastyTimersRate) return
    const ticks = Math.floor(span / TICK)
    this.#group.after(span - JUST_BEFORE, { type: 'wake', node: node.id, incarnation: node.incarnation, ticks })
  }

  /** Breaks a link in one or both directions, or only briefly. Each end may get a false report that the other is dead. */
  #reset({ id: one }: SimNode, { id: other }: SimNode): void {
    const { network, plan } = this.#group
    for (const [from, to] of [
      [one, other],
      [other, one],
    ] as const) {
      if (from === to) continue
      if (this.#random() < 0.5) network.cut(from, to)
      if (this.#random() < plan.refusalRate) this.#group.after(this.#random() * 5, { type: 'refused', node: from, by: to })
    }
  }

  #crash(node: SimNode): void {
    if (!node.isUp) return
    // Crashes the node at once or, with synchronous storage, partway through its next batch of writes and messages.
    node.doom()
    const downtimeMax = this.#random() < 0.5 ? 5 : 400
    this.#group.after(1 + this.#random() * downtimeMax, { type: 'restart', node: node.id })
  }

  #someNode(): SimNode | undefined {
    const leader = this.#random() < 0.7 ? this.#group.leader() : undefined
    return leader ?? pick(this.#random, this.#group.nodes)
  }

  /**
   * Proposes the next membership change, if one is due, towards replacing retired members. Returns false if no member is retired.
   */
  repair(leader: SimNode): boolean {
    const { nodes } = this.#group
    const members = membersOf(leader.config)
    if (!nodes.some(({ id, isRetired }) => isRetired && members.includes(id))) return false
    const change = nextRepair(leader.config, leader.applied, nodes, () => this.#standby(leader.config))
    if (change !== undefined) leader.drive((core) => core.proposeConfChange(change))
    return true
  }

  #changeMembership(node: SimNode): void {
    const { nodes } = this.#group
    // Repair a lost member first, because any other change could cost the remaining nodes their quorum.
    if (nodes.some(({ isRetired }) => isRetired) && (!node.view.isLeader || this.repair(node))) return
    const change = this.#nextChange(node.config)
    if (change !== undefined) node.drive((core) => core.proposeConfChange(change))
  }

  #nextChange(config: ConfState): ConfChange | undefined {
    // A joint configuration has both old and new voters. An empty change leaves it, unless Raft does so automatically.
    if (isJoint(config) && this.#random() < 0.9) return config.autoLeave ? undefined : { transition: 'auto', changes: [] }
    const count = this.#random() < 0.7 ? 1 : 2 + randomBelow(this.#random, 2)
    const changes: ConfChangeSingle[] = []
    for (let at = 0; at < count; at++) {
      const single = this.#nextSingle(config)
      if (single !== undefined && !changes.some(({ nodeId }) => nodeId === single.nodeId)) changes.push(single)
    }
    if (changes.length === 0) return undefined
    if (changes.length === 1 && this.#random() < 0.4) return { v1: true, changes }
    return { transition: pick(this.#random, ['auto', 'implicit', 'explicit'] as const) ?? 'auto', changes }
  }

  /**
   * Picks one membership change. As in etcd's notation, `v` adds a voter, `l` adds a learner, `r` removes a node and `u` updates
   * one.
   */
  #nextSingle(config: ConfState): ConfChangeSingle | undefined {
    const { voters, learners } = config
    const type = pick(this.#random, ['v', 'v', 'l', 'l', 'r', 'promote', 'promote', 'demote', 'u'] as const)
    switch (type) {
      case 'promote':
        return single('v', pick(this.#random, learners))
      case 'demote':
        return voters.length > 2 ? single('l', pick(this.#random, voters)) : undefined
      case 'r':
        return voters.length > 2 ? single('r', pick(this.#random, membersOf(config))) : undefined
      case 'u':
        return single('u', pick(this.#random, voters))
      default:
        return type === undefined ? undefined : single(type, this.#newcomer(config))
    }
  }

  /** A node that has never been in a configuration: raft ids are not used again. */
  #newcomer(config: ConfState): RaftId | undefined {
    return (pick(this.#random, this.#unusedNodes(config)) ?? this.#group.addNode())?.id
  }

  #standby(config: ConfState): RaftId | undefined {
    return (this.#unusedNodes(config)[0] ?? this.#group.addStandby())?.id
  }

  #unusedNodes(config: ConfState): readonly SimNode[] {
    const known = new Set(this.#group.checks.configs.flatMap((past) => membersOf(past.config)))
    for (const id of membersOf(config)) known.add(id)
    return this.#group.nodes.filter((node) => !known.has(node.id) && !node.isRetired)
  }
}

function single(type: 'v' | 'l' | 'r' | 'u', nodeId: RaftId | undefined): ConfChangeSingle | undefined {
  return nodeId === undefined ? undefined : { type, nodeId }
}

function pickWeighted<Name extends Work | Trouble>(random: Random, weights: Readonly<Record<Name, number>>): Name | undefined {
  let total = 0
  for (const name in weights) total += weights[name]
  let rest = random() * total
  for (const name in weights) {
    rest -= weights[name]
    if (rest < 0) return name
  }
  return undefined
}
