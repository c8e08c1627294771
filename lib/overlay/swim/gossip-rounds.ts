/**
 * Spreads rumours, the membership updates of the SWIM failure detector, in timed rounds. Urgent (`pressing`) rumours are sent at
 * the normal gossip interval, and low-priority (`calm`) ones less often.
 */
import type { NodeId } from '../../base/ids.js'
import { TokenBucket } from '../../base/token-bucket.js'
import type { JoinAnnouncer } from './join-announcer.js'
import { isAlive, type MemberRecord } from './member.js'
import type { MemberTable } from './member-table.js'
import type { SwimMessage } from './messages.js'
import type { ResolvedSwimOptions } from './options.js'
import type { Rumours, RumourUrgency } from './rumours.js'
import type { Timer, Timers } from './timers.js'

/** What rounds need of the core's shared state. */
interface Gossiper {
  readonly id: NodeId
  readonly options: ResolvedSwimOptions
  readonly table: MemberTable
  readonly rumours: Rumours
  /** Announces new members directly. Its `reachAll` is true while the group is small enough for that. */
  readonly introductions: JoinAnnouncer
  readonly timers: Timers
  readonly nowMs: number
  after(delayMs: number, callback: () => void): Timer
  /** True if a packet can be sent to the member without a relay. */
  reaches(member: MemberRecord): boolean
  /** Up to `count` random, reachable members that satisfy `passes`. */
  someone(count: number, passes: (member: MemberRecord) => boolean): MemberRecord[]
  /** Queued rumours are added to the packet automatically. */
  send(to: NodeId, message: SwimMessage): void
}

/** Updates wait this long so that they can be batched. */
const batchDelayMs = 5
/** With at most this many urgent rumours, a new rumour triggers an early round. */
const fewRumours = 8
/** Rate limit for early rounds, so that constant updates cannot flood the network. */
const [earlyRoundsMax, earlyRoundsPerSecond] = [8, 5]
/** Interval multiplier for rounds with only calm rumours, which would otherwise dominate the traffic of a forming group. */
const calmFactor = 5

/** Schedules rumours and picks recipients. A first wave reaches all members, and a few random rounds cover packet loss. */
export class GossipRounds {
  readonly #local: Gossiper
  #next: Timer | undefined
  /** A rumour was added since the last round. */
  #hasNewRumour = false
  readonly #earlyRounds = new TokenBucket(earlyRoundsMax, earlyRoundsPerSecond)

  constructor(local: Gossiper) {
    this.#local = local
  }

  /** Schedules a round for a new rumour. */
  hasten(pace: RumourUrgency): void {
    // Small groups need no round for calm rumours. New members are announced directly by the peer that they joined through, each
    // member decides on failures itself, and pings carry both kinds of update.
    if (pace === 'calm' && this.#local.introductions.reachAll) return
    this.#hasNewRumour = true
    if (this.#next !== undefined && (pace === 'calm' || !this.#mayHurry(this.#next))) return
    this.#local.timers.cancel(this.#next)
    this.#next = this.#local.after(batchDelayMs, () => this.#round())
  }

  /** Whether to bring the pending round forward. That may use up one of the rate-limited early rounds. */
  #mayHurry({ dueMs }: Timer): boolean {
    const { nowMs, rumours, options } = this.#local
    // The pending round was scheduled at the calm pace.
    if (dueMs > nowMs + options.gossipIntervalMs) return true
    if (dueMs <= nowMs + batchDelayMs || rumours.pressing > fewRumours) return false
    return this.#earlyRounds.take(nowMs)
  }

  #round(): void {
    const { rumours, options, introductions } = this.#local
    this.#next = undefined
    const audience = this.#recipients()
    // Without recipients, rumours would stay queued forever (serf#78). A member that joins later does a full sync anyway.
    if (audience.length === 0) rumours.clear()
    for (const { id } of audience) if (rumours.size > 0) this.#local.send(id, { type: 'gossip' })
    const isCalm = rumours.pressing === 0
    if (rumours.size === 0 || (isCalm && introductions.reachAll)) return
    this.#next = this.#local.after(options.gossipIntervalMs * (isCalm ? calmFactor : 1), () => this.#round())
  }

  /**
   * Picks a round's recipients. Random choice misses one member in twenty per round, so a new rumour also goes to our successor
   * on the ring of members sorted by id. Without packet loss the first wave then reaches every member.
   */
  #recipients(): MemberRecord[] {
    const { table, id, options } = this.#local
    const [next] = this.#hasNewRumour ? table.successors(id, 1, isAlive) : []
    this.#hasNewRumour = false
    const first = next !== undefined && this.#local.reaches(next) ? [next] : []
    const living = [
      ...first,
      ...this.#local.someone(options.gossipFanout - first.length, (member) => isAlive(member) && member !== next),
    ]
    if (living.length === options.gossipFanout) return living
    return [...living, ...this.#local.someone(options.gossipFanout - living.length, ({ state }) => state === 'suspect')]
  }
}
