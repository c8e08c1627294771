/**
 * The network model of the simulator for the SWIM failure detector. It computes the delay or loss of UDP datagrams, and of
 * messages on "links" (TCP connections between peers).
 */
import type { Random } from '../../../../../lib/base/random.js'

/** The latency, loss and duplication on all paths between simulated members. */
export interface Conditions {
  readonly latencyMinMs: number
  readonly latencyMaxMs: number
  /** Fraction of packets lost in each direction. */
  readonly lossRate: number
  /** Fraction of packets delivered twice. */
  readonly duplicateRate: number
}

export const healthyNetwork: Conditions = Object.freeze({ latencyMinMs: 0.5, latencyMaxMs: 1.5, lossRate: 0, duplicateRate: 0 })

/** TCP's initial retransmission timeout, which doubles on each retry. */
const retransmitMs = 200
/** The times at which TCP sends a SYN. */
const connectRetriesMs = [0, 1000, 3000, 7000]

/** Simulates delay, loss and partitions. Members are identified by index. */
export class OverlayNetwork {
  readonly #random: Random
  conditions: Conditions
  /** Sides of a partition; nothing passes between different ones. */
  #sides: ReadonlyMap<number, number> = new Map()
  readonly #cuts = new Set<string>()
  /** Paths on which a firewall rejects connections. */
  readonly #rejecting = new Set<string>()

  constructor(conditions: Conditions, random: Random) {
    this.conditions = conditions
    this.#random = random
  }

  latencyMs(): number {
    const { latencyMinMs, latencyMaxMs } = this.conditions
    return latencyMinMs + this.#random() * (latencyMaxMs - latencyMinMs)
  }

  isOpen(from: number, to: number): boolean {
    if (this.#sideOf(from) !== this.#sideOf(to)) return false
    return this.#cuts.size === 0 || !this.#cuts.has(`${from}>${to}`)
  }

  isRejecting(from: number, to: number): boolean {
    return this.#rejecting.size > 0 && this.#rejecting.has(`${from}>${to}`)
  }

  /** Members not named are on side 0. */
  split(sides: ReadonlyMap<number, number>): void {
    this.#sides = sides
  }

  /** Nothing passes from `from` to `to`; the other way is open. */
  cut(from: number, to: number): void {
    this.#cuts.add(`${from}>${to}`)
  }

  reject(from: number, to: number): void {
    this.#rejecting.add(`${from}>${to}`)
  }

  heal(): void {
    this.#sides = new Map()
    this.#cuts.clear()
    this.#rejecting.clear()
  }

  /** How long each copy of a datagram takes; none when it is lost. */
  datagram(from: number, to: number): readonly number[] {
    const { lossRate, duplicateRate } = this.conditions
    if (!this.isOpen(from, to)) return []
    if (lossRate > 0 && this.#random() < lossRate) return []
    const isTwice = duplicateRate > 0 && this.#random() < duplicateRate
    return isTwice ? [this.latencyMs(), this.latencyMs()] : [this.latencyMs()]
  }

  /** The delay of a message on a link, including retransmissions with exponential backoff. */
  segment(): number {
    const { lossRate } = this.conditions
    let delayMs = this.latencyMs()
    for (let waitMs = retransmitMs; lossRate > 0 && this.#random() < lossRate; waitMs *= 2) delayMs += waitMs
    return delayMs
  }

  /** How long until a connection is answered; undefined when it is not within `timeoutMs`. */
  connection(from: number, to: number, timeoutMs: number): number | undefined {
    if (this.isRejecting(from, to)) return this.latencyMs()
    if (!this.isOpen(from, to) || !this.isOpen(to, from)) return undefined
    const { lossRate } = this.conditions
    for (const waitMs of connectRetriesMs) {
      if (waitMs > timeoutMs) return undefined
      const isLost = lossRate > 0 && (this.#random() < lossRate || this.#random() < lossRate)
      if (!isLost) return waitMs + this.latencyMs() + this.latencyMs()
    }
    return undefined
  }

  #sideOf(member: number): number {
    return this.#sides.get(member) ?? 0
  }
}
