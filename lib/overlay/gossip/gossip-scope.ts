/**
 * The gossip protocol for one scope, which is a separately replicated set of rows. Each row has one owner, the node that writes
 * it. Updates are pushed promptly, and periodic comparisons (anti-entropy) repair lost pushes. There is no I/O here: time and
 * randomness are parameters.
 *
 * A node's role is its `part`. A holder stores and relays all rows, a reader stores all but sends only its own, and an author
 * stores only its own. A node's partners are the holders that it gossips with. One owner's rows form a keyspace, whose highest
 * version is `max`; a delta holds the rows of a range of versions. An owner's epoch rises when it restarts, and a higher epoch
 * replaces all its earlier rows.
 */
import { assert } from '../../base/assert.js'
import { dayMs } from '../../base/clock.js'
import { pick, type Random, shuffle } from '../../base/random.js'
import { DigestComparison } from './comparison.js'
import { type Delta, deltaBytes, emptySummary, type Keyspace, type KeyspaceSummary, type RowChange } from './keyspace.js'
import { chunkBytes, deltaMessages, type GossipMessage, nameForm, type OwnerSummary, rowMaxBytes } from './messages.js'
import { bannedEpoch, OwnerTable } from './owner-table.js'
import {
  claimedEpochMax,
  claimedForOthersMax,
  GossipPermissions,
  type GossipPermissionsOptions,
  type GossipRole,
} from './permissions.js'

/** Milliseconds and bounds of one scope's gossip. */
export interface GossipTiming {
  /** Interval between pushes of updates. Default 100. */
  readonly flushMs: number
  /** Interval between comparisons, each with one partner. Default 1,000. */
  readonly syncMs: number
  /** Random partners per push. Each update is pushed twice. Default 3. */
  readonly fanout: number
  /** A tombstone is kept this long. Default 30 min. */
  readonly tombstoneMs: number
  /** A failed owner's rows are kept, hidden, this long. Default 24 h. */
  readonly hideMs: number
}

export const defaultGossipTiming: GossipTiming = {
  flushMs: 100,
  syncMs: 1_000,
  fanout: 3,
  tombstoneMs: 30 * 60_000,
  hideMs: dayMs,
}

export interface GossipScopeOptions extends GossipPermissionsOptions {
  readonly scope: string
  /** Must be higher at each start of the process. */
  readonly epoch: number
  readonly random: Random
  readonly timing?: Partial<GossipTiming>
}

export interface OutgoingGossip {
  readonly to: string
  readonly message: GossipMessage
}

/**
 * An owner's membership state.
 * - `failed` hides its rows.
 * - `left` hides its rows and drops them soon.
 * - `removed` drops its rows and bans the owner.
 * - `unlisted` means that the cluster no longer lists the owner as removed.
 */
export type OwnerState = 'alive' | 'failed' | 'left' | 'removed' | 'unlisted'

/** Above this many owners a reader compares proportionally less often. Pushes use links and are rarely lost. */
const ownersPerReaderSync = 50
/** Readers and authors double their comparison interval while idle, up to this multiple of `syncMs`. */
const backoffMax = 8
/** Holders repair each other's losses, so they begin to slow down one comparison later, and stop at this multiple. */
const holderBackoffMax = 4
/**
 * A node that is missing rows compares again early, at most this many times in a row and rarely after that. Without the limit,
 * constant writes would make every node compare without pause.
 */
const earlyComparisonsMax = 16
/** Readers compared per flush after a holder has caught up. Limited because they all request the same missing rows. */
const readersPerFlush = 64
/**
 * How long the hidden rows of an owner reported as left are kept. Any member can report that, so the owner gets time to refute.
 */
const refutationGraceMs = 60_000
/** Bytes of other owners' updates relayed per flush. Local updates go first and do not count. */
const relayBytes = 64 * 1024
/** Bytes relayed per owner and flush, on average. After a burst the owner skips flushes, and only its latest values are sent. */
const pacedBytes = 4 * 1024
/** A comparison's rows are relayed only up to this count. More rows mean that this node is catching up. */
const relayRowsMax = 64
/** The size limit for one owner's rows. */
export const ownerMaxBytes = 16 * 1024 * 1024
/** The row limit per owner. Even the smallest row takes about 350 bytes of memory. */
export const ownerMaxRows = 128 * 1024
/** Nodes remembered for requesting a full comparison before they were readers. Beyond this number the oldest must ask again. */
const earlyAskersMax = 1_024
/** Limit on pending claims, which are owners that only readers hold. Later comparisons find the rest. */
const claimsMax = 1_024

