/**
 * The event loop of the deterministic Raft simulator. The seed determines a plan of settings and fault rates. A `work` event is a
 * client or operator action, a `trouble` event injects a fault, and "calm" means that faults have stopped. "Core" has two
 * meanings here: a node's Raft state machine (as in `plan.core`), and the quorum that is healed in phase two.
 */

import { assert } from '../../base/assert.js'
import { messageOf } from '../../base/errors.js'
import { pick, type Random } from '../../base/random.js'
import { notifyListener, rejectAsync } from '../../base/user-code.js'
import type { Message } from '../../raft/core/messages.js'
import type { ConfState, RaftId } from '../../raft/core/state.js'
import { BOOT_INDEX, type CheckName, InvariantChecker, type RunCounts, SimViolation } from './checks.js'
import { isJoint, membersOf } from './configurations.js'
import { EventQueue } from './event-queue.js'
import { named, namedHooks } from './named-hooks.js'
import type { SimContext, SimEvent, SimHooks } from './sim-context.js'
import { SimNetwork } from './sim-network.js'
import { bootSnapshot, SimNode } from './sim-node.js'
import { checkedOptions, checkedPlan, type SimOptions } from './sim-options.js'
import { planFor, randomStreamFor, type SimPlan, TICK, withoutFaults } from './sim-plan.js'
import { canLose, chooseMinimalQuorum } from './survivors.js'
import { describeEvent } from './trace.js'
import { type SimGroup, Workload } from './workload.js'

export const EVENTS_DEFAULT = 2_500

/** The result of a run. `held` means that no invariant was violated. */
export type Verdict =
  | { readonly outcome: 'held'; readonly seed: number; readonly step: number; readonly counts: RunCounts }
  | {
      readonly outcome: 'violated'
      readonly seed: number
      /** The event, counted from 1, after which a check failed. */
      readonly step: number
      readonly check: CheckName
      readonly message: string
      readonly error: unknown
    }

/**
 * Runs one simulated Raft group from its seed, in three phases:
 * 1. Anything may fail. Safety is checked after every event.
 * 2. In many runs, only a minimal quorum is healed and must make progress while the rest stays broken.
 * 3. All faults end. Every node must converge and go quiet.
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION for an unknown option, hook, ingredient or check
 * @example
 * import { simulate } from 'skein/sim'
 *
 * for (let seed = 1; seed <= 100; seed++) {
 *   const result = simulate({ seed })
 *   if (result.outcome === 'violated') console.log(`seed ${seed} breaks ${result.check}: ${result.message}`)
 * }
 */
export function simulate(options: SimOptions): Verdict {
  const sim = new RaftSim(checkedOptions(options))
  const { seed } = options
  try {
    sim.runTroubled()
    sim.runCore()
    sim.runCalm()
    return { outcome: 'held', seed, step: sim.step, counts: sim.checks.counts }
  } catch (error) {
    return violatedVerdict(seed, sim.step, error)
  }
}

/** @internal */
export function violatedVerdict(seed: number, step: number, thrown: unknown): Verdict {
  const check = thrown instanceof SimViolation ? thrown.check : 'core-threw'
  const error = check === 'hook-threw' ? (thrown as SimViolation).cause : thrown
  return { outcome: 'violated', seed, step, check, message: messageOf(thrown), error }
}

const NODES_MAX = 8
const LIVENESS_TIMEOUTS_MAX = 60
/** Time that the slowest settings may take to bring one entry to a node that lacks everything. */
const CATCH_UP_TICKS = 3
/** Events between inspections of the nodes' internal state. Bad state persists, so checking after every event is unnecessary. */
const INSPECT_EVERY = 16
const QUIET_TIMEOUTS = 5
const noConfig: ConfState = { voters: [], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false }
type NodeEvent = 'tick' | 'synced' | 'applied' | 'flush' | 'wake' | 'impatient' | 'lease-read' | 'turn' | 'restart'
/** Extra nodes allowed beyond NODES_MAX, to replace nodes that lost their logs. */
const STANDBYS_MAX = 6

