/**
 * The SWIM failure detector's table of members. It supports lookup by id, random selection, and neighbours on a ring sorted by
 * id. It also maintains hashes of its records, by which two peers compare their tables. A slot here is an index into the record
 * storage.
 */
import { hashText } from '../../base/hash.js'
import type { NodeId } from '../../base/ids.js'
import { type Random, randomBelow } from '../../base/random.js'
import { hashRecord, isAliveOrSuspect, isDead, type MemberRecord } from './member.js'

/** The number of hash buckets. A differing record changes only its own bucket's hash. */
export const bucketCount = 256
/** The finest subdivision for buckets that exceed a packet. Ids that share all 15 hash bits can still overflow a packet. */
export const finestCount = 2 ** 15

/** Log2 of the slots per page. A change copies one page: larger pages cost more to copy, smaller pages lengthen the page list. */
const pageBits = 6
const pageMask = (1 << pageBits) - 1

type Page = (MemberRecord | undefined)[]

/** An immutable snapshot of the members, which many tables can share. */
export class Roster {
  static readonly empty = new Roster([])
  /** Sorted by id. */
  readonly records: readonly MemberRecord[]
  /** Records by slot. A bucket's records are adjacent, for memory locality. */
  readonly pages: readonly (readonly MemberRecord[])[]
  /** Slots in the order of ids. */
  readonly ring: Uint32Array
  /** The slot at which each bucket begins, and the end of the last. */
  readonly shelves: Uint32Array
  readonly buckets: Uint32Array
  readonly digest: number
  /** The number of members that are alive or suspect. */
  readonly hereCount: number
  readonly deadCount: number
  /** Members that are dead or have left. */
  readonly gone: readonly MemberRecord[]
  readonly #slots: ReadonlyMap<NodeId, number>

  constructor(records: readonly MemberRecord[]) {
    this.records = [...records].sort((one, other) => (one.id < other.id ? -1 : 1))
    const byBucket = this.records.map((record, position) => ({ record, position, bucket: bucketOf(record.id) }))
    byBucket.sort((one, other) => one.bucket - other.bucket || one.position - other.position)
    this.#slots = new Map(byBucket.map(({ record }, slot) => [record.id, slot]))
    this.ring = new Uint32Array(byBucket.length)
    this.shelves = new Uint32Array(bucketCount + 1)
    for (const [slot, { position, bucket }] of byBucket.entries()) {
      this.ring[position] = slot
      this.shelves[bucket + 1] = slot + 1
    }
    for (let at = 1; at <= bucketCount; at++)
      this.shelves[at] = Math.max(this.shelves[at] as number, this.shelves[at - 1] as number)
    const pageCount = Math.ceil(byBucket.length / (1 << pageBits))
    const pageOf = (at: number): MemberRecord[] =>
      byBucket.slice(at << pageBits, (at + 1) << pageBits).map(({ record }) => record)
    this.pages = Array.from({ length: pageCount }, (_, at) => pageOf(at))
    this.buckets = new Uint32Array(bucketCount)
    let digest = 0
    for (const record of this.records) {
      const idHash = hashText(record.id)
      const hash = hashRecord(record, idHash)
      toggle(this.buckets, idHash, hash)
      digest ^= hash
    }
    this.digest = digest >>> 0
    this.gone = this.records.filter((record) => !isAliveOrSuspect(record))
    this.hereCount = this.records.length - this.gone.length
    this.deadCount = this.records.filter(isDead).length
  }

  slotOf(id: NodeId): number | undefined {
    return this.#slots.get(id)
  }

  /** The first position on the ring that is not before this id. */
  positionOf(id: NodeId): number {
    return firstFrom(this.records, id, (record) => record.id)
  }

  get(id: NodeId): MemberRecord | undefined {
    const slot = this.#slots.get(id)
    return slot === undefined ? undefined : this.pages[slot >> pageBits]?.[slot & pageMask]
  }
}

/**
 * One member's view of the group: a roster plus later changes and additions. A position is an index for random selection, with
 * roster members in ring order first and additions after them. The ring is sorted by id. Ids are random, so ring neighbours are
 * unrelated.
 */
export class MemberTable {
  readonly #roster: Roster
  /** Records by slot, roster members first. Pages are shared with the roster and copied on write. */
  readonly #pages: (readonly (MemberRecord | undefined)[])[]
  readonly #addedSlots = new Map<NodeId, number>()
  /** Members added after the roster was built, sorted by id. */
  readonly #addedRing: NodeId[] = []
  readonly #addedByBucket = new Map<number, Set<NodeId>>()
  readonly #free: number[] = []
  readonly #buckets: Uint32Array
  #slotCount: number
  #size: number
  #hereCount: number
  #deadCount: number
  #digest: number