/** Push progress for one owner. Rows go to partners twice, because partners are picked at random, and to every reader once. */
interface PushProgress {
  /** The epoch to which the versions below belong. */
  readonly epoch: number
  /** Rows up to this version were pushed twice. */
  readonly from: number
  /** Rows up to this version were pushed at least once. */
  readonly pushed: number
  /** Flushes to skip before the next push. */
  restsLeft: number
}

export class GossipScope {
  readonly #scope: string
  readonly #self: string
  readonly #random: Random
  readonly #timing: GossipTiming
  readonly #rights: GossipPermissions
  readonly #ownerTable: OwnerTable
  readonly #comparison: DigestComparison
  readonly #pendingPushes = new Map<string, PushProgress>()
  /** The number of owners dropped for exceeding the size limits. */
  overfull = 0
  #partners: readonly string[] = []
  #readers: ReadonlySet<string> = new Set()
  /** Nodes that requested a full comparison before they were readers. Each gets a comparison when it becomes a reader. */
  readonly #earlyAskers = new Set<string>()
  /** Nodes to compare with at the next tick. */
  readonly #toCompare = new Set<string>()
  /** Owners whose missing rows were requested since the last comparison. */
  readonly #gapsRequested = new Set<string>()
  /** Owners that readers hold and this holder does not, with the latest epoch named. */
  #claims = new Map<string, number>()
  /** When refused owners were last checked for expiry. */
  #agedMs = Number.NEGATIVE_INFINITY
  /** When the next comparison is due. */
  #dueMs = Number.NEGATIVE_INFINITY
  /** Something happened since the last tick. */
  #hadActivity = false
  /** Comparisons since something happened. */
  #quietRounds = 0
  /** More rows may be missing: a comparison brought many rows, or a requested gap is still open. */
  #isBehind = false
  /** The earliest time for the next early comparison. */
  #earlyComparisonFromMs = Number.NEGATIVE_INFINITY
  /** Rows received while catching up were not relayed, so the readers need a comparison afterwards. */
  #readersNeedComparison = false
  /** Readers waiting for a comparison. Each flush takes `readersPerFlush` of them. */
  #waitingReaders: string[] = []

  constructor(options: GossipScopeOptions) {
    const { scope, self, epoch, random, timing } = options
    this.#scope = scope
    this.#self = self
    this.#random = random
    this.#timing = { ...defaultGossipTiming, ...timing }
    this.#rights = new GossipPermissions(options)
    this.#ownerTable = new OwnerTable(self, epoch)
    this.#comparison = new DigestComparison({ scope, ownerTable: this.#ownerTable, rights: this.#rights, random })
  }

  get ownEpoch(): number {
    return this.#ownerTable.own.summary.epoch
  }

  /** When `tick` is next due. Lies in the past if there is work now. */
  get wakeAtMs(): number {
    const hasUpdates = this.#pendingPushes.size > 0 && this.#hasListeners
    return hasUpdates || this.#hadActivity || this.#toCompare.size > 0 || this.#waitingReaders.length > 0
      ? Number.NEGATIVE_INFINITY
      : this.#dueMs
  }

