import type { NodeId } from '../../base/ids.js'
import { isAlive, type MemberRecord } from './member.js'
import type { Local } from './shared-state.js'

/** Members that one can tell by itself. In a larger group word of newcomers goes round as other news does. */
const tellableMax = 128
/** Who comes within this long is introduced together. */
const betweenMs = 1000
/** The first of them waits for what it says to be read to the end. */
const gatherMs = 5

/**
 * Whoever comes in through us is introduced to everybody by us. While a group forms, most of what it spends is spent on waking its members,
 * not on what they are told: a packet a second for all who came wakes them a third as often as rumours, and leaves nobody out.
 */
export class Introductions {
  readonly #local: Local
  /** They made a link to us, and have not said yet who they are. */
  readonly #guests = new Set<NodeId>()
  #newcomers: MemberRecord[] = []
  /** Who came in through others meanwhile, perhaps before those had heard of our newcomers. */
  #others: MemberRecord[] = []
  #toldMs = Number.NEGATIVE_INFINITY

  constructor(local: Local) {
    this.#local = local
  }

  /** True while everybody hears of newcomers from whom they came to: then nobody else need make a round for them. */
  get reachAll(): boolean {
    return this.#local.table.hereCount <= tellableMax
  }

  /** Somebody we never heard of made a link to us. */
  came(peer: NodeId): void {
    this.#guests.add(peer)
  }

  /** The link to this peer ended. */
  went(peer: NodeId): void {
    this.#guests.delete(peer)
  }

  /** Takes note of who is new to us; true when it is ours to tell of it. */
  take(newcomer: MemberRecord, from: NodeId): boolean {
    const isOurs = newcomer.id === from && this.#guests.delete(from) && this.reachAll
    if (isOurs) {
      this.#newcomers.push(newcomer)
      if (this.#newcomers.length === 1) this.#tellSoon()
    } else if (this.#newcomers.length > 0 && this.#others.length < tellableMax) this.#others.push(newcomer)
    return isOurs
  }

  #tellSoon(): void {
    this.#local.timers.at(Math.max(this.#local.nowMs + gatherMs, this.#toldMs + betweenMs), () => this.#tell())
  }

  #tell(): void {
    const [newcomers, all] = [this.#newcomers, [...this.#newcomers, ...this.#others]]
    ;[this.#newcomers, this.#others, this.#toldMs] = [[], [], this.#local.nowMs]
    const areNew = new Set(newcomers.map(({ id }) => id))
    for (const { id } of this.#local.someone(tellableMax, isAlive))
      this.#local.sendAll(id, { type: 'gossip' }, areNew.has(id) ? all : newcomers)
  }
}
