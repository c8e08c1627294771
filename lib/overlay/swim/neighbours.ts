import type { NodeId } from '../../base/ids.js'
import { addressOf, type MemberRecord } from './member.js'
import type { SwimState } from './shared-state.js'

/**
 * Neighbours are announced after this long without a join. New members are reported in batches once a second, and hosts start
 * members in waves.
 */
const settleMs = 2500
/** The longest delay of an announcement when members keep joining. */
const settleMaxMs = 30_000
/**
 * The number of neighbours to connect to at first: two, because declaring a failure needs two witnesses. Opening all links at
 * once keeps a host with a hundred processes busy for seconds.
 */
const firstCount = 2
/** The remaining neighbours are linked after this delay, ±50%. */
const othersMs = 10_000

/**
 * Chooses the members to which the SWIM failure detector keeps connections (links) open, in order to notice crashes: our
 * successors on the ring of members sorted by id. The choice is announced to the runner, which opens the links. That waits until
 * joins stop, because a forming group replaces nearly every neighbour and a link costs two handshakes.
 */
export class Neighbours {
  readonly #local: SwimState
  /** The announced neighbours and their addresses, in ring order. */
  #announced: ReadonlyMap<NodeId, string | undefined> = new Map()
  /** The current message added a member. */
  #hasArrivals = false
  #arrivedMs = 0
  /** When the change that is not announced yet was first seen. */
  #unsettledMs: number | undefined
  /** The number of successors to announce at present. The option `observers` is the full number. */
  #count: number

  constructor(local: SwimState) {
    this.#local = local
    this.#count = local.options.observers
  }

  /** When joins are assumed to have stopped. Lies in the past unless an announcement is being delayed. */
  get settledMs(): number {
    if (this.#unsettledMs === undefined) return Number.NEGATIVE_INFINITY
    return Math.min(this.#arrivedMs + settleMs, this.#unsettledMs + settleMaxMs)
  }

  /** Emits the current neighbours if they changed. */
  announce(): void {
    this.#hasArrivals = false
    this.#unsettledMs = undefined
    const peers = this.#local.table.successors(this.#local.id, this.#count)
    const before = [...this.#announced]
    const isSame =
      peers.length === before.length &&
      peers.every((peer, at) => peer.id === before[at]?.[0] && addressOf(peer) === before[at]?.[1])
    if (isSame) return
    this.#announced = new Map(peers.map((peer) => [peer.id, addressOf(peer)]))
    this.#local.emit({ type: 'neighbours', peers })
  }

  /** Records a first-time join. Departures and returns change the ring at once instead, because links heal a partition. */
  arrived(): void {
    this.#hasArrivals = true
  }

  /** Announces again if a neighbour's address changed or became known, for example after a quick restart on another host. */
  moved(before: MemberRecord, now: MemberRecord): void {
    if (this.#announced.has(now.id) && addressOf(before) !== addressOf(now)) this.announce()
  }

  /**
   * Call after a whole message is processed. A newcomer learns all members at once, and the first few are rarely its neighbours.
   */
  settle(): void {
    if (!this.#hasArrivals) return
    this.#hasArrivals = false
    const { table, options, nowMs } = this.#local
    // All members of a small group are neighbours, so link at once and detect crashes from the start.
    if (table.hereCount <= options.observers + 1) {
      this.announce()
      return
    }
    this.#arrivedMs = nowMs
    if (this.#unsettledMs !== undefined) return
    this.#unsettledMs = this.#arrivedMs
    this.#check()
  }

  #check(): void {
    const { nowMs, timers } = this.#local
    if (this.#unsettledMs === undefined) return // announced meanwhile
    const dueMs = this.settledMs
    if (nowMs < dueMs) {
      timers.at(dueMs, () => this.#check())
      return
    }
    if (this.#announced.size < this.#count) this.#beginWithFew()
    this.announce()
  }

  #beginWithFew(): void {
    const { random, options } = this.#local
    this.#count = Math.min(firstCount, options.observers)
    this.#local.after(othersMs * (0.5 + random()), () => {
      this.#count = options.observers
      if (this.#unsettledMs === undefined) this.announce()
    })
  }
}