  constructor(roster: Roster = Roster.empty) {
    this.#roster = roster
    this.#pages = roster.pages.slice()
    this.#buckets = roster.buckets.slice()
    this.#digest = roster.digest
    this.#slotCount = roster.records.length
    this.#size = this.#slotCount
    this.#hereCount = roster.hereCount
    this.#deadCount = roster.deadCount
  }

  /** The number of positions, including empty positions. */
  get positionCount(): number {
    return this.#slotCount
  }

  /** Members known, whatever their state. */
  get size(): number {
    return this.#size
  }

  /** Members alive or suspect. */
  get hereCount(): number {
    return this.#hereCount
  }

  get deadCount(): number {
    return this.#deadCount
  }

  get buckets(): Uint32Array {
    return this.#buckets
  }

  /** A 32-bit hash of the records of all alive and suspect members. */
  get digest(): number {
    return this.#digest
  }

  get(id: NodeId): MemberRecord | undefined {
    const slot = this.#slotOf(id)
    return slot === undefined ? undefined : this.#recordInSlot(slot)
  }

  at(position: number): MemberRecord | undefined {
    // For members added after the roster, position and slot are equal.
    return this.#recordInSlot(this.#roster.ring[position] ?? position)
  }

  /** Adds a member or replaces what was known of it. */
  set(record: MemberRecord): void {
    const slot = this.#slotOf(record.id)
    const before = slot === undefined ? undefined : this.#recordInSlot(slot)
    this.#updateHashesAndCounts(before, record)
    if (slot === undefined) this.#add(record)
    else this.#put(slot, record)
  }

  /** Forgets a member altogether. */
  delete(id: NodeId): void {
    const slot = this.#slotOf(id)
    const before = slot === undefined ? undefined : this.#recordInSlot(slot)
    if (slot === undefined || before === undefined) return
    this.#updateHashesAndCounts(before, undefined)
    this.#put(slot, undefined)
    if (slot < this.#roster.records.length) return
    this.#addedSlots.delete(id)
    this.#addedByBucket.get(bucketOf(id))?.delete(id)
    this.#addedRing.splice(firstFrom(this.#addedRing, id), 1)
    this.#free.push(slot)
  }

  *[Symbol.iterator](): Iterator<MemberRecord> {
    for (let position = 0; position < this.positionCount; position++) {
      const record = this.at(position)
      if (record !== undefined) yield record
    }
  }

  /** A random member that satisfies `passes`. Tries 16 random positions before it falls back to a scan. */
  random(random: Random, passes: (record: MemberRecord) => boolean): MemberRecord | undefined {
    const { positionCount } = this
    if (positionCount === 0) return undefined
    for (let tries = 0; tries < 16; tries++) {
      const record = this.at(randomBelow(random, positionCount))
      if (record !== undefined && passes(record)) return record
    }
    const start = randomBelow(random, positionCount)
    for (let step = 0; step < positionCount; step++) {
      const record = this.at((start + step) % positionCount)
      if (record !== undefined && passes(record)) return record
    }
    return undefined
  }

  /** The next `count` members after `id` on the ring that satisfy `passes`. */
  successors(id: NodeId, count: number, passes = isAliveOrSuspect): MemberRecord[] {
    return this.#neighbours({ id, count, passes, step: 1 })
  }

  /** The nearest `count` members before `id` on the ring that satisfy `passes`. */
  predecessors(id: NodeId, count: number, passes = isAliveOrSuspect): MemberRecord[] {
    return this.#neighbours({ id, count, passes, step: -1 })
  }

  /** The records in one of `count` buckets. */
  inBucket(bucket: number, count: number): MemberRecord[] {
    return this.#inEach([bucket], count)
  }

  /** The records in the given buckets out of `count`, which may exceed `bucketCount`. */
  inBuckets(buckets: Iterable<number>, count: number): MemberRecord[] {
    const requested = new Set(buckets)
    if (count <= bucketCount) return this.#inEach(requested, count)
    const coarse = new Set([...requested].map((bucket) => bucket % bucketCount))
    return this.#inEach(coarse, bucketCount).filter(({ id }) => requested.has(bucketOf(id, count)))
  }

  #inEach(buckets: Iterable<number>, count: number): MemberRecord[] {
    const found: MemberRecord[] = []
    for (const bucket of buckets) this.#collect(bucket, count, found)
    return found
  }

  #collect(bucket: number, count: number, found: MemberRecord[]): void {
    for (let at = bucket; at < bucketCount; at += count) {
      const end = this.#roster.shelves[at + 1] as number
      for (let slot = this.#roster.shelves[at] as number; slot < end; slot++) {
        const record = this.#recordInSlot(slot)
        if (record !== undefined) found.push(record)
      }
      for (const id of this.#addedByBucket.get(at) ?? []) found.push(this.get(id) as MemberRecord)
    }
  }

