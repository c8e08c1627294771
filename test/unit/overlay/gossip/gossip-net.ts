/**
 * Simulates nodes that gossip in one scope (a separately replicated set of rows), in virtual time. Every node stores and relays
 * all rows, as a manager does. Messages are encoded, decoded and delivered without delay, unless the test drops them or
 * partitions the network.
 */
import { type Random, seededRandom } from '../../../../lib/base/random.js'
import { GossipScope, type GossipTiming, type OutgoingGossip } from '../../../../lib/overlay/gossip/gossip-scope.js'
import { decodeGossip, encodeGossip, type GossipMessage } from '../../../../lib/overlay/gossip/messages.js'

export interface NetNode {
  readonly id: string
  /** The node's replica of the scope. */
  readonly space: GossipScope
  readonly epoch: number
  /** The state rebuilt from the changes reported so far. */
  readonly watched: Map<string, string>
}

const stepMs = 100

export class GossipNet {
  readonly random: Random
  readonly nodes = new Map<string, NetNode>()
  readonly #timing: Partial<GossipTiming>
  readonly #side = new Map<string, number>()
  /** The largest message so far, encoded. */
  largestBytes = 0
  messages = 0
  bytes = 0
  nowMs = 0
  /** Returns true for messages to drop. */
  loses: (from: string, to: string, message: GossipMessage) => boolean = () => false

  constructor(seed: number, timing: Partial<GossipTiming> = {}) {
    this.random = seededRandom(seed)
    this.#timing = timing
  }

  start(id: string, epoch = 1): NetNode {
    const space = new GossipScope({
      scope: 'test',
      self: id,
      epoch,
      part: 'holder',
      random: this.random,
      accepts: () => true,
      timing: this.#timing,
    })
    const node: NetNode = { id, space, epoch, watched: new Map() }
    this.nodes.set(id, node)
    this.#updatePartners()
    return node
  }

  stop(id: string): void {
    this.nodes.delete(id)
    this.#updatePartners()
  }

  node(id: string): NetNode {
    const node = this.nodes.get(id)
    if (node === undefined) throw new Error(`no node ${id}`)
    return node
  }

  write(id: string, key: string, value: string): void {
    this.node(id).space.write('table', key, Buffer.from(value))
    this.#recordChanges(this.node(id))
  }

  remove(id: string, key: string): void {
    this.node(id).space.remove('table', key, this.nowMs)
    this.#recordChanges(this.node(id))
  }

  /** Nodes on different sides cannot reach each other. */
  split(sides: ReadonlyMap<string, number>): void {
    this.#side.clear()
    for (const [id, side] of sides) this.#side.set(id, side)
  }

  heal(): void {
    this.#side.clear()
  }

  run(forMs: number): void {
    const endMs = this.nowMs + forMs
    while (this.nowMs < endMs) {
      this.nowMs += stepMs
      for (const node of [...this.nodes.values()]) {
        this.#deliver(node.id, node.space.tick(this.nowMs))
        this.#recordChanges(node)
      }
    }
  }

  /** The rows that a node can see, as a sorted string for comparison. */
  visibleState(id: string): string {
    const rows = [...this.node(id).space.rows('table')].map(
      ({ owner, key, value }) => `${owner}/${key}=${Buffer.from(value).toString()}`,
    )
    return rows.sort().join(' ')
  }

  /** Whether all nodes see the same rows. */
  get agrees(): boolean {
    return new Set([...this.nodes.keys()].map((id) => this.visibleState(id))).size <= 1
  }

  #updatePartners(): void {
    const ids = [...this.nodes.keys()]
    for (const { space } of this.nodes.values()) space.partners(ids)
  }

  #deliver(from: string, sends: readonly OutgoingGossip[]): void {
    const queue = sends.map((send) => ({ from, ...send }))
    for (let next = queue.shift(); next !== undefined; next = queue.shift()) {
      const { from: sender, to, message } = next
      const data = encodeGossip(message)
      this.largestBytes = Math.max(this.largestBytes, data.length)
      this.messages++
      this.bytes += data.length
      const target = this.nodes.get(to)
      if (target === undefined || this.#side.get(sender) !== this.#side.get(to) || this.loses(sender, to, message)) continue
      for (const response of target.space.receive(sender, decodeGossip(data))) queue.push({ from: to, ...response })
      this.#recordChanges(target)
    }
  }

  /** Applies a node's reported changes to `watched`. Throws if a change's previous value is not the value reported last. */
  #recordChanges({ id, space, watched }: NetNode): void {
    for (const { owner, key, prev, next } of space.takeChanges()) {
      const name = `${owner}/${key}`
      const was = prev === undefined ? undefined : Buffer.from(prev).toString()
      if (watched.get(name) !== was)
        throw new Error(`${id} was told ${name} changes from ${was}, but it was ${watched.get(name)}`)
      if (next === undefined) watched.delete(name)
      else watched.set(name, Buffer.from(next).toString())
    }
  }

  /** The state that a node's watchers saw, in the format of `visibleState`. */
  seenByWatchers(id: string): string {
    const rows = [...this.node(id).watched].map(([name, value]) => `${name}=${value}`)
    return rows.sort().join(' ')
  }
}
