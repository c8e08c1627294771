/**
 * Repairs differences between the member tables of two peers in the SWIM failure detector. A rumour is a membership update that
 * spreads by gossip, and may be lost. A digest is a hash of the whole table, and members are divided into buckets by the hash of
 * their id. A brief is a member's record reduced to its id, state and versions: the epoch (raised by a restart), the incarnation
 * (raised to refute a suspicion) and the version of its profile (address and metadata). A link is a TCP connection to a peer.
 */
import type { NodeId } from '../../base/ids.js'
import { pick } from '../../base/random.js'
import { TokenBucket } from '../../base/token-bucket.js'
import { compareRecords, isAliveOrSuspect, type MemberRecord, type MemberVersion } from './member.js'
import { bucketCount, bucketOf, finestCount, foldBuckets, isBucketing } from './member-table.js'
import { briefOf, type MemberSummary } from './messages.js'
import { briefBytes, headerBytes } from './record-bytes.js'
import type { SwimState } from './shared-state.js'
import { SyncBudget } from './sync-budget.js'

/** Delay before acting on a digest mismatch, which updates in flight may repair. */
const settleMs = 300
/** While updates keep arriving, a sync is postponed for one to two times this duration. */
const syncDelayMs = 2000
/** A reply that takes longer counts as lost. */
const responseMs = 150
/** Minimum intervals between sync requests: normally, and while catching up. */
const pauseMs = 1000
const catchUpPauseMs = 250
/** This many changes make a burst, after which more records are probably missing. */
const burstChanges = 8
/** A burst of updates is over after this much silence. */
const quietMs = 70
/** Rate limit for sync rounds after a burst of updates. */
const [roundsMax, roundsPerSecond] = [6, 1]
/** Members asked per round. A single member may lack the same records as we do. */
const requestsAtOnce = 2
/** The maximum number of records to pull at once. The next sync fetches the rest. */
const pullMax = 4096
const idsPerPull = 128
/** Limit on the entries of `#pulledMs`. */
const pulledMax = 4096
/** Replies of up to this many records, about one packet, are always sent. */
const smallResponse = 8
/** Limits on open sync requests: members tracked, time to reply, and full-table replies accepted per member. */
const [requestsMax, owedMs, owedMax] = [32, 10_000, 4]
/** How long finished rumours are resent to members whose digest differs. */
const remindMs = 60_000

/**
 * Anti-entropy, independent of rumours. Every ping carries a digest of the member table, so a difference shows within a round.
 * One side sends bucket hashes, the other replies with briefs of the differing buckets, and the newer records are exchanged.
 */
export class AntiEntropy {
  readonly #local: SwimState
  readonly #probeIfHealing: (death: MemberSummary) => boolean
  #requestedMs = Number.NEGATIVE_INFINITY
  #isWaiting = false
  /** Until when incoming updates may postpone a sync. Undefined while the digests match. */
  #postponeUntilMs: number | undefined
  #isCatchingUp = false
  /** The size of the current burst of updates, and the time of its last update. */
  #burstCount = 0
  #burstMs = 0
  #isAwaitingQuiet = false
  readonly #rounds = new TokenBucket(roundsMax, roundsPerSecond)
  #changes = 0
  /** When each member's record was last pulled, from any peer. */
  readonly #pulledMs = new Map<NodeId, number>()
  readonly #responseBudget = new SyncBudget()
  /** Members recently sent a sync request, oldest first. `owed` is how many full tables of briefs each may still send. */
  readonly #requested = new Map<NodeId, { atMs: number; owed: number }>()

  /** @param probeIfHealing handles a member that is dead in one table and alive in the other. Returns false to sync as usual. */
  constructor(local: SwimState, probeIfHealing: (death: MemberSummary) => boolean) {
    this.#local = local
    this.#probeIfHealing = probeIfHealing
  }

  /** Requests left unanswered because the budget was exhausted. */
  get leftOpen(): number {
    return this.#responseBudget.leftOpen
  }