/** A group and its simulated environment; `simulate` and `simulateFailover` run it. */
export class RaftSim implements SimContext, SimGroup {
  plan: SimPlan
  step = 0
  readonly hooks: SimHooks
  readonly trace: ((line: string) => void) | undefined
  readonly checks: InvariantChecker
  readonly network: SimNetwork
  readonly nodes: SimNode[] = []
  readonly #queue = new EventQueue<SimEvent>()
  readonly #byId = new Map<RaftId, SimNode>()
  readonly #random: Random
  readonly #externalRandom: Random
  readonly #workload: Workload
  #isCalm = false
  /** The quorum that is healed in phase two. Undefined means all nodes. */
  #healedQuorum: ReadonlySet<RaftId> | undefined
  #sent = 0

  constructor({ seed, eventsMax = EVENTS_DEFAULT, without = [], skip = [], hooks = {}, adjust, trace }: SimOptions) {
    rejectAsync('options', { adjust }, ['adjust'])
    rejectAsync('hooks', hooks, ['createCore', 'found', 'carry', 'apply', 'tickLength', 'readDamaged'])
    const plan = planFor(seed, eventsMax, new Set(without))
    this.plan = adjust === undefined ? plan : checkedPlan(adjust(plan), plan)
    this.hooks = namedHooks(hooks)
    this.trace = trace && named('trace', (line: string) => notifyListener('trace', trace, line))
    // Each number selects an independent random stream of the same seed.
    this.network = new SimNetwork(this.plan.network, randomStreamFor(seed, 1))
    this.#random = randomStreamFor(seed, 2)
    this.#externalRandom = randomStreamFor(seed, 9)
    this.#workload = new Workload(this, randomStreamFor(seed, 3))
    const voters = Array.from({ length: this.plan.nodes }, (_, at) => at + 1)
    const boot = bootSnapshot(BOOT_INDEX, voters)
    this.checks = new InvariantChecker(new Set(skip), boot)
    for (const id of voters) this.#addNode(new SimNode(id, this, boot))
  }

  get now(): number {
    return this.#queue.now
  }

  /** Phase one: faults and client work. Checks everything except liveness. */
  runTroubled(): void {
    for (const node of this.nodes) node.start()
    this.after(0, { type: 'work' })
    this.after(this.plan.troublePause, { type: 'trouble' })
    while (this.step < this.plan.eventsMax && this.next());
  }

  /** Phase two: only a quorum (the core) is healed. It must elect, commit and agree whatever the other nodes do. */
  runCore(): void {
    if (!this.plan.isRestBroken) return
    const random = randomStreamFor(this.plan.seed, 5)
    const core = chooseMinimalQuorum(random, this.checks.configs, this.nodes)
    if (core === undefined) return
    this.trace?.(`      --- core ${[...core].join(',')}`)
    this.checks.counts.cores++
    this.#isCalm = true
    this.#healedQuorum = core
    const timeout = this.plan.core.electionTick * TICK
    const calm = withoutFaults(this.plan)
    this.network.heal() // an outside leader that reaches only part of the core could block progress forever
    this.network.calmBetween(core, calm.network)
    // Bring far-off events forward, so that delays from phase one do not use up the deadline.
    this.#queue.hasten(20 * TICK)
    this.#breakRest(core, random)
    this.plan = { ...calm, network: this.plan.network }
    for (const node of this.nodes) if (core.has(node.id)) node.calm()
    const target = this.checks.lastCommitted + 1
    const longest = Math.max(...this.nodes.map((node) => node.view.log.lastIndex))
    const deadline = this.now + LIVENESS_TIMEOUTS_MAX * timeout + longest * CATCH_UP_TICKS * TICK
    this.#convergeCore(core, target, deadline)
    this.#healedQuorum = undefined
  }

