/**
 * Stores the results of the cluster's connectivity checks, and decides which node is checked next.
 *
 * A dial is a test connection from one node to another. The hubs are the Raft voters and a few standby managers. In a node's
 * round, it dials the hubs, and the leader dials it unless it is a hub itself.
 */
import { isDeepStrictEqual } from 'node:util'
import { type DialResult, isFailed } from '../../../model/nodes/dials.js'
import type { Node } from '../../../model/nodes/node.js'

export type DialNode = Pick<Node, 'id' | 'address' | 'state' | 'version'>

interface Round {
  /** The node's version and the hubs' state when the round began. If either changes, the node is due again at once. */
  readonly stamp: string
  dueMs: number
  /** When the node last dialled the hubs. */
  hubsAtMs: number
}

/** The shortest time between the rounds of a node without failures. It grows by a second for each node beyond 30. */
const periodMs = 30_000
/**
 * How long an ordinary node's successful dials of the hubs stay valid. The hubs still dial each other in every round. A dial
 * costs both ends about 10 ms.
 */
const hubDialsLastMs = 150_000
/** After a failure the rounds come this many times as often, so that a repair shows soon. */
const failureSpeedup = 3
/** A new failure is tried again after this time, because a stalled host looks like a firewall. */
const confirmMs = 3_000
/** The rounds that one call of `due` begins, apart from those of hubs. */
const roundsMax = { first: 10, repeated: 2 }
/** The dials of this many nodes with failures are reported. */
const failingMax = 200

export class DialResults {
  readonly #dials = new Map<string, DialResult>()
  readonly #rounds = new Map<string, Round>()
  #hubs: readonly string[] = []
  #hubStamp = ''
  #nodes: ReadonlyMap<string, DialNode> = new Map()
  /** The hubs, and the nodes that are involved in a failed dial. */
  #notableNodes: ReadonlySet<string> = new Set()
  #notable: readonly DialResult[] | undefined