  /** Compares the digest from a ping or ack with the local digest. */
  compare(from: NodeId, digest: number): void {
    const { nowMs, table } = this.#local
    if (digest === table.digest) {
      this.#changes = 0
      this.#postponeUntilMs = undefined
      return
    }
    this.#postponeUntilMs ??= nowMs + syncDelayMs * (1 + this.#local.random())
    this.#resendRumours(from)
    if (!this.#isWaiting && nowMs - this.#requestedMs >= pauseMs) this.#syncAfterDelay(from, table.digest)
  }

  /** Resends recently finished rumours, which saves a sync if the member missed them. Skipped while other rumours are active. */
  #resendRumours(from: NodeId): void {
    const { rumours, table, nowMs } = this.#local
    if (rumours.size > 0 || nowMs - rumours.completedMs > remindMs || !this.#responseBudget.hasPlenty(nowMs)) return
    const records = rumours.completed.filter((record) => {
      const current = table.get(record.id)
      return current !== undefined && compareRecords(record, current) === 0
    })
    if (records.length > 0) this.#responseBudget.spendLittle(this.#local.sendAll(from, { type: 'gossip' }, records))
  }

  /** Waits for updates in flight, then syncs if the table has not changed or `#postponeUntilMs` has passed. */
  #syncAfterDelay(from: NodeId, digest: number): void {
    this.#isWaiting = true
    this.#local.after(settleMs, () => {
      this.#isWaiting = false
      const { nowMs, table } = this.#local
      // The wait is bounded: after thousands of members restart, rumours trickle in for a minute without filling the gaps.
      if (table.digest !== digest && nowMs < (this.#postponeUntilMs ?? Number.POSITIVE_INFINITY)) return
      this.#postponeUntilMs = undefined
      this.requestSync(from)
      // Any of a sync's four datagrams may be lost. Fall back to a neighbour, whose link is reliable.
      if (!this.#local.links.has(from)) this.#syncWithNeighbour(digest)
    })
  }

  #syncWithNeighbour(digest: number): void {
    this.#local.after(responseMs, () => {
      if (this.#local.table.digest !== digest) return
      const neighbour = pick(this.#local.random, [...this.#local.links])
      if (neighbour !== undefined) this.requestSync(neighbour)
    })
  }

