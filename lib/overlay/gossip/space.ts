/** One scope as one process takes part in it: what it writes, what is news and goes round at once, and when it compares itself with whom. Pure: time and chance are parameters. */
import { assert } from '../../base/assert.js'
import { pick, type Random, shuffle } from '../../base/random.js'
import { Comparison } from './comparison.js'
import { Holdings, never } from './holdings.js'
import { type Delta, deltaBytes, type Keyspace, nothing, type RowChange, type Summary } from './keyspace.js'
import { chunkBytes, deltaMessages, type GossipMessage, nameForm, type OwnerSummary, rowMaxBytes } from './messages.js'
import { claimedEpochMax, claimedForOthersMax, type Part, Rights, type RightsOptions } from './rights.js'

/** Milliseconds and bounds of one scope's gossip. */
export interface SpaceTiming {
  /** Between two looks at what is new. Default 100. */
  readonly flushMs: number
  /** Between two comparisons with one partner. Default 1,000. */
  readonly syncMs: number
  /** Partners told at once of what is new, and others once more. Default 3. */
  readonly fanout: number
  /** A tombstone is kept this long. Default 30 min. */
  readonly tombstoneMs: number
  /** A failed owner's rows are kept, hidden, this long. Default 24 h. */
  readonly hideMs: number
}

export const defaultSpaceTiming: SpaceTiming = {
  flushMs: 100,
  syncMs: 1_000,
  fanout: 3,
  tombstoneMs: 30 * 60_000,
  hideMs: 24 * 3_600_000,
}

export interface SpaceOptions extends RightsOptions {
  readonly scope: string
  /** Number of this start of the process: higher each time. */
  readonly epoch: number
  readonly random: Random
  readonly timing?: Partial<SpaceTiming>
}

export interface Send {
  readonly to: string
  readonly message: GossipMessage
}

/**
 * What others conclude of an owner: `failed` hides its rows, `left` too, and drops them soon, `removed` drops them for ever; `unlisted`: those
 * who name the removed no longer name it.
 */
export type OwnerState = 'alive' | 'failed' | 'left' | 'removed' | 'unlisted'

/** A reader of more owners than this compares itself that much more seldom: pushes go over links and are hardly ever lost. */
const ownersPerReaderSync = 50
/** Who is no holder waits twice as long after each comparison that nothing happened before, up to so many times `syncMs`. */
const calmMax = 8
/** Who is behind does not wait for its turn, so many times in a row, and seldom after that: while many owners write, or one without bound, everybody always is. */
const hurriesMax = 16
/** Readers compared with at one flush after it caught up: those that lack the same all ask for it. */
const owedAtOnce = 64
/** Rows of an owner that is said to have left are kept this long, hidden: anybody may say so, and it objects if that is not true. */
const objectionMs = 60_000
/** News of others passed on in one flush; own news goes first and is not counted. */
const relayBytes = 64 * 1024
/** What one other owner writes is passed on at this pace, per flush: after more at once it rests, and then only the outcome is told. */
const pacedBytes = 4 * 1024
/** So many rows learned by comparison are passed on as news; more is one who catches up. */
const newsRowsMax = 64
/** What the rows of one owner may weigh here, ... */
export const ownerMaxBytes = 16 * 1024 * 1024
/** ... and how many there may be: however small one is, some 350 bytes go with it. */
export const ownerMaxRows = 128 * 1024
/** Past so many nodes that asked for everything and became no readers since, the first of them have to ask again. */
const knockedMax = 1_024
/** Past so many owners that only readers hold, the next are heard of later. */
const claimsMax = 1_024

/** News of one owner. Partners are told each row twice, since chance picks them; readers once, since each is told. */
interface Hot {
  /** Versions of another life mean nothing in this one. */
  readonly epoch: number
  /** Up to this version everything was told twice, ... */
  readonly from: number
  /** ... and up to this one once. */
  readonly said: number
  /** Flushes that pass it over. */
  restsLeft: number
}