  /** Forgets the results for nodes that are gone, and for addresses that have changed. */
  follow(sites: readonly DialNode[], hubs: readonly DialNode[]): void {
    this.#nodes = new Map(sites.map((node) => [node.id, node]))
    this.#hubs = hubs.map(({ id }) => id)
    this.#hubStamp = hubs.map(({ id, address, state }) => `${id} ${address} ${state === 'down'}`).join()
    for (const id of this.#rounds.keys()) if (!this.#nodes.has(id)) this.#rounds.delete(id)
    this.adopt([...this.#dials.values()])
  }

  /** Replaces all results. */
  adopt(dials: readonly DialResult[]): void {
    this.#dials.clear()
    this.#notable = undefined
    for (const dial of dials) this.record(dial)
  }

  record(dial: DialResult): void {
    const { from, to, address } = dial
    const isRequested = this.isHub(to) ? this.#nodes.has(from) : this.isHub(from)
    if (!isRequested || this.#nodes.get(to)?.address !== address) return
    const isNotable = dial.fault !== undefined || (this.#notableNodes.has(from) && this.#notableNodes.has(to))
    if (isNotable && !isDeepStrictEqual(this.get(from, to), dial)) this.#notable = undefined
    this.#dials.set(this.#keyOf(from, to), dial)
  }

  /** After an attempt without a result, a success is no longer known. A failure stays until a dial succeeds. */
  forgetSuccess(from: string, to: string): void {
    if (this.get(from, to)?.fault === undefined && this.#dials.delete(this.#keyOf(from, to))) this.#notable = undefined
  }

  get(from: string, to: string): DialResult | undefined {
    return this.#dials.get(this.#keyOf(from, to))
  }

  isHub(node: string): boolean {
    return this.#hubs.includes(node)
  }

  /**
   * The results worth reporting: those among the hubs and the nodes with failures. The same array is returned until something
   * changes.
   */
  get notable(): readonly DialResult[] {
    if (this.#notable !== undefined) return this.#notable
    const all = [...this.#dials.values()].filter(({ from, to }) => !this.isHub(to) || this.#isUp(from))
    const failing = new Set(all.filter(isFailed).flatMap(({ from, to }) => [from, to]))
    this.#notableNodes = new Set([...this.#hubs, ...[...failing].slice(0, failingMax)])
    this.#notable = all.filter(({ from, to }) => this.#notableNodes.has(from) && this.#notableNodes.has(to))
    return this.#notable
  }

  /** A failed dial of this node, or else a good one. Undefined if its address is untried. */
  dialOf(node: string): DialResult | undefined {
    if (!this.isHub(node)) return this.get('', node)
    const dials = this.notable.filter(({ to }) => to === node)
    return dials.find(isFailed) ?? dials[0] ?? [...this.#dials.values()].find(({ to }) => to === node)
  }

  isUndiallable(node: string): boolean {
    return this.dialOf(node)?.fault !== undefined
  }

  /** The nodes that the leader has failed to dial, apart from hubs. */
  undiallable(): string[] {
    return [...this.#dials.values()].flatMap((dial) => (isFailed(dial) && !this.isHub(dial.to) ? dial.to : []))
  }

  /** The live nodes that lack a result for some dial. */
  untried(): readonly string[] {
    return [...this.#nodes.keys()].filter((id) => this.#isUp(id) && this.#resultsOf(id).includes(undefined))
  }

  /** The failures among the dials of a node's round. */
  failures(node: string): number {
    return this.#resultsOf(node).filter((dial) => dial?.fault !== undefined).length
  }

  /** Call once a second. A node is due at once when its record or a hub has changed; the latest records come first. */
  due(nowMs: number): readonly string[] {
    const ready = [...this.#nodes.values()].filter(({ state }) => state === 'ready')
    const dueMs = ({ id }: DialNode): number => this.#rounds.get(id)?.dueMs ?? 0
    const isNew = ({ id }: DialNode): boolean => this.#rounds.get(id)?.stamp !== this.#stampOf(id)
    const due = ready.filter((node) => dueMs(node) <= nowMs || (Number.isFinite(dueMs(node)) && isNew(node)))
    const others = due.filter(({ id }) => !this.isHub(id))
    const first = others.filter(isNew).sort((a, b) => b.version - a.version)
    const repeated = others.filter((node) => !isNew(node)).sort((a, b) => dueMs(a) - dueMs(b))
    const hubs = due.filter(({ id }) => this.isHub(id))
    return [...hubs, ...first.slice(0, roundsMax.first), ...repeated.slice(0, roundsMax.repeated)].map(({ id }) => id)
  }

  /** Whether a node has no failures, and its dials of the hubs will last until its next round. */
  maySkipHubs(node: string, nowMs: number): boolean {
    const round = this.#rounds.get(node)
    if (this.isHub(node) || round?.stamp !== this.#stampOf(node)) return false
    const allSucceeded = this.#resultsOf(node).every((dial) => dial !== undefined && dial.fault === undefined)
    return allSucceeded && nowMs + this.#restMs(node) < round.hubsAtMs + hubDialsLastMs
  }

  /** Returns the function that ends the round. */
  beginRound(
    node: string,
    { skipsHubs }: { readonly skipsHubs: boolean },
  ): (nowMs: number, outcome: 'whole' | 'partial') => void {
    const round = { stamp: this.#stampOf(node), dueMs: Number.POSITIVE_INFINITY, hubsAtMs: this.#rounds.get(node)?.hubsAtMs ?? 0 }
    const before = this.failures(node)
    this.#rounds.set(node, round)
    return (nowMs, outcome) => {
      const failures = this.failures(node)
      const restMs = this.#restMs(node)
      if (!skipsHubs) round.hubsAtMs = nowMs
      round.dueMs =
        nowMs + (failures > before ? confirmMs : failures > 0 || outcome === 'partial' ? restMs / failureSpeedup : restMs)
    }
  }

  /** Makes one node due, or all. */
  hurry(node?: string): void {
    if (node === undefined) this.#rounds.clear()
    else this.#rounds.delete(node)
  }

  #restMs(node: string): number {
    return Math.max(periodMs, 1_000 * (this.isHub(node) ? this.#hubs.length ** 2 / 2 : this.#nodes.size))
  }

  #resultsOf(node: string): readonly (DialResult | undefined)[] {
    const own = this.#hubs.filter((hub) => hub !== node && this.#isUp(hub)).map((hub) => this.get(node, hub))
    return this.isHub(node) || this.#nodes.get(node)?.address === '' ? own : [...own, this.dialOf(node)]
  }

  #isUp(node: string): boolean {
    return this.#nodes.get(node)?.state !== 'down'
  }

  #stampOf(node: string): string {
    return `${this.#nodes.get(node)?.version} ${this.#hubStamp}`
  }

  /** One leader's dial of a node replaces that of the leader before. */
  #keyOf(from: string, to: string): string {
    return this.isHub(to) ? `${from} ${to}` : to
  }
}