  /** Sends a sync request, with our own record attached. */
  requestSync(to: NodeId): void {
    const { table, self, nowMs } = this.#local
    this.#requestedMs = nowMs
    const owed = Math.min(owedMax, this.#owedBy(to) + 1)
    this.#requested.delete(to)
    this.#requested.set(to, { atMs: nowMs, owed })
    const [oldest] = this.#requested.keys()
    if (this.#requested.size > requestsMax && oldest !== undefined) this.#requested.delete(oldest)
    // Aim at about four members for each bucket.
    const count = Math.min(bucketCount, 2 ** Math.ceil(Math.log2(Math.max(1, table.positionCount / 4))))
    this.#local.send(to, { type: 'sync', buckets: foldBuckets(table.buckets, count) }, { lane: this.#lane(to), records: [self] })
  }

  onSync(from: NodeId, theirs: Uint32Array): void {
    const count = theirs.length
    if (!isBucketing(count, bucketCount) || !this.#responseBudget.mayRespond(from, this.#local.nowMs)) return
    const ours = foldBuckets(this.#local.table.buckets, count)
    const recordsByBucket = new Map<number, readonly MemberRecord[]>()
    for (let at = 0; at < count; at++) if (ours[at] !== theirs[at]) recordsByBucket.set(at, this.#local.table.inBucket(at, count))
    this.#sendBriefs(from, count, recordsByBucket)
  }

  /** Handles the peer's briefs of the differing buckets: pulls its newer records and sends ours. */
  onBriefs(from: NodeId, count: number, buckets: readonly number[], briefs: readonly (MemberSummary | MemberRecord)[]): void {
    if (!isBucketing(count, finestCount) || !this.#acceptsBriefsFrom(from, buckets.length / count)) return
    const { table } = this.#local
    const [wanted, offered]: [NodeId[], MemberRecord[]] = [[], []]
    let known = 0
    let byId: ReadonlyMap<NodeId, MemberSummary | MemberRecord> | undefined
    // Lookups dominate the cost of a large sync. Try the same position first, since both tables mostly have the same order.
    for (const [at, record] of table.inBuckets(buckets, count).entries()) {
      let remote = briefs[at]
      if (remote === record) {
        known++ // members in one process share record objects
        continue
      }
      if (remote?.id !== record.id) {
        byId ??= new Map(briefs.map((each) => [each.id, each]))
        remote = byId.get(record.id)
      }
      if (remote === undefined) {
        if (isAliveOrSuspect(record)) offered.push(record)
        continue
      }
      known++
      const brief = briefOf(remote)
      const ourVersion = storedVersion(record)
      // Records of members that are dead on one side and alive on the other may be left to a probe.
      if (isNewer(brief, brief.profileVersion, record, ourVersion) && !this.#resolvesByProbe(brief, record)) wanted.push(brief.id)
      if (isNewer(record, ourVersion, brief, brief.profileVersion) && !this.#resolvesByProbe(record, brief)) offered.push(record)
    }
    // Do not pull unknown members that are dead or have left. Their tombstones would return each time they expired.
    if (known < briefs.length)
      for (const brief of briefs) if (isAliveOrSuspect(brief) && table.get(brief.id) === undefined) wanted.push(brief.id)
    const requested = wanted.slice(0, pullMax)
    for (let at = 0; at < requested.length; at += idsPerPull) this.#pull(from, requested.slice(at, at + idsPerPull))
    this.#share(from, offered.slice(0, pullMax))
  }

  /** Accepts only as many briefs as we requested, so that a peer cannot force table scans. */
  #acceptsBriefsFrom(from: NodeId, share: number): boolean {
    const request = this.#requested.get(from)
    if (request === undefined || this.#owedBy(from) < share) return false
    request.owed -= share
    return true
  }

  #owedBy(id: NodeId): number {
    const request = this.#requested.get(id)
    return request === undefined || this.#local.nowMs - request.atMs > owedMs ? 0 : request.owed
  }

  /**
   * While a partition heals, a dead-or-alive conflict is settled by probing the member concerned. Requests that probe and returns
   * true if so.
   */
  #resolvesByProbe(death: MemberSummary, other: MemberSummary): boolean {
    return death.state === 'dead' && other.state === 'alive' && death.epoch === other.epoch && this.#probeIfHealing(death)
  }

  /** Pulls these members' records, except those requested within `responseMs`, whose reply is probably in flight. */
  pullMissed(from: NodeId, ids: readonly NodeId[]): void {
    const { nowMs } = this.#local
    const wanted = ids.filter((id) => nowMs - (this.#pulledMs.get(id) ?? Number.NEGATIVE_INFINITY) >= responseMs)
    if (wanted.length === 0) return
    for (const id of wanted) if (this.#pulledMs.size < pulledMax || this.#pulledMs.has(id)) this.#pulledMs.set(id, nowMs)
    this.#pull(from, wanted)
  }

  prune(nowMs: number): void {
    for (const [id, atMs] of this.#pulledMs) if (nowMs - atMs >= responseMs) this.#pulledMs.delete(id)
  }

  #pull(from: NodeId, ids: readonly NodeId[]): void {
    this.#local.send(from, { type: 'pull', ids }, { lane: this.#lane(from) })
  }

  onPull(from: NodeId, ids: readonly NodeId[]): void {
    const records: MemberRecord[] = []
    // Ignore duplicate ids, because a reply is about ten times the size of its request.
    for (const id of new Set(ids)) {
      const current = this.#local.table.get(id)
      if (current !== undefined) records.push(current)
      if (records.length >= pullMax) break
    }
    this.#share(from, records)
  }

  /** Counts the changes that a reply brought. Many changes trigger a further sync with a random member. */
  learned(changes: number): void {
    this.#changes += changes
    if (this.#isCatchingUp || this.#changes < burstChanges) return
    this.#isCatchingUp = true
    this.#scheduleCatchUpSync()
  }

  /**
   * Counts incoming updates. Random gossip loses part of a burst, and the next ping would take up to a second to show that. After
   * a burst, this member therefore syncs with others until its table stops changing.
   */
  countUpdates(updates: number): void {
    if (updates === 0 || this.#isAwaitingQuiet) return
    const { nowMs } = this.#local
    this.#burstCount = updates + (nowMs - this.#burstMs > quietMs ? 0 : this.#burstCount)
    this.#burstMs = nowMs
    if (this.#burstCount < burstChanges) return
    this.#burstCount = 0
    this.#isAwaitingQuiet = true
    this.#awaitQuiet()
  }

  /** @param requested The table's digest at the previous round of sync requests. */
  #awaitQuiet(requested?: number): void {
    const { digest } = this.#local.table
    this.#local.after(quietMs, () => {
      const { table, nowMs } = this.#local
      if (table.digest !== digest) {
        this.#awaitQuiet()
        return
      }
      const others = digest !== requested && this.#rounds.take(nowMs) ? this.#local.someone(requestsAtOnce, isAliveOrSuspect) : []
      this.#isAwaitingQuiet = others.length > 0
      for (const { id } of others) this.requestSync(id)
      if (this.#isAwaitingQuiet) this.#awaitQuiet(digest)
    })
  }

  #scheduleCatchUpSync(): void {
    this.#local.after(catchUpPauseMs * (1 + this.#local.random()), () => {
      this.#isCatchingUp = false
      const [other] = this.#changes > 0 ? this.#local.someone(1, isAliveOrSuspect) : []
      this.#changes = 0
      if (other !== undefined) this.requestSync(other.id)
    })
  }

  #share(to: NodeId, records: readonly MemberRecord[]): void {
    const isLittle = records.length <= smallResponse
    if (!isLittle && !this.#responseBudget.mayRespond(to, this.#local.nowMs)) return
    const sizeBytes = this.#local.sendAll(to, { type: 'share' }, records)
    if (isLittle) this.#responseBudget.spendLittle(sizeBytes)
    else this.#responseBudget.spend(to, sizeBytes)
  }

  #sendBriefs(to: NodeId, count: number, recordsByBucket: ReadonlyMap<number, readonly MemberRecord[]>): void {
    const payloadBytesMax = this.#local.options.packetBytesMax - headerBytes - 6
    let [buckets, briefs, remaining]: [number[], MemberRecord[], number] = [[], [], payloadBytesMax]
    // A newcomer knows only itself and the requester, and attaches its own record as an introduction.
    const records = this.#local.table.size === 2 ? [this.#local.self] : []
    const flush = (): void => {
      if (buckets.length > 0) this.#local.send(to, { type: 'briefs', count, buckets, briefs }, { lane: this.#lane(to), records })
      ;[buckets, briefs, remaining] = [[], [], payloadBytesMax]
    }
    const tooLong = new Map<number, readonly MemberRecord[]>()
    for (const [bucket, bucketRecords] of recordsByBucket) {
      // Never split a bucket across packets: the receiver infers missing records from a complete bucket.
      const sizeBytes = 2 + bucketRecords.length * briefBytes
      if (sizeBytes > payloadBytesMax && count < finestCount) {
        tooLong.set(bucket, bucketRecords)
        continue
      }
      this.#responseBudget.spend(to, sizeBytes)
      if (sizeBytes > remaining) flush()
      buckets.push(bucket)
      briefs.push(...bucketRecords)
      remaining -= sizeBytes
    }
    flush()
    if (tooLong.size === 0) return
    // Subdivide the buckets that exceed a packet. The recursion handles parts that are still too large.
    const longest = 2 + Math.max(...[...tooLong.values()].map(({ length }) => length)) * briefBytes
    const finer = Math.min(finestCount, count * 2 ** Math.ceil(Math.log2((2 * longest) / payloadBytesMax)))
    const parts = new Map<number, MemberRecord[]>()
    for (const [bucket, current] of tooLong) {
      for (let part = bucket; part < finer; part += count) parts.set(part, [])
      for (const brief of current) parts.get(bucketOf(brief.id, finer))?.push(brief)
    }
    this.#sendBriefs(to, finer, parts)
  }

  /** Sync traffic is bulky, so it prefers a link. */
  #lane(to: NodeId): 'link' | 'datagram' {
    return this.#local.links.has(to) ? 'link' : 'datagram'
  }
}

/** Whether `one` would update a table that holds `other`. Each version is that of the profile stored with the record. */
function isNewer(one: MemberVersion, oneVersion: number, other: MemberVersion, otherVersion: number): boolean {
  if (one.epoch !== other.epoch) return one.epoch > other.epoch
  // Suspicions are not synced: they expire on their own, and digests ignore them.
  const isSuspicion = one.state === 'suspect' && one.incarnation === other.incarnation
  return (compareRecords(one, other) > 0 && !isSuspicion) || oneVersion > otherVersion
}

function storedVersion({ profile }: MemberRecord): number {
  return profile?.version ?? 0
}
