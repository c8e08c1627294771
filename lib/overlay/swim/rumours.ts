/**
 * The SWIM failure detector's queue of rumours: member records that are piggybacked on outgoing packets a limited number of
 * times.
 */
import type { NodeId } from '../../base/ids.js'
import { isDead, type MemberRecord } from './member.js'
import { briefBytes, recordBytes } from './record-bytes.js'

/**
 * A rumour's urgency. `calm` is for new members, which arrive in batches and on which nothing depends yet. It is also for
 * decisions that all members reach on their own.
 */
export type RumourUrgency = 'pressing' | 'calm'

interface Rumour {
  record: MemberRecord
  kind: number
  sizeBytes: number
  pace: RumourUrgency
  sent: number
  before: Rumour | undefined
  after: Rumour | undefined
}

/** An intrusive FIFO list. Each rumour changes lists about twenty times, and a move must not allocate. */
class RumourList {
  #last: Rumour | undefined
  first: Rumour | undefined

  add(rumour: Rumour): void {
    rumour.before = this.#last
    if (this.#last === undefined) this.first = rumour
    else this.#last.after = rumour
    this.#last = rumour
  }

  delete(rumour: Rumour): void {
    const { before, after } = rumour
    if (before === undefined) this.first = after
    else before.after = after
    if (after === undefined) this.#last = before
    else after.before = before
    rumour.before = undefined
    rumour.after = undefined
  }
}

/** Priority classes: our own record, then alive and left members, then suspect and dead members. */
const kinds = 3
/** At this limit the most-sent rumour is evicted. Members that missed it catch up through digests. */
const rumoursMax = 2048
/** Finished rumours kept for members that missed them. */
const completedMax = 16
/** A packet counts as full after this many rumours did not fit. */
const missesMax = 4

/**
 * The queue of rumours, with only the newest per member. The least-sent go first. Ties favour our own record, then live members,
 * so that a flood of deaths cannot delay a join or a leave.
 * @see SWIM §4.1; memberlist#159 and moby PR#50193 for the order
 */
export class Rumours {
  readonly #own: NodeId
  readonly #byMember = new Map<NodeId, Rumour>()
  /** [times sent × kinds + kind] → rumours, oldest first. */
  readonly #lists: RumourList[] = []
  #pressing = 0
  /** The number of rumours about dead members. */
  #dead = 0
  #completed: readonly MemberRecord[] = []
  /** When the newest rumour in `completed` finished. */
  completedMs = Number.NEGATIVE_INFINITY

  constructor(own: NodeId) {
    this.#own = own
  }

  get size(): number {
    return this.#byMember.size
  }

  /** The number of urgent rumours. */
  get pressing(): number {
    return this.#pressing
  }

  /** The latest rumours that completed all their transmissions. */
  get completed(): readonly MemberRecord[] {
    return this.#completed
  }

  add(record: MemberRecord, pace: RumourUrgency = 'pressing'): void {
    const kind = record.id === this.#own ? 0 : record.state === 'alive' || record.state === 'left' ? 1 : 2
    const known = this.#byMember.get(record.id)
    this.#count(record, pace, 1)
    if (known !== undefined) {
      // Most updates replace a queued rumour, so reuse the object to avoid garbage.
      this.#listOf(known).delete(known)
      this.#count(known.record, known.pace, -1)
      known.pace = pace
      known.record = record
      known.kind = kind
      known.sizeBytes = recordBytes(record)
      known.sent = 0
      this.#listOf(known).add(known)
      return
    }
    if (this.size >= rumoursMax) this.#dropMostSent()
    const rumour: Rumour = { record, kind, sizeBytes: recordBytes(record), pace, sent: 0, before: undefined, after: undefined }
    this.#byMember.set(record.id, rumour)
    this.#listOf(rumour).add(rumour)
  }

  drop(id: NodeId): void {
    const rumour = this.#byMember.get(id)
    if (rumour === undefined) return
    this.#listOf(rumour).delete(rumour)
    this.#remove(rumour)
  }

  /** Drops all death rumours, including finished ones. */
  dropDead(): void {
    this.#completed = this.#completed.filter((record) => !isDead(record))
    if (this.#dead === 0) return
    for (const [id, { record }] of this.#byMember) if (isDead(record)) this.drop(id)
  }

  clear(): void {
    this.#byMember.clear()
    this.#pressing = 0
    this.#dead = 0
    this.#lists.length = 0
  }

  /** Returns the rumours that fit `availableBytes` and counts them as sent. A rumour finishes after `transmissions` sends. */
  take(nowMs: number, availableBytes: number, transmissions: number): MemberRecord[] {
    const taken = this.#choose(availableBytes)
    for (const rumour of taken) {
      this.#listOf(rumour).delete(rumour)
      rumour.sent++
      if (rumour.sent >= transmissions) this.#forget(rumour, nowMs)
      else this.#listOf(rumour).add(rumour)
    }
    return taken.map(({ record }) => record)
  }

  #remove({ record, pace }: Rumour): void {
    this.#byMember.delete(record.id)
    this.#count(record, pace, -1)
  }

  #count(record: MemberRecord, pace: RumourUrgency, by: 1 | -1): void {
    if (pace === 'pressing') this.#pressing += by
    if (isDead(record)) this.#dead += by
  }

  #forget(rumour: Rumour, nowMs: number): void {
    const { record } = rumour
    this.#remove(rumour)
    // Suspicions expire on their own and are not worth resending.
    if (record.state === 'suspect') return
    this.#completed = [record, ...this.#completed.slice(0, completedMax - 1)]
    this.completedMs = nowMs
  }

  #dropMostSent(): void {
    for (let at = this.#lists.length - 1; at >= 0; at--) {
      const rumour = this.#lists[at]?.first
      if (rumour === undefined) continue
      this.drop(rumour.record.id)
      return
    }
  }

  #choose(availableBytes: number): Rumour[] {
    const chosen: Rumour[] = []
    let [remaining, misses] = [availableBytes, 0]
    for (const { first } of this.#lists) {
      for (let rumour = first; rumour !== undefined; rumour = rumour.after) {
        if (rumour.sizeBytes <= remaining) {
          remaining -= rumour.sizeBytes
          chosen.push(rumour)
        } else if (++misses >= missesMax) return chosen
        if (remaining < briefBytes) return chosen
      }
    }
    return chosen
  }

  #listOf({ sent, kind }: Rumour): RumourList {
    const at = sent * kinds + kind
    while (this.#lists.length <= at) this.#lists.push(new RumourList())
    return this.#lists[at] as RumourList
  }
}