export class Space {
  readonly #scope: string
  readonly #self: string
  readonly #random: Random
  readonly #timing: SpaceTiming
  readonly #rights: Rights
  readonly #holdings: Holdings
  readonly #comparison: Comparison
  readonly #hot = new Map<string, Hot>()
  /** Owners whose rows weighed too much. */
  overfull = 0
  #partners: readonly string[] = []
  #readers: ReadonlySet<string> = new Set()
  /** Asked for everything while they were no readers: told at once when they have become some. */
  readonly #knocked = new Set<string>()
  /** To be compared with at once. */
  readonly #greeted = new Set<string>()
  /** Owners of whom something is missing and was asked for, since the last comparison. */
  readonly #gapsAsked = new Set<string>()
  /** Owners that readers hold and this holder does not, with the latest epoch named. */
  #claims = new Map<string, number>()
  /** When it was last looked who is refused for long. */
  #agedMs = Number.NEGATIVE_INFINITY
  /** Of the next comparison. */
  #dueMs = Number.NEGATIVE_INFINITY
  /** Something happened since the last tick. */
  #stirred = false
  /** Comparisons since something happened. */
  #calm = 0
  /** Much came by comparison, or something is missing that was asked for: there may be more. */
  #isBehind = false
  /** From when on it may hurry because of that. */
  #hurriesFromMs = Number.NEGATIVE_INFINITY
  /** It was behind, and passed on nothing of what came: its readers are compared with once no more does. */
  #owesReaders = false
  /** Readers that are to be compared with now, some at each flush. */
  #owed: string[] = []

  constructor(options: SpaceOptions) {
    const { scope, self, epoch, random, timing } = options
    this.#scope = scope
    this.#self = self
    this.#random = random
    this.#timing = { ...defaultSpaceTiming, ...timing }
    this.#rights = new Rights(options)
    this.#holdings = new Holdings(self, epoch)
    this.#comparison = new Comparison({ scope, holdings: this.#holdings, rights: this.#rights, random })
  }

  get ownEpoch(): number {
    return this.#holdings.own.summary.epoch
  }

  /** When `tick` will have something to do: in the past when it has now. */
  get wakeAtMs(): number {
    const hasNews = this.#hot.size > 0 && this.#hasListeners
    return hasNews || this.#stirred || this.#greeted.size > 0 || this.#owed.length > 0 ? Number.NEGATIVE_INFINITY : this.#dueMs
  }

