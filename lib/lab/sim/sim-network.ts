import type { Random } from '../../base/random.js'
import { randomBelow, shuffle } from '../../base/random.js'
import type { Message } from '../../raft/core/messages.js'
import type { RaftId } from '../../raft/core/state.js'
import type { NetworkPlan } from './sim-plan.js'

/**
 * The Raft simulator's network. It delays, reorders, loses and duplicates messages, and can be partitioned. A path is one
 * direction between two nodes. A full path drops messages, and a clogged path delays them.
 */
export class SimNetwork {
  readonly #random: Random
  readonly #cut = new Set<number>()
  #plan: NetworkPlan
  /** For each path: the number of messages in flight, and the time until which the path is clogged. */
  readonly #inFlight = new Map<number, number>()
  readonly #clogged = new Map<number, number>()
  /** The nodes between which the network is healed. Undefined when one plan applies everywhere. */
  #healed: { readonly nodes: ReadonlySet<RaftId>; readonly plan: NetworkPlan } | undefined

  constructor(plan: NetworkPlan, random: Random) {
    this.#plan = plan
    this.#random = random
  }

  /** Passes each copy of the message to `carry` with its delay. Returns false if the message is lost. */
  send(sender: RaftId, message: Message, now: number, carry: (delay: number, message: Message) => void): boolean {
    const plan = this.#planBetween(sender, message.to)
    const { lossRate, duplicateRate, pathCapacity } = plan
    if (!this.isOpen(sender, message.to)) return false
    if (lossRate > 0 && this.#random() < lossRate) return false
    const path = pathKey(sender, message.to)
    const inFlight = this.#inFlight.get(path) ?? 0
    if (inFlight >= pathCapacity) return false
    const wait = Math.max(0, (this.#clogged.get(path) ?? 0) - now)
    carry(wait + this.#delay(plan), message)
    const isDoubled = duplicateRate > 0 && this.#random() < duplicateRate
    if (isDoubled) carry(wait + this.#delay(plan), message)
    this.#inFlight.set(path, inFlight + (isDoubled ? 2 : 1))
    return true
  }

  /** Records that a message is no longer in flight, which frees capacity on its path. */
  arrived(sender: RaftId, to: RaftId): void {
    const path = pathKey(sender, to)
    this.#inFlight.set(path, (this.#inFlight.get(path) ?? 1) - 1)
  }

  /** Nothing that is sent from now on along one path arrives before `until`. */
  clog(from: RaftId, to: RaftId, until: number): void {
    this.#clogged.set(pathKey(from, to), until)
  }

  isOpen(from: RaftId, to: RaftId): boolean {
    return this.#cut.size === 0 || !this.#cut.has(pathKey(from, to))
  }

  /** Randomly decides whether the sender of a lost message is notified. */
  isLossNoticed(): boolean {
    return this.#random() < this.#plan.noticeRate
  }

  /** Cuts the nodes into two sides, both directions. Returns one side. */
  split(nodes: readonly RaftId[]): readonly RaftId[] {
    const { near, far } = this.#sides(nodes)
    this.#sever(near, far)
    this.#sever(far, near)
    return near
  }

  /** Cuts one direction between two sides. Returns the side whose messages no longer leave. */
  splitOneWay(nodes: readonly RaftId[]): readonly RaftId[] {
    const { near, far } = this.#sides(nodes)
    this.#sever(near, far)
    return near
  }

  /** Cuts one direction between two nodes. */
  cut(from: RaftId, to: RaftId): void {
    this.#sever([from], [to])
  }

  /** Cuts one node off from all others. */
  isolate(node: RaftId, nodes: readonly RaftId[]): void {
    this.#sever([node], nodes)
    this.#sever(nodes, [node])
  }

  heal(): void {
    this.#cut.clear()
  }

  /** Removes all partitions and clogs, and applies `plan` to every path. */
  calm(plan: NetworkPlan): void {
    this.#cut.clear()
    this.#clogged.clear()
    this.#healed = undefined
    this.#plan = plan
  }

  /** Unclogs the paths between `nodes`, and applies `plan` to those paths only. Partitions remain. */
  calmBetween(nodes: ReadonlySet<RaftId>, plan: NetworkPlan): void {
    this.#healed = { nodes, plan }
    for (const from of nodes) for (const to of nodes) this.#clogged.delete(pathKey(from, to))
  }

  /** Cuts every path from one node to the others. */
  mute(node: RaftId, nodes: readonly RaftId[]): void {
    this.#sever([node], nodes)
  }

  /** Cuts every path from the others to one node. */
  deafen(node: RaftId, nodes: readonly RaftId[]): void {
    this.#sever(nodes, [node])
  }

  #planBetween(from: RaftId, to: RaftId): NetworkPlan {
    const healed = this.#healed
    return healed?.nodes.has(from) && healed.nodes.has(to) ? healed.plan : this.#plan
  }

  #sides(nodes: readonly RaftId[]): { near: RaftId[]; far: RaftId[] } {
    const order = shuffle(this.#random, nodes)
    const size = 1 + randomBelow(this.#random, Math.max(1, order.length - 1))
    return { near: order.slice(0, size), far: order.slice(size) }
  }

  #sever(from: readonly RaftId[], to: readonly RaftId[]): void {
    for (const a of from) for (const b of to) if (a !== b) this.#cut.add(pathKey(a, b))
  }

  #delay({ delayMin, delayMean, strayRate }: NetworkPlan): number {
    const delay = delayMin - Math.log(1 - this.#random()) * delayMean
    return strayRate > 0 && this.#random() < strayRate ? delay * 10 : delay
  }
}

/** Packs two ids into one map key. Simulated Raft ids are below 1024. */
function pathKey(from: RaftId, to: RaftId): number {
  return from * 1024 + to
}