  /** Phase three: all faults end, and the group must recover completely. */
  runCalm(): void {
    this.trace?.('      --- calm')
    this.#isCalm = true
    this.plan = withoutFaults(this.plan)
    this.network.calm(this.plan.network)
    this.#queue.hasten(2 * TICK)
    for (const node of this.nodes) node.calm()
    const timeout = this.plan.core.electionTick * TICK
    const target = this.checks.lastCommitted + 1
    const longest = Math.max(...this.nodes.map((node) => node.view.log.lastIndex))
    const deadline = this.now + LIVENESS_TIMEOUTS_MAX * timeout + longest * CATCH_UP_TICKS * TICK
    if (this.#converge(target, deadline) === undefined) return
    const settled = this.now + 2 * timeout // an election or a transfer under way may still end
    while (this.now < settled && this.next());
    const leader = this.#converge(target, deadline + 2 * timeout)
    if (leader !== undefined) this.#runQuiet(leader)
  }

  after(delay: number, event: SimEvent): void {
    this.#queue.after(delay, event)
  }

  post(sender: RaftId, message: Message): void {
    this.#sent++
    const carried = this.hooks.carry === undefined ? message : this.hooks.carry(message)
    const carry = (delay: number, copy: Message): void => this.after(delay, { type: 'deliver', sender, message: copy })
    if (carried === undefined || !this.network.send(sender, carried, this.now, carry)) this.#lost(sender, message)
  }

  /** Reports a node's death to each reachable node as a refused connection, with probability `refusalRate`. */
  died(id: RaftId): void {
    const { refusalRate } = this.plan
    if (refusalRate === 0) return
    for (const node of this.nodes) {
      if (node.id === id || this.#externalRandom() >= refusalRate) continue
      if (this.network.isOpen(id, node.id)) this.after(this.#externalRandom() * 5, { type: 'refused', node: node.id, by: id })
    }
  }

  propose(node: SimNode): void {
    this.#workload.propose(node)
  }

  /** A random number for events outside the nodes. */
  chance(): number {
    return this.#externalRandom()
  }

  leader(): SimNode | undefined {
    let found: SimNode | undefined
    for (const node of this.nodes) {
      if (node.view.isLeader && (found === undefined || node.view.term > found.view.term)) found = node
    }
    return found
  }

  addNode(): SimNode | undefined {
    return this.nodes.length < NODES_MAX ? this.#start() : undefined
  }

  addStandby(): SimNode | undefined {
    return this.nodes.length < NODES_MAX + STANDBYS_MAX ? this.#start() : undefined
  }

  #start(): SimNode {
    const node = new SimNode(this.nodes.length + 1, this, undefined)
    this.#addNode(node)
    node.start()
    return node
  }

  #addNode(node: SimNode): void {
    this.nodes.push(node)
    this.#byId.set(node.id, node)
  }

  /** Takes one event; false when there is none. */
  next(): boolean {
    const event = this.#queue.next()
    if (event === undefined) return false
    this.step++
    this.trace?.(`${String(this.step).padStart(5)} ${this.now.toFixed(1)} ${describeEvent(event)}`)
    this.#handle(event)
    if (this.step % INSPECT_EVERY === 0) for (const node of this.nodes) node.inspect()
    return true
  }

  #handle(event: SimEvent): void {
    switch (event.type) {
      case 'work':
        if (this.#isCalm) return
        this.#workload.work()
        this.after(-Math.log(1 - this.#random()) * this.plan.workPause, event)
        return
      case 'trouble':
        if (this.#isCalm) return
        this.#workload.trouble()
        this.after(-Math.log(1 - this.#random()) * this.plan.troublePause, event)
        return
      case 'deliver':
        this.#deliver(event)
        return
      case 'unreachable':
        this.#byId.get(event.node)?.drive((core) => core.reportUnreachable(event.to))
        return
      case 'refused':
        this.#refuse(event)
        return
      case 'snapshot-sent':
        this.#byId.get(event.node)?.drive((core) => core.reportSnapshot(event.to, event.arrived))
        return
      default: {
        const node = this.#byId.get(event.node)
        if (node !== undefined) this.#handleAt(node, event)
      }
    }
  }

  #handleAt(node: SimNode, event: Extract<SimEvent, { type: NodeEvent }>): void {
    if (event.type === 'restart') {
      if (!this.#isCalm || this.#healedQuorum?.has(node.id)) this.#restart(node)
      return
    }
    // `incarnation` counts the node's starts. Drop events that were scheduled before its last start.
    if (!node.isUp || node.incarnation !== event.incarnation) return
    if (event.type === 'wake') {
      node.wake(event.ticks)
      return
    }
    if (this.#isPostponed(node, event)) return
    switch (event.type) {
      case 'tick':
        node.tick()
        return
      case 'synced':
        node.synced()
        return
      case 'applied':
        node.appliedOne()
        return
      case 'flush':
        node.flush()
        return
      case 'impatient':
        // Injected bug: the node responds without waiting for its disk.
        node.impatient(event.responses)
        return
      case 'turn':
        // It is this node's turn to campaign, after its leader was reported dead.
        node.turn()
        return
      case 'lease-read':
        this.checks.readRequested(event.request)
        node.readByLease(event.request)
    }
  }

  /** Restarts a node, or retires it if its log is damaged. Damage is only injected while the other nodes form a quorum. */
  #restart(node: SimNode): void {
    if (node.isRetired) return
    if (node.isUp) node.crash()
    const isSpared = this.#isCalm || this.nodes.length >= NODES_MAX + STANDBYS_MAX
    const damage = isSpared ? undefined : node.disk.damage()
    if (damage !== undefined && canLose(node, this.checks.configs, this.nodes)) {
      this.trace?.(`      ${node.id} finds its log damaged: ${JSON.stringify(damage)}`)
      if (node.retire(damage)) return
    }
    node.start()
  }

  #deliver(event: Extract<SimEvent, { type: 'deliver' }>): void {
    const { sender, message } = event
    const node = this.#byId.get(message.to)
    if (node === undefined || !node.isUp || !this.network.isOpen(sender, message.to)) {
      this.network.arrived(sender, message.to)
      this.#lost(sender, message)
      return
    }
    if (this.#isPostponed(node, event)) return
    this.network.arrived(sender, message.to)
    if (message.type === 'MsgSnap') this.#reportSnapshot(message, true)
    node.drive((core) => core.step(message))
  }

  #refuse(event: Extract<SimEvent, { type: 'refused' }>): void {
    const node = this.#byId.get(event.node)
    if (node?.isUp && !this.#isPostponed(node, event)) node.refused(event.by)
  }

  /** Defers a paused node's event until the node resumes. */
  #isPostponed(node: SimNode, event: SimEvent): boolean {
    if (node.pausedUntil <= this.now) return false
    this.after(node.pausedUntil - this.now, event)
    return true
  }

  #lost(sender: RaftId, message: Message): void {
    if (message.type === 'MsgSnap') this.#reportSnapshot(message, false)
    else if (this.network.isLossNoticed()) {
      this.after(this.#random() * 20, { type: 'unreachable', node: sender, to: message.to })
    }
  }

  #reportSnapshot({ from, to }: Message, arrived: boolean): void {
    this.after(this.#random() * 20, { type: 'snapshot-sent', node: from, to, arrived })
  }

  /** Nodes that a leader knows to be removed are switched off, as their operator would; a late proposal may bring one back. */
  #switchNodes(): void {
    const leader = this.leader()
    // Ignore a stale leader, which would treat recently added nodes as removed.
    if (leader === undefined || leader.applied < this.checks.lastCommitted) return
    if (leader.view.log.termAt(leader.applied) !== leader.view.term) return
    const members = membersOf(leader.config)
    for (const node of this.nodes) {
      if (node.isRetired || members.includes(node.id) === node.isUp) continue
      if (!node.isUp) node.start()
      else if (this.checks.configs.some(({ config }) => membersOf(config).includes(node.id))) node.crash()
    }
  }

  /** Gives each node outside the core a fault that lasts through phase two. */
  #breakRest(core: ReadonlySet<RaftId>, random: Random): void {
    const ids = this.nodes.map(({ id }) => id)
    for (const node of this.nodes) {
      if (core.has(node.id)) continue
      const fault = pick(random, ['down', 'mute', 'deaf', 'isolated', 'lossy', 'asleep'] as const)
      this.trace?.(`      ${node.id} is ${fault}`)
      if (fault === 'down' && node.isUp) node.crash()
      else if (fault === 'mute') this.network.mute(node.id, ids)
      else if (fault === 'deaf') this.network.deafen(node.id, ids)
      else if (fault === 'isolated') this.network.isolate(node.id, ids)
      else if (fault === 'asleep') node.pause(Number.MAX_SAFE_INTEGER, 'process')
    }
  }

  /** Runs until the whole core has applied `target`. Missing the deadline fails the run. */
  #convergeCore(core: ReadonlySet<RaftId>, target: number, deadline: number): void {
    const proposalPause = 2 * this.plan.core.electionTick * TICK
    let nextProposal = this.now
    for (;;) {
      const members = membersOf(this.leader()?.config ?? noConfig)
      const ours = this.nodes.filter(({ id }) => core.has(id) && members.includes(id))
      if (ours.length > 0 && ours.every(({ applied, leader }) => applied >= target && leader !== 0)) return
      if (this.now > deadline) {
        this.checks.fail('liveness', `core ${[...core].join(',')} makes no progress to ${target}: ${this.#describeNodes()}`)
        return
      }
      const proposer = this.leader()
      if (proposer !== undefined && this.now >= nextProposal) {
        nextProposal = this.now + proposalPause
        this.#workload.propose(proposer)
      }
      assert(this.next(), 'ticks never end')
    }
  }

  /** Returns the leader once every member has applied the leader's whole log, including `target`. */
  #converged(target: number): SimNode | undefined {
    const leader = this.leader()
    if (leader === undefined || leader.applied < target || leader.applied < leader.view.log.lastIndex) return undefined
    if (isJoint(leader.config) && leader.config.autoLeave) return undefined
    for (const id of membersOf(leader.config)) {
      const node = this.#byId.get(id)
      if (node === undefined || !node.isUp || node.applied !== leader.applied || node.leader !== leader.id) return undefined
    }
    return leader
  }

  /** Runs until all members have caught up. Missing the deadline fails the run, except as noted in `#failToConverge`. */
  #converge(target: number, deadline: number): SimNode | undefined {
    const proposalPause = 2 * this.plan.core.electionTick * TICK
    let nextProposal = this.now
    for (;;) {
      this.#switchNodes()
      const leader = this.#converged(target)
      if (leader !== undefined) return leader
      if (this.now > deadline) return this.#failToConverge()
      const proposer = this.leader()
      if (proposer !== undefined && this.now >= nextProposal) {
        nextProposal = this.now + proposalPause
        this.#workload.propose(proposer)
        this.#workload.repair(proposer)
      }
      assert(this.next(), 'ticks never end')
    }
  }

