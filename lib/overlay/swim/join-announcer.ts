import type { NodeId } from '../../base/ids.js'
import { isAlive, type MemberRecord } from './member.js'
import type { MemberTable } from './member-table.js'
import type { SwimMessage } from './messages.js'
import type { Timers } from './timers.js'

/** The part of the SWIM core's state that `JoinAnnouncer` needs. */
interface Introducer {
  readonly table: MemberTable
  readonly timers: Timers
  readonly nowMs: number
  /** Up to `count` random, reachable members that satisfy `passes`. */
  someone(count: number, passes: (member: MemberRecord) => boolean): MemberRecord[]
  sendAll(to: NodeId, message: SwimMessage, records: readonly MemberRecord[]): number
}

/** The largest group that one member notifies directly. Larger groups learn of newcomers through rumours. */
const directAnnounceMax = 128
/** Members that join within this interval are introduced together. */
const announceIntervalMs = 1000
/** Minimum delay, which lets the first newcomer's messages be processed completely. */
const gatherMs = 5

/**
 * Announces members that join through this node directly to all members, instead of by SWIM gossip (rumours). Process wake-ups
 * dominate the cost of forming a group. One batched packet a second wakes members a third as often as rumours do, and misses no
 * member.
 */
export class JoinAnnouncer {
  readonly #local: Introducer
  /** Peers that dialled us and have not sent their record yet. */
  readonly #unknownPeers = new Set<NodeId>()
  #newcomers: MemberRecord[] = []
  /** Members that joined meanwhile through other nodes, which may not have known our newcomers yet. */
  #others: MemberRecord[] = []
  #announcedMs = Number.NEGATIVE_INFINITY

  constructor(local: Introducer) {
    this.#local = local
  }

  /** True while the group is small enough for direct introductions, so that newcomers need no gossip rounds. */
  get reachAll(): boolean {
    return this.#local.table.hereCount <= directAnnounceMax
  }

  /** An unknown peer opened a link to us. */
  came(peer: NodeId): void {
    this.#unknownPeers.add(peer)
  }

  /** The link to this peer ended. */
  went(peer: NodeId): void {
    this.#unknownPeers.delete(peer)
  }

  /** Records a new member. Returns true if this node will introduce it. */
  take(newcomer: MemberRecord, from: NodeId): boolean {
    const isOurs = newcomer.id === from && this.#unknownPeers.delete(from) && this.reachAll
    if (isOurs) {
      this.#newcomers.push(newcomer)
      if (this.#newcomers.length === 1) this.#announceSoon()
    } else if (this.#newcomers.length > 0 && this.#others.length < directAnnounceMax) this.#others.push(newcomer)
    return isOurs
  }

  #announceSoon(): void {
    this.#local.timers.at(Math.max(this.#local.nowMs + gatherMs, this.#announcedMs + announceIntervalMs), () => this.#announce())
  }

  #announce(): void {
    const [newcomers, all] = [this.#newcomers, [...this.#newcomers, ...this.#others]]
    ;[this.#newcomers, this.#others, this.#announcedMs] = [[], [], this.#local.nowMs]
    const areNew = new Set(newcomers.map(({ id }) => id))
    for (const { id } of this.#local.someone(directAnnounceMax, isAlive))
      this.#local.sendAll(id, { type: 'gossip' }, areNew.has(id) ? all : newcomers)
  }
}