  /** Owners whose rows are shown. */
  *owners(): Generator<string, void> {
    for (const owner of this.#holdings.owners()) if (!this.#holdings.isHidden(owner)) yield owner
  }

  get(owner: string, table: string, key: string): Uint8Array | undefined {
    return this.#holdings.isHidden(owner) ? undefined : this.#holdings.get(owner)?.get(table, key)
  }

  /** Live rows of a table, of owners that are not hidden. */
  *rows(table: string): Generator<{ readonly owner: string; readonly key: string; readonly value: Uint8Array }, void> {
    for (const owner of this.owners()) {
      for (const { table: of, key, value } of this.#holdings.get(owner)?.rows() ?? []) {
        if (of === table && value !== undefined) yield { owner, key, value }
      }
    }
  }

  /** Where this process stands with an owner; hidden ones too. */
  summary(owner: string): Summary | undefined {
    return this.#holdings.get(owner)?.summary
  }

  /** The own rows are those of this life from now on, should it be a later one. */
  outlive(epoch: number): void {
    const { own } = this.#holdings
    if (epoch <= own.summary.epoch) return
    own.beginAgain(epoch)
    this.#heat(own, 0)
  }

  /** Writes one of the own rows. */
  write(table: string, key: string, value: Uint8Array): void {
    assert(nameForm.test(table) && nameForm.test(key), 'names are short and plain')
    assert(value.length <= rowMaxBytes, 'a row is small')
    const { own } = this.#holdings
    const { max } = own.summary
    own.write(table, key, value)
    this.#heat(own, max)
  }

  /** Removes one of the own rows. */
  remove(table: string, key: string, nowMs: number): void {
    const { own } = this.#holdings
    const { max } = own.summary
    own.remove(table, key, nowMs)
    this.#heat(own, max)
  }

  /** Holders to talk to from now on; a new partner, or one of several, is compared with at once. */
  partners(nodes: readonly string[]): void {
    const others = nodes.filter((node) => node !== this.#self)
    const added = pick(
      this.#random,
      others.filter((node) => !this.isPartner(node)),
    )
    this.#partners = others
    if (added === undefined) return
    this.#greeted.add(added)
    this.#compareSoon()
  }

  /** Whether this node is a holder to talk to. */
  isPartner(node: string): boolean {
    return this.#partners.includes(node)
  }

  /** Readers that a holder tells what is new from now on. They compare themselves with it; one that did so too early is answered now. */
  readers(nodes: readonly string[]): void {
    for (const node of nodes) if (!this.#readers.has(node) && this.#knocked.delete(node)) this.#greeted.add(node)
    this.#readers = new Set(nodes)
  }

  /** Something that went to this node, or came from it, is missing, or may be: it is compared with as soon as something can be sent to it. */
  greet(node: string): void {
    if (this.#readers.has(node) || this.isPartner(node)) this.#greeted.add(node)
  }

  /** Takes another part from now on. Who is no holder passes nothing on any more; an author forgets what others wrote. */
  become(part: Part): void {
    if (part === this.#rights.part) return
    this.#rights.part = part
    const others = (owner: string): boolean => owner !== this.#self
    if (part !== 'holder') {
      this.#readers = new Set()
      for (const owner of [...this.#hot.keys()].filter(others)) this.#hot.delete(owner)
    }
    if (part === 'author') for (const owner of this.#holdings.owners().filter(others)) this.#holdings.forget(owner)
    this.#compareSoon()
  }

  /** Owners of whom there is anything, be it an end. */
  known(): readonly string[] {
    return this.#holdings.owners()
  }

  /** Owners of whom there are rows, shown or hidden. */
  *holdings(): Generator<string, void> {
    for (const owner of this.#holdings.owners()) if (this.holds(owner)) yield owner
  }

  /** Whether rows of this owner are held, shown or hidden. */
  holds(owner: string): boolean {
    return this.#holdings.get(owner)?.isEmpty === false
  }

  /** Whether rows of this owner would not be shown. */
  hides(owner: string): boolean {
    return this.#holdings.isHidden(owner)
  }

  /** Owners that readers held since the last call and this holder does not: all who could tell them the end may have been lost. */
  takeClaims(): ReadonlyMap<string, number> {
    const claims = this.#claims
    this.#claims = new Map()
    return claims
  }

  /**
   * A holder was told by higher authority that this owner has nothing here any more: its rows go everywhere, whatever it missed to say.
   * @param epoch of the life that readers hold, where this holder holds none
   */
  retract(owner: string, epoch?: number): void {
    const held = this.#holdings.get(owner)
    if (owner === this.#self || this.#holdings.refusedEpoch(owner) !== undefined) return
    if (epoch === undefined && (held === undefined || held.isEmpty)) return
    const keyspace = held ?? this.#holdings.open(owner, epoch ?? nothing.epoch)
    if (keyspace.summary.epoch >= never - 1)
      this.#drop(owner, never) // no life is left above it
    else {
      keyspace.retract()
      this.#heat(keyspace, 0)
    }
  }

  standing(owner: string, standing: OwnerState, nowMs: number): void {
    if (owner === this.#self) return
    if (standing === 'alive') {
      this.#holdings.readmit(owner)
      this.#holdings.reveal(owner)
    }
    if (standing === 'unlisted') this.#holdings.pardon(owner)
    if (standing === 'failed') this.#holdings.hide(owner, nowMs)
    if (standing === 'left') this.#holdings.hide(owner, nowMs - this.#timing.hideMs + objectionMs)
    if (standing === 'removed') this.#drop(owner, never)
  }

  /** Visible changes since the last call, in order. */
  takeChanges(): readonly RowChange[] {
    return this.#holdings.takeChanges()
  }

  /** To be called every `flushMs`, or as soon after `wakeAtMs`. */
  tick(nowMs: number): Send[] {
    const { tombstoneMs, hideMs } = this.#timing
    this.#holdings.own.purge(nowMs, tombstoneMs)
    for (const owner of this.#holdings.hiddenFor(hideMs, nowMs)) {
      const epoch = this.summary(owner)?.epoch
      // Of one that never said anything here there is nothing to refuse.
      if (epoch === undefined) this.#holdings.forget(owner)
      else this.#drop(owner, epoch)
    }
    if (this.#stirred) this.#dueMs = Math.min(this.#dueMs, nowMs + this.#delayMs(this.#mayHurry(nowMs)))
    this.#stirred = false
    if (nowMs - this.#agedMs >= hideMs / 24) {
      this.#agedMs = nowMs
      // By then nobody holds their rows who could send them again.
      this.#holdings.ageRefused(2 * hideMs, nowMs)
    }
    const sends = this.#flush()
    if (nowMs >= this.#dueMs) {
      if (this.#mayHurry(nowMs)) this.#hurry(nowMs)
      else if (this.#owesReaders && !this.#isBehind) {
        this.#owesReaders = false
        this.#owed = [...this.#readers]
      }
      this.#dueMs = nowMs + this.#delayMs()
      this.#gapsAsked.clear()
      this.#calm++
      const to = this.#partners.some((partner) => this.#greeted.has(partner)) ? undefined : pick(this.#random, this.#partners)
      if (to !== undefined) this.#greeted.add(to)
    }
    for (const reader of this.#owed.splice(0, owedAtOnce)) this.#greeted.add(reader)
    /** But for an author's, the same for all: it goes through every owner. */
    let opening: GossipMessage | undefined
    for (const to of this.#greeted) {
      if (opening === undefined || this.#rights.part === 'author') opening = this.#comparison.opening(to)
      sends.push({ to, message: opening })
    }
    this.#greeted.clear()
    return sends
  }

  /** What to answer. A message that speaks of owners its sender may not speak of is heard without them. */
  receive(from: string, message: GossipMessage): Send[] {
    assert(message.scope === this.#scope, 'messages are sorted by scope')
    return this.#answer(from, message).map((answer) => ({ to: from, message: answer }))
  }

  #answer(from: string, message: GossipMessage): readonly GossipMessage[] {
    switch (message.type) {
      case 'fingerprint':
        this.#noteKnock(from)
        return this.#comparison.onFingerprint(from, message.hash)
      case 'buckets':
        this.#noteKnock(from)
        return this.#comparison.onBuckets(from, message.hashes)
      case 'digest': {
        if (message.range.of === 'all') this.#noteKnock(from)
        this.#noteClaims(from, message.owners)
        const answers = this.#comparison.onDigest(from, message)
        const own = message.answer === 'wants-answer' ? message.owners.find(({ owner }) => owner === this.#self) : undefined
        if (own !== undefined) this.#meetOwnPast(from, own)
        return answers
      }
      default:
        return this.#onDeltas(from, message)
    }
  }

  #noteClaims(from: string, owners: readonly OwnerSummary[]): void {
    if (this.#rights.part !== 'holder' || !this.#readers.has(from)) return
    for (const { owner, epoch, max } of owners) {
      const isKnown = this.#holdings.get(owner) !== undefined
      if (max === 0 || epoch > claimedForOthersMax || isKnown || this.#claims.size >= claimsMax) continue
      this.#claims.set(owner, Math.max(epoch, this.#claims.get(owner) ?? 0))
    }
  }

  #noteKnock(from: string): void {
    if (this.#rights.part !== 'holder' || this.#readers.has(from) || this.#partners.includes(from)) return
    this.#knocked.add(from)
    for (const first of this.#knocked) {
      if (this.#knocked.size <= knockedMax) break
      this.#knocked.delete(first)
    }
  }

  get #hasListeners(): boolean {
    return this.#partners.length + this.#readers.size > 0
  }

  /** Own news first, so that relaying much never delays it (moby#50193); then others' as far as the budget goes. */
  #flush(): Send[] {
    const own = this.#hot.get(this.#self)
    const relayed = [...this.#hot].filter(([owner]) => owner !== this.#self)
    if (this.#hot.size === 0 || !this.#hasListeners) return []
    const isHolder = this.#rights.part === 'holder'
    const to = isHolder ? shuffle(this.#random, this.#partners).slice(0, this.#timing.fanout) : this.#partners
    const deltas: Delta[] = []
    /** What is told for the first time. */
    const firsts: Delta[] = []
    let bytes = 0
    for (const [owner, hot] of own === undefined ? relayed : [[this.#self, own] as const, ...relayed]) {
      if (bytes >= relayBytes) break
      if (hot.restsLeft-- > 0) continue
      this.#hot.delete(owner)
      const keyspace = this.#holdings.get(owner)
      if (keyspace?.isWhole !== true) continue
      const { epoch, max } = keyspace.summary
      const { from, said } = hot.epoch === epoch ? hot : { from: 0, said: 0 }
      if (max <= from) continue
      const delta = keyspace.deltaSince(from, chunkBytes)
      deltas.push(delta)
      if (owner !== this.#self) bytes += deltaBytes(delta)
      if (max <= said) continue
      const first = keyspace.deltaSince(said, chunkBytes)
      firsts.push(first)
      const restsLeft = owner === this.#self ? 0 : Math.floor(deltaBytes(first) / pacedBytes)
      this.#hot.set(owner, { epoch, from: said, said: max, restsLeft })
    }
    const messages = deltaMessages(this.#scope, deltas, { push: true })
    return [...to.flatMap((node) => messages.map((message) => ({ to: node, message }))), ...this.#tellReaders(firsts)]
  }

  /** Each once, since there is nobody to tell it twice; all the same, so that it is encoded once, but not to whom it is no news at all. */
  #tellReaders(deltas: readonly Delta[]): Send[] {
    if (deltas.length === 0) return []
    const messages = deltaMessages(this.#scope, deltas, { push: true })
    const readers = [...this.#readers].filter((reader) => deltas.some(({ owner }) => owner !== reader))
    return readers.flatMap((to) => messages.map((message) => ({ to, message })))
  }

  #compareSoon(): void {
    this.#dueMs = Number.NEGATIVE_INFINITY
    this.#calm = 0
  }

  /** Whether the next comparison need not wait for its turn. */
  #mayHurry(nowMs: number): boolean {
    return this.#isBehind && nowMs >= this.#hurriesFromMs
  }

  /** That comparison is now. */
  #hurry(nowMs: number): void {
    const periodMs = this.#timing.syncMs * this.#crowd * calmMax
    this.#hurriesFromMs = Math.max(this.#hurriesFromMs, nowMs - hurriesMax * periodMs) + periodMs
    this.#isBehind = false
    this.#owesReaders = true
  }

  /** Many readers that each list many owners would cost the holders the square of both. */
  get #crowd(): number {
    return this.#holdings.heldCount / ownersPerReaderSync
  }

  #delayMs(isHurried = false): number {
    const { part } = this.#rights
    const crowd = part === 'reader' && !isHurried ? this.#crowd : 1
    const calm = part === 'holder' ? 1 : Math.min(calmMax, 2 ** this.#calm)
    return this.#timing.syncMs * Math.max(1, crowd, calm) * (0.75 + this.#random() / 2)
  }

  #onDeltas(from: string, { deltas, push, more }: Extract<GossipMessage, { type: 'deltas' }>): readonly GossipMessage[] {
    const gaps: string[] = []
    /** Whose rows are taken here. */
    const heard: string[] = []
    const news: { readonly keyspace: Keyspace; readonly before: number }[] = []
    let rows = 0
    for (const delta of deltas) {
      if (delta.owner === this.#self) this.#meetOwnPast(from, delta)
      if (!this.#rights.mayHear(from, delta)) continue
      if (delta.epoch <= (this.#holdings.refusedEpoch(delta.owner) ?? -1)) continue
      this.#holdings.readmit(delta.owner)
      const keyspace = this.#holdings.get(delta.owner) ?? this.#holdings.open(delta.owner, nothing.epoch)
      const before = keyspace.summary
      const applied = keyspace.apply(delta)
      if (applied !== 'old') heard.push(delta.owner)
      if (keyspace.sizeBytes > ownerMaxBytes || keyspace.size > ownerMaxRows) {
        this.#refuse(keyspace)
        continue
      }
      const isCut = push && delta.to < delta.max && keyspace.summary.max < delta.max
      // While an answer is under way each push would show the same gap, and ask for the same again.
      if (applied === 'gap' || isCut) {
        if (this.#gapsAsked.has(delta.owner)) this.#fallBehind()
        else gaps.push(delta.owner)
      }
      if (applied !== 'news') continue
      // Of many readers each asks once between two comparisons: an owner may write faster than they could all be told.
      if (!isCut && this.#rights.part === 'holder') this.#gapsAsked.delete(delta.owner)
      rows += delta.rows.length
      news.push({ keyspace, before: before.epoch === delta.epoch ? before.max : 0 })
    }
    // Whoever catches up need not tell everybody what everybody else knows.
    if (!push && rows > newsRowsMax) this.#fallBehind()
    else if (this.#rights.part === 'holder') for (const { keyspace, before } of news) this.#heat(keyspace, before)
    if (news.length > 0) this.#stir()
    for (const owner of gaps) this.#gapsAsked.add(owner)
    const answers = gaps.length === 0 ? [] : [this.#comparison.asking(gaps)]
    // Where nothing of it is taken, the same would be told again.
    return more === undefined || heard.length === 0 ? answers : [...answers, this.#comparison.askingMore(from, more, heard)]
  }

  /** One who may speak of this owner knows a later life of it: its epoch was lost, and it must begin above that one. */
  #meetOwnPast(from: string, { epoch, max }: Summary): void {
    const { epoch: ownEpoch, max: ownMax } = this.#holdings.own.summary
    if (!this.#rights.mayHearOfSelf(from)) return
    if (epoch >= claimedEpochMax) return // removed, or nonsense: nothing it says counts any more
    if (epoch < ownEpoch || (epoch === ownEpoch && max <= ownMax)) return
    this.outlive(epoch + 1)
  }

  #heat({ owner, summary: { epoch, max } }: Keyspace, before: number): void {
    if (max <= before) return
    // What is hot already is told up to its last version.
    if (!this.#hot.has(owner)) this.#hot.set(owner, { epoch, from: before, said: before, restsLeft: 0 })
    this.#stir()
  }

  /** It compares itself again soon. */
  #fallBehind(): void {
    this.#isBehind = true
    this.#stir()
  }

  /** What it says may be lost: it compares itself more often for a while. */
  #stir(): void {
    this.#stirred = true
    this.#calm = 0
  }

  /** It writes without end. Nothing more of this life of it is held here, or asked for; what its next one says is heard. */
  #refuse({ owner, summary }: Keyspace): void {
    this.overfull++
    this.#drop(owner, summary.epoch)
  }

  #drop(owner: string, refusedEpoch: number): void {
    this.#holdings.drop(owner, refusedEpoch)
    this.#hot.delete(owner)
  }
}