  #failToConverge(): undefined {
    // Without PreVote or CheckQuorum, a leader never learns of a follower's higher term. If that follower cannot campaign, both
    // wait forever.
    const { preVote, checkQuorum } = this.plan.core
    if (!preVote && !checkQuorum) return
    this.checks.fail('liveness', `no convergence within ${LIVENESS_TIMEOUTS_MAX} timeouts: ${this.#describeNodes()}`)
  }

  /** A group with nothing to do keeps its leader and sends heartbeats and their responses only. */
  #runQuiet(leader: SimNode): void {
    const timeout = this.plan.core.electionTick * TICK
    const { term } = leader.view
    const end = this.now + QUIET_TIMEOUTS * timeout
    const members = membersOf(leader.config).length
    const sentBefore = this.#sent
    while (this.now < end && this.next());
    const sentMax = (QUIET_TIMEOUTS * this.plan.core.electionTick + 2) * 2 * members + 10 * members
    const sent = this.#sent - sentBefore
    if (!leader.view.isLeader || leader.view.term !== term)
      this.checks.fail('liveness', `${leader.id} loses term ${term} in a calm world`)
    if (sent > sentMax) this.checks.fail('liveness', `${sent} messages while idle, expected at most ${sentMax}`)
  }

  #describeNodes(): string {
    return this.nodes
      .map(
        ({ id, isUp, view, applied }) =>
          `${id} ${isUp ? view.role : 'down'} term ${view.term} commit ${view.commit} applied ${applied} end ${view.log.lastIndex}`,
      )
      .join('; ')
  }
}