  #neighbours(walk: RingWalk): MemberRecord[] {
    const { id, count, step } = walk
    const found = nearest(this.#roster.records.length, this.#roster.positionOf(id), walk, (position) => this.at(position))
    const ring = this.#addedRing
    if (ring.length === 0) return found
    const added = nearest(ring.length, firstFrom(ring, id), walk, (position) => this.get(ring[position] as NodeId))
    const isWrapped = (other: NodeId): boolean => (step === 1 ? other < id : other > id)
    const inOrder = (one: MemberRecord, other: MemberRecord): number =>
      Number(isWrapped(one.id)) - Number(isWrapped(other.id)) || (one.id < other.id ? -step : step)
    return [...found, ...added].sort(inOrder).slice(0, count)
  }

  #slotOf(id: NodeId): number | undefined {
    return this.#roster.slotOf(id) ?? this.#addedSlots.get(id)
  }

  #recordInSlot(slot: number): MemberRecord | undefined {
    return this.#pages[slot >> pageBits]?.[slot & pageMask]
  }

  #put(slot: number, record: MemberRecord | undefined): void {
    const at = slot >> pageBits
    const page = this.#pages[at]
    const own = page === undefined || page === this.#roster.pages[at] ? (page?.slice() ?? []) : (page as Page)
    own[slot & pageMask] = record
    this.#pages[at] = own
  }

  #add(record: MemberRecord): void {
    const slot = this.#free.pop() ?? this.#slotCount++
    this.#addedSlots.set(record.id, slot)
    this.#put(slot, record)
    this.#addedRing.splice(firstFrom(this.#addedRing, record.id), 0, record.id)
    const bucket = bucketOf(record.id)
    const bucketIds = this.#addedByBucket.get(bucket)
    if (bucketIds === undefined) this.#addedByBucket.set(bucket, new Set([record.id]))
    else bucketIds.add(record.id)
  }

  #updateHashesAndCounts(before: MemberRecord | undefined, after: MemberRecord | undefined): void {
    const idHash = hashText(((after ?? before) as MemberRecord).id)
    const change = (before === undefined ? 0 : hashRecord(before, idHash)) ^ (after === undefined ? 0 : hashRecord(after, idHash))
    toggle(this.#buckets, idHash, change)
    this.#digest = (this.#digest ^ change) >>> 0
    this.#size += Number(after !== undefined) - Number(before !== undefined)
    this.#hereCount +=
      Number(after !== undefined && isAliveOrSuspect(after)) - Number(before !== undefined && isAliveOrSuspect(before))
    this.#deadCount += Number(after !== undefined && isDead(after)) - Number(before !== undefined && isDead(before))
  }
}

interface RingWalk {
  readonly id: NodeId
  readonly count: number
  readonly step: 1 | -1
  readonly passes: (record: MemberRecord) => boolean
}

/** Walks a ring of `size` positions from where `id` is, or would be, until it has met `count` others that pass. */
function nearest(
  size: number,
  first: number,
  { id, count, step, passes }: RingWalk,
  recordAt: (position: number) => MemberRecord | undefined,
): MemberRecord[] {
  const found: MemberRecord[] = []
  let position = step === 1 ? first : first - 1
  for (let walked = 0; walked < size && found.length < count; walked++, position += step) {
    if (position >= size) position -= size
    else if (position < 0) position += size
    const record = recordAt(position)
    if (record !== undefined && record.id !== id && passes(record)) found.push(record)
  }
  return found
}

export function bucketOf(id: NodeId, count = bucketCount): number {
  return hashText(id) % count
}

/** Bucket counts are powers of two, so that a coarse bucket is a union of finer buckets. */
export function isBucketing(count: number, most: number): boolean {
  return Number.isInteger(Math.log2(count)) && count <= most
}

/** Reduces a digest to `count` buckets by XORing the buckets whose indexes are equal modulo `count`. */
export function foldBuckets(buckets: Uint32Array, count: number): Uint32Array {
  const folded = new Uint32Array(count)
  for (let at = 0; at < buckets.length; at++) folded[at % count] = (folded[at % count] as number) ^ (buckets[at] as number)
  return folded
}

function toggle(buckets: Uint32Array, idHash: number, change: number): void {
  const at = idHash % bucketCount
  buckets[at] = (buckets[at] as number) ^ change
}

/** Binary search for the first item whose id is at least `id`. */
function firstFrom<T>(sorted: readonly T[], id: NodeId, idOf: (item: T) => NodeId = (item) => item as NodeId): number {
  let [low, high] = [0, sorted.length]
  while (low < high) {
    const middle = (low + high) >> 1
    if (idOf(sorted[middle] as T) < id) low = middle + 1
    else high = middle
  }
  return low
}