  /** Owners whose rows are shown. */
  *owners(): Generator<string, void> {
    for (const owner of this.#ownerTable.owners()) if (!this.#ownerTable.isHidden(owner)) yield owner
  }

  get(owner: string, table: string, key: string): Uint8Array | undefined {
    return this.#ownerTable.isHidden(owner) ? undefined : this.#ownerTable.get(owner)?.get(table, key)
  }

  /** Live rows of a table, of owners that are not hidden. */
  *rows(table: string): Generator<{ readonly owner: string; readonly key: string; readonly value: Uint8Array }, void> {
    for (const owner of this.owners()) {
      for (const { table: of, key, value } of this.#ownerTable.get(owner)?.rows() ?? []) {
        if (of === table && value !== undefined) yield { owner, key, value }
      }
    }
  }

  /** The local version summary of an owner, even a hidden owner. */
  summary(owner: string): KeyspaceSummary | undefined {
    return this.#ownerTable.get(owner)?.summary
  }

  /** Republishes the local rows under `epoch`, if that is higher than the current epoch. */
  outlive(epoch: number): void {
    const { own } = this.#ownerTable
    if (epoch <= own.summary.epoch) return
    own.beginAgain(epoch)
    this.#queuePush(own, 0)
  }

  /** Writes a row that this node owns. */
  write(table: string, key: string, value: Uint8Array): void {
    assert(nameForm.test(table) && nameForm.test(key), 'names are short and plain')
    assert(value.length <= rowMaxBytes, 'a row is small')
    const { own } = this.#ownerTable
    const { max } = own.summary
    own.write(table, key, value)
    this.#queuePush(own, max)
  }

  /** Removes a row that this node owns. */
  remove(table: string, key: string, nowMs: number): void {
    const { own } = this.#ownerTable
    const { max } = own.summary
    own.remove(table, key, nowMs)
    this.#queuePush(own, max)
  }

  /** Sets the holders to gossip with, and compares at once with one of the new partners. */
  partners(nodes: readonly string[]): void {
    const others = nodes.filter((node) => node !== this.#self)
    const added = pick(
      this.#random,
      others.filter((node) => !this.isPartner(node)),
    )
    this.#partners = others
    if (added === undefined) return
    this.#toCompare.add(added)
    this.#compareSoon()
  }

  isPartner(node: string): boolean {
    return this.#partners.includes(node)
  }

  /** Sets the readers to which this holder pushes. A new reader that requested a comparison too early gets it now. */
  readers(nodes: readonly string[]): void {
    for (const node of nodes) if (!this.#readers.has(node) && this.#earlyAskers.delete(node)) this.#toCompare.add(node)
    this.#readers = new Set(nodes)
  }

  /** Schedules a comparison with a reader or partner, because a message to or from it may have been lost. */
  greet(node: string): void {
    if (this.#readers.has(node) || this.isPartner(node)) this.#toCompare.add(node)
  }

  /** Changes this node's role. Readers and authors stop relaying, and an author also discards other owners' rows. */
  become(part: GossipRole): void {
    if (part === this.#rights.part) return
    this.#rights.part = part
    const others = (owner: string): boolean => owner !== this.#self
    if (part !== 'holder') {
      this.#readers = new Set()
      for (const owner of [...this.#pendingPushes.keys()].filter(others)) this.#pendingPushes.delete(owner)
    }
    if (part === 'author') for (const owner of this.#ownerTable.owners().filter(others)) this.#ownerTable.forget(owner)
    this.#compareSoon()
  }

  /** All known owners, including owners with no rows left. */
  known(): readonly string[] {
    return this.#ownerTable.owners()
  }

  /** Owners that have rows, visible or hidden. */
  *ownersWithRows(): Generator<string, void> {
    for (const owner of this.#ownerTable.owners()) if (this.holds(owner)) yield owner
  }

  /** Whether rows of this owner are stored, shown or hidden. */
  holds(owner: string): boolean {
    return this.#ownerTable.get(owner)?.isEmpty === false
  }

  /** Whether rows of this owner would not be shown. */
  hides(owner: string): boolean {
    return this.#ownerTable.isHidden(owner)
  }

  /** Owners that readers reported since the last call and this holder lacks. Every holder that knew them may have been lost. */
  takeClaims(): ReadonlyMap<string, number> {
    const claims = this.#claims
    this.#claims = new Map()
    return claims
  }

  /**
   * Deletes an owner's rows on all nodes, on the caller's authority, even if the owner never deleted them.
   * @param epoch the epoch that readers hold, for an owner unknown to this holder
   */
  retract(owner: string, epoch?: number): void {
    const current = this.#ownerTable.get(owner)
    if (owner === this.#self || this.#ownerTable.rejectedEpoch(owner) !== undefined) return
    if (epoch === undefined && (current === undefined || current.isEmpty)) return
    const keyspace = current ?? this.#ownerTable.open(owner, epoch ?? emptySummary.epoch)
    if (keyspace.summary.epoch >= bannedEpoch - 1)
      this.#drop(owner, bannedEpoch) // no higher epoch is left
    else {
      keyspace.retract()
      this.#queuePush(keyspace, 0)
    }
  }

  setOwnerState(owner: string, ownerState: OwnerState, nowMs: number): void {
    if (owner === this.#self) return
    // Accept its updates again, and show its rows.
    if (ownerState === 'alive') {
      this.#ownerTable.readmit(owner)
      this.#ownerTable.reveal(owner)
    }
    // Lift the ban.
    if (ownerState === 'unlisted') this.#ownerTable.pardon(owner)
    if (ownerState === 'failed') this.#ownerTable.hide(owner, nowMs)
    // Backdate the hiding, so that the rows are dropped after `refutationGraceMs`.
    if (ownerState === 'left') this.#ownerTable.hide(owner, nowMs - this.#timing.hideMs + refutationGraceMs)
    if (ownerState === 'removed') this.#drop(owner, bannedEpoch)
  }

  /** Visible changes since the last call, in order. */
  takeChanges(): readonly RowChange[] {
    return this.#ownerTable.takeChanges()
  }

  /** To be called every `flushMs`, or as soon after `wakeAtMs`. */
  tick(nowMs: number): OutgoingGossip[] {
    const { tombstoneMs, hideMs } = this.#timing
    this.#ownerTable.own.purge(nowMs, tombstoneMs)
    for (const owner of this.#ownerTable.hiddenFor(hideMs, nowMs)) {
      const epoch = this.summary(owner)?.epoch
      // An owner that never sent rows has no epoch to refuse.
      if (epoch === undefined) this.#ownerTable.forget(owner)
      else this.#drop(owner, epoch)
    }
    if (this.#hadActivity) this.#dueMs = Math.min(this.#dueMs, nowMs + this.#delayMs(this.#mayCompareEarly(nowMs)))
    this.#hadActivity = false
    if (nowMs - this.#agedMs >= hideMs / 24) {
      this.#agedMs = nowMs
      // After twice `hideMs` no node still holds the rows, so none can resend them.
      this.#ownerTable.expireRejected(2 * hideMs, nowMs)
    }
    const sends = this.#flush()
    if (nowMs >= this.#dueMs) {
      if (this.#mayCompareEarly(nowMs)) this.#countEarlyComparison(nowMs)
      else if (this.#readersNeedComparison && !this.#isBehind) {
        this.#readersNeedComparison = false
        this.#waitingReaders = [...this.#readers]
      }
      this.#dueMs = nowMs + this.#delayMs()
      this.#gapsRequested.clear()
      this.#quietRounds++
      const to = this.#partners.some((partner) => this.#toCompare.has(partner)) ? undefined : pick(this.#random, this.#partners)
      if (to !== undefined) this.#toCompare.add(to)
    }
    for (const reader of this.#waitingReaders.splice(0, readersPerFlush)) this.#toCompare.add(reader)
    /** A fingerprint scans every owner, so compute it once. Only an author's opening depends on the recipient. */
    let opening: GossipMessage | undefined
    for (const to of this.#toCompare) {
      if (opening === undefined || this.#rights.part === 'author') opening = this.#comparison.opening(to)
      sends.push({ to, message: opening })
    }
    this.#toCompare.clear()
    return sends
  }

  /** Handles a message and returns the replies. Ignores the owners that the sender may not report. */
  receive(from: string, message: GossipMessage): OutgoingGossip[] {
    assert(message.scope === this.#scope, 'messages are sorted by scope')
    return this.#respond(from, message).map((response) => ({ to: from, message: response }))
  }

  #respond(from: string, message: GossipMessage): readonly GossipMessage[] {
    switch (message.type) {
      case 'fingerprint':
        this.#recordEarlyAsker(from)
        return this.#comparison.onFingerprint(from, message.hash)
      case 'buckets':
        this.#recordEarlyAsker(from)
        return this.#comparison.onBuckets(from, message.hashes)
      case 'digest': {
        if (message.range.of === 'all') this.#recordEarlyAsker(from)
        this.#recordClaims(from, message.owners)
        const responses = this.#comparison.onDigest(from, message)
        const own = message.answer === 'wants-answer' ? message.owners.find(({ owner }) => owner === this.#self) : undefined
        if (own !== undefined) this.#raiseEpochIfBehind(from, own)
        return responses
      }
      default:
        return this.#onDeltas(from, message)
    }
  }

  #recordClaims(from: string, owners: readonly OwnerSummary[]): void {
    if (this.#rights.part !== 'holder' || !this.#readers.has(from)) return
    for (const { owner, epoch, max } of owners) {
      const isKnown = this.#ownerTable.get(owner) !== undefined
      if (max === 0 || epoch > claimedForOthersMax || isKnown || this.#claims.size >= claimsMax) continue
      this.#claims.set(owner, Math.max(epoch, this.#claims.get(owner) ?? 0))
    }
  }

  #recordEarlyAsker(from: string): void {
    if (this.#rights.part !== 'holder' || this.#readers.has(from) || this.#partners.includes(from)) return
    this.#earlyAskers.add(from)
    for (const first of this.#earlyAskers) {
      if (this.#earlyAskers.size <= earlyAskersMax) break
      this.#earlyAskers.delete(first)
    }
  }

  get #hasListeners(): boolean {
    return this.#partners.length + this.#readers.size > 0
  }

  /** Pushes local updates first, so that relaying never delays them (moby#50193). Then relays up to `relayBytes`. */
  #flush(): OutgoingGossip[] {
    const own = this.#pendingPushes.get(this.#self)
    const relayed = [...this.#pendingPushes].filter(([owner]) => owner !== this.#self)
    if (this.#pendingPushes.size === 0 || !this.#hasListeners) return []
    const isHolder = this.#rights.part === 'holder'
    const to = isHolder ? shuffle(this.#random, this.#partners).slice(0, this.#timing.fanout) : this.#partners
    const deltas: Delta[] = []
    /** Rows that are pushed for the first time. */
    const firsts: Delta[] = []
    let bytes = 0
    for (const [owner, progress] of own === undefined ? relayed : [[this.#self, own] as const, ...relayed]) {
      if (bytes >= relayBytes) break
      if (progress.restsLeft-- > 0) continue
      this.#pendingPushes.delete(owner)
      const keyspace = this.#ownerTable.get(owner)
      // A copy that is still catching up must not be passed on.
      if (keyspace?.isComplete !== true) continue
      const { epoch, max } = keyspace.summary
      const { from, pushed } = progress.epoch === epoch ? progress : { from: 0, pushed: 0 }
      if (max <= from) continue
      const delta = keyspace.deltaSince(from, chunkBytes)
      deltas.push(delta)
      if (owner !== this.#self) bytes += deltaBytes(delta)
      if (max <= pushed) continue
      const first = keyspace.deltaSince(pushed, chunkBytes)
      firsts.push(first)
      const restsLeft = owner === this.#self ? 0 : Math.floor(deltaBytes(first) / pacedBytes)
      this.#pendingPushes.set(owner, { epoch, from: pushed, pushed: max, restsLeft })
    }
    const messages = deltaMessages(this.#scope, deltas, { push: true })
    return [...to.flatMap((node) => messages.map((message) => ({ to: node, message }))), ...this.#pushToReaders(firsts)]
  }

  /** Pushes the same messages to all readers, so that they are encoded once. Skips a reader that wrote all the rows itself. */
  #pushToReaders(deltas: readonly Delta[]): OutgoingGossip[] {
    if (deltas.length === 0) return []
    const messages = deltaMessages(this.#scope, deltas, { push: true })
    const readers = [...this.#readers].filter((reader) => deltas.some(({ owner }) => owner !== reader))
    return readers.flatMap((to) => messages.map((message) => ({ to, message })))
  }

  #compareSoon(): void {
    this.#dueMs = Number.NEGATIVE_INFINITY
    this.#quietRounds = 0
  }

  /** Whether the next comparison may run early. */
  #mayCompareEarly(nowMs: number): boolean {
    return this.#isBehind && nowMs >= this.#earlyComparisonFromMs
  }

  /** Counts an early comparison against the `earlyComparisonsMax` allowance. */
  #countEarlyComparison(nowMs: number): void {
    const periodMs = this.#timing.syncMs * this.#readerIntervalFactor * backoffMax
    this.#earlyComparisonFromMs = Math.max(this.#earlyComparisonFromMs, nowMs - earlyComparisonsMax * periodMs) + periodMs
    this.#isBehind = false
    this.#readersNeedComparison = true
  }

  /** Factor on a reader's comparison interval. Without it the holders' load would grow with readers × owners. */
  get #readerIntervalFactor(): number {
    return this.#ownerTable.ownerCount / ownersPerReaderSync
  }

  #delayMs(isHurried = false): number {
    const { part } = this.#rights
    const crowd = part === 'reader' && !isHurried ? this.#readerIntervalFactor : 1
    const backoff =
      part === 'holder' ? Math.min(holderBackoffMax, 2 ** (this.#quietRounds - 1)) : Math.min(backoffMax, 2 ** this.#quietRounds)
    return this.#timing.syncMs * Math.max(1, crowd, backoff) * (0.75 + this.#random() / 2)
  }

  #onDeltas(from: string, { deltas, push, more }: Extract<GossipMessage, { type: 'deltas' }>): readonly GossipMessage[] {
    const gaps: string[] = []
    /** Owners whose deltas were accepted. */
    const accepted: string[] = []
    const updates: { readonly keyspace: Keyspace; readonly before: number }[] = []
    let rows = 0
    for (const delta of deltas) {
      if (delta.owner === this.#self) this.#raiseEpochIfBehind(from, delta)
      if (!this.#rights.mayHear(from, delta)) continue
      if (delta.epoch <= (this.#ownerTable.rejectedEpoch(delta.owner) ?? -1)) continue
      this.#ownerTable.readmit(delta.owner)
      const keyspace = this.#ownerTable.get(delta.owner) ?? this.#ownerTable.open(delta.owner, emptySummary.epoch)
      const before = keyspace.summary
      // The result is `news` (it had new rows), `known` (nothing new), `old` (rejected as outdated) or `gap` (earlier rows are
      // missing here).
      const applied = keyspace.apply(delta)
      if (applied !== 'old') accepted.push(delta.owner)
      if (keyspace.sizeBytes > ownerMaxBytes || keyspace.size > ownerMaxRows) {
        this.#reject(keyspace)
        continue
      }
      const isCut = push && delta.to < delta.max && keyspace.summary.max < delta.max
      // Request a gap only once. Every push shows the same gap until the reply arrives.
      if (applied === 'gap' || isCut) {
        if (this.#gapsRequested.has(delta.owner)) this.#fallBehind()
        else gaps.push(delta.owner)
      }
      if (applied !== 'news') continue
      // Readers request only once between comparisons, because an owner may write faster than all readers can be served.
      if (!isCut && this.#rights.part === 'holder') this.#gapsRequested.delete(delta.owner)
      rows += delta.rows.length
      updates.push({ keyspace, before: before.epoch === delta.epoch ? before.max : 0 })
    }
    // A node that is catching up does not relay, because the other nodes already have these rows.
    if (!push && rows > relayRowsMax) this.#fallBehind()
    else if (this.#rights.part === 'holder') for (const { keyspace, before } of updates) this.#queuePush(keyspace, before)
    if (updates.length > 0) this.#markActivity()
    for (const owner of gaps) this.#gapsRequested.add(owner)
    const responses = gaps.length === 0 ? [] : [this.#comparison.requestFor(gaps)]
    // If no delta was accepted, asking for more would fetch the same rows again.
    return more === undefined || accepted.length === 0
      ? responses
      : [...responses, this.#comparison.requestForRest(from, more, accepted)]
  }

  /**
   * If an authorised peer knows a later epoch or version of this node, the local epoch was lost. Moves above the peer's epoch.
   */
  #raiseEpochIfBehind(from: string, { epoch, max }: KeyspaceSummary): void {
    const { epoch: ownEpoch, max: ownMax } = this.#ownerTable.own.summary
    if (!this.#rights.mayHearOfSelf(from)) return
    if (epoch >= claimedEpochMax) return // this node was removed, or the epoch is invalid
    if (epoch < ownEpoch || (epoch === ownEpoch && max <= ownMax)) return
    this.outlive(epoch + 1)
  }

  /** Queues the owner's rows after version `before` for the next push. */
  #queuePush({ owner, summary: { epoch, max } }: Keyspace, before: number): void {
    if (max <= before) return
    // An existing entry already covers the owner's latest version.
    if (!this.#pendingPushes.has(owner)) this.#pendingPushes.set(owner, { epoch, from: before, pushed: before, restsLeft: 0 })
    this.#markActivity()
  }

  /** Schedules an early comparison. */
  #fallBehind(): void {
    this.#isBehind = true
    this.#markActivity()
  }

  /** Resets the idle backoff of comparisons, because pushes may be lost. */
  #markActivity(): void {
    this.#hadActivity = true
    this.#quietRounds = 0
  }

  /** Drops an owner that exceeded the size limits, and refuses its rows until its next epoch. */
  #reject({ owner, summary }: Keyspace): void {
    this.overfull++
    this.#drop(owner, summary.epoch)
  }

  #drop(owner: string, rejectedEpoch: number): void {
    this.#ownerTable.drop(owner, rejectedEpoch)
    this.#pendingPushes.delete(owner)
  }
}
