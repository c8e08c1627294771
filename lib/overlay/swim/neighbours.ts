import type { NodeId } from '../../base/ids.js'
import { addressOf, type MemberRecord } from './member.js'
import type { Local } from './shared-state.js'

/** The ring is told of when nobody came for this long: newcomers are heard of in rounds of a second, and machines that start many bring them in waves. */
const settleMs = 2500
/** ... and in a group that never rests after this long. */
const settleMaxMs = 30_000
/** Who has none yet begins with so many: as it takes two to say that somebody died. A hundred processes on one machine are busy for seconds with all. */
const firstCount = 2
/** The others follow after this long, half as much more or less. */
const othersMs = 10_000

/**
 * Whom we hold links to: our successors on the ring. While a group forms nearly every neighbour is displaced by the next
 * member to come, and a link costs two handshakes; so links wait until arrivals cease.
 */
export class Neighbours {
  readonly #local: Local
  /** In the order of the ring, with the address at which each was to be reached. */
  #announced: ReadonlyMap<NodeId, string | undefined> = new Map()
  /** Somebody came by the message at hand. */
  #hasArrivals = false
  #arrivedMs = 0
  /** When the change that is not announced yet was first seen. */
  #unsettledMs: number | undefined
  /** So many of the ring are told of, for now. */
  #count: number

  constructor(local: Local) {
    this.#local = local
    this.#count = local.options.observers
  }

  /** When we take it that nobody else comes: past, unless somebody just came into a group in which not everybody is everybody's neighbour. */
  get settledMs(): number {
    if (this.#unsettledMs === undefined) return Number.NEGATIVE_INFINITY
    return Math.min(this.#arrivedMs + settleMs, this.#unsettledMs + settleMaxMs)
  }

  /** Tells of the ring as it is, if that is news. */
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

  /** Somebody came who was never here. Who goes, or comes back, changes the ring at once: after a partition links are what heals it. */
  arrived(): void {
    this.#hasArrivals = true
  }

  /** One of them may be at another address than it was, or its address may be known now: started anew elsewhere before anybody missed it. */
  moved(before: MemberRecord, now: MemberRecord): void {
    if (this.#announced.has(now.id) && addressOf(before) !== addressOf(now)) this.announce()
  }

  /** To be called when a message is dealt with: a newcomer hears of all others by one, and those it reads first are hardly its neighbours. */
  settle(): void {
    if (!this.#hasArrivals) return
    this.#hasArrivals = false
    const { table, options, nowMs } = this.#local
    // Everybody is everybody's neighbour: nobody is displaced, and a crash is seen from the first moment.
    if (table.hereCount <= options.observers + 1) {
      this.announce()
      return
    }
    this.#arrivedMs = nowMs
    if (this.#unsettledMs !== undefined) return
    this.#unsettledMs = this.#arrivedMs
    this.#look()
  }

  #look(): void {
    const { nowMs, timers } = this.#local
    if (this.#unsettledMs === undefined) return // announced meanwhile
    const dueMs = this.settledMs
    if (nowMs < dueMs) {
      timers.at(dueMs, () => this.#look())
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
