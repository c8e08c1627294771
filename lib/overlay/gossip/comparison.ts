/**
 * Anti-entropy: two processes find and exchange the rows that each lacks in one scope. Pure.
 *
 * 1. A sends an 8-byte fingerprint of all its rows. If B has the same fingerprint, the exchange ends.
 * 2. B replies with a digest: its version summary for each owner. With many owners B sends bucket hashes instead, and A sends a
 * digest of the buckets that differ.
 * 3. The receiver of a digest sends the rows that the other side lacks, and requests the owners for which it is behind.
 *
 * An author holds only its own rows, so it starts with a digest of itself.
 * Source: van Renesse et al. 2008 (Scuttlebutt). The fingerprint and the buckets are two levels of a Merkle tree.
 */
import { type Random, shuffle } from '../../base/random.js'
import { differingBuckets } from './buckets.js'
import { type Delta, deltaBytes, emptySummary, type KeyspaceSummary } from './keyspace.js'
import { chunkBytes, type DigestRange, deltaMessages, fittingCount, type GossipMessage, type OwnerSummary } from './messages.js'
import type { OwnerTable } from './owner-table.js'
import type { GossipPermissions } from './permissions.js'

/** Above this many owners, bucket hashes (2 KB) are exchanged first and the digest covers only the buckets that differ. */
export const ownersPerDigest = 500
/** Bytes of rows in one reply, sent in chunks. The receiver then requests the rest. */
export const responseBytes = 256 * 1024

export interface ComparisonDeps {
  readonly scope: string
  /** The local rows, in one keyspace for each owner. */
  readonly ownerTable: OwnerTable
  /** This node's role (`part`), and whose rows it may exchange with whom. */
  readonly rights: GossipPermissions
  readonly random: Random
}

type Digest = Extract<GossipMessage, { readonly type: 'digest' }>

/**
 * Runs the exchange for one scope, which is a separately replicated set of rows. Each row has one owner, the node that writes it.
 * A `holder` stores and relays all rows, a `reader` stores all but sends only its own, and an `author` stores only its own.
 */
export class DigestComparison {
  readonly #deps: ComparisonDeps

  constructor(deps: ComparisonDeps) {
    this.#deps = deps
  }

  /** The first message of a comparison with the node `to`. */
  opening(to: string): GossipMessage {
    const { scope, ownerTable, rights } = this.#deps
    if (rights.part === 'author') return this.#digest(to, { of: 'listed' }, 'wants-answer')
    return { type: 'fingerprint', scope, hash: ownerTable.fingerprint() }
  }

  onFingerprint(from: string, hash: Uint8Array): readonly GossipMessage[] {
    const { ownerTable, rights } = this.#deps
    if (rights.part === 'author' || Buffer.compare(hash, ownerTable.fingerprint()) === 0) return []
    return [this.#exceedsOneDigest ? this.#buckets() : this.#digest(from, { of: 'all' }, 'wants-answer')]
  }

  onBuckets(from: string, hashes: Uint8Array): readonly GossipMessage[] {
    const { ownerTable, rights, random } = this.#deps
    if (rights.part === 'author') return []
    const differing = differingBuckets(hashes, ownerTable.bucketHashes())
    if (differing.length === 0) return []
    // Choose as many buckets as fit one digest, and at least one. Shuffle them so that no bucket starves.
    const sizes = ownerTable.bucketSizes()
    let remaining = 2 * ownersPerDigest
    const chosen = shuffle(random, differing).filter((bucket, index) => {
      const size = sizes[bucket] ?? 0
      if (index > 0 && size > remaining) return false
      remaining -= size
      return true
    })
    return [this.#digest(from, { of: 'buckets', buckets: chosen }, 'wants-answer')]
  }

  /**
   * `range` says which owners the digest covers: all, those listed, or those of some buckets. A digest marked `is-answer` gets
   * only rows in reply, and no request.
   */
  onDigest(from: string, { range, answer, owners }: Digest): readonly GossipMessage[] {
    const { ownerTable, rights } = this.#deps
    const theirs = new Map(owners.map((summary) => [summary.owner, summary]))
    const rows = this.#rowsFor(from, range, theirs)
    if (answer === 'is-answer') return rows
    // The owners for which the sender has newer rows than ours (`standOf`), and may pass them to us.
    const behind = [...theirs.values()]
      .filter((summary) => rights.mayHear(from, summary) && isAhead(summary, ownerTable.standOf(summary.owner)))
      .map(({ owner }) => owner)
    if (rights.part === 'reader' && range.of !== 'listed') behind.push(...this.#unknownTo(theirs, range))
    return behind.length === 0 ? rows : [...rows, this.requestFor(behind)]
  }

  /** Requests all rows of these owners that are newer than the local versions. */
  requestFor(owners: Iterable<string>): GossipMessage {
    const { ownerTable } = this.#deps
    const summaries = [...new Set(owners)].map((owner) => ({ owner, ...ownerTable.standOf(owner) }))
    return this.#digestOf({ of: 'listed' }, 'is-answer', summaries)
  }

  /** Requests the rest of a truncated reply. The rest of a listed range is not remembered, so a new comparison finds it. */
  requestForRest(to: string, range: DigestRange, sent: readonly string[]): GossipMessage {
    // A node that sent only its own rows may be an author, and authors ignore bucket hashes.
    if (sent.every((owner) => owner === to)) return this.requestFor(sent)
    return range.of === 'listed' || this.#exceedsOneDigest ? this.#buckets() : this.#digest(to, range, 'is-answer')
  }

  /** Owners that this reader has and the holder did not list. A reader may name them, but may not send their rows. */
  #unknownTo(theirs: ReadonlyMap<string, KeyspaceSummary>, range: DigestRange): readonly string[] {
    const { ownerTable } = this.#deps
    const mine = [...ownerTable.inRange(range, theirs)].map(({ owner }) => owner)
    return mine.filter((owner) => owner !== ownerTable.own.owner && !theirs.has(owner)).slice(0, ownersPerDigest)
  }

  /**
   * The messages with the rows that `to` lacks. A delta holds one owner's rows up to version `delta.to`. If the reply reaches its
   * size limit, `more` tells the receiver which range to request again.
   */
  #rowsFor(to: string, range: DigestRange, theirs: ReadonlyMap<string, KeyspaceSummary>): readonly GossipMessage[] {
    const { scope, ownerTable, rights, random } = this.#deps
    const deltas: Delta[] = []
    let bytes = 0
    let isCut = false
    // Shuffle so that two concurrent replies carry different rows.
    for (const keyspace of shuffle(random, [...ownerTable.inRange(range, theirs)])) {
      if (!rights.maySendTo(to, keyspace.owner)) continue
      let peer = theirs.get(keyspace.owner) ?? emptySummary
      for (;;) {
        const delta = keyspace.deltaFor(peer, chunkBytes)
        if (delta === undefined) break
        deltas.push(delta)
        bytes += deltaBytes(delta)
        isCut = delta.to < delta.max
        if (!isCut || bytes >= responseBytes) break
        peer = { epoch: delta.epoch, gc: delta.gc, max: delta.to }
      }
      if (bytes < responseBytes) continue
      isCut = true
      break
    }
    return deltaMessages(scope, deltas, { push: false, ...(isCut && { more: range }) })
  }

  /** More owners than one digest holds. */
  get #exceedsOneDigest(): boolean {
    return this.#deps.ownerTable.size > ownersPerDigest
  }

  #buckets(): GossipMessage {
    const { scope, ownerTable } = this.#deps
    return { type: 'buckets', scope, hashes: ownerTable.bucketHashes() }
  }

  /** Builds a digest without the owners that the recipient may not know about. */
  #digest(to: string, range: DigestRange, answer: Digest['answer']): Digest {
    const { ownerTable, rights } = this.#deps
    const owners = [...ownerTable.summaries(range)].filter(({ owner }) => rights.mayName(to, owner))
    return this.#digestOf(range, answer, owners)
  }

  /**
   * If the owners do not fit, lists a random subset and leaves the rest to later comparisons. A listed range implies nothing
   * about the owners it omits.
   */
  #digestOf(range: DigestRange, answer: Digest['answer'], owners: readonly OwnerSummary[]): Digest {
    const { scope, random } = this.#deps
    if (fittingCount(owners) === owners.length) return { type: 'digest', scope, range, answer, owners }
    const some = shuffle(random, owners)
    return { type: 'digest', scope, range: { of: 'listed' }, answer, owners: some.slice(0, fittingCount(some)) }
  }
}

/**
 * In a summary, `epoch` rises when the owner restarts, `max` is the highest row version received, and deletions up to version
 * `gc` have been purged.
 */
function isAhead(theirs: KeyspaceSummary, mine: KeyspaceSummary): boolean {
  if (theirs.epoch !== mine.epoch) return theirs.epoch > mine.epoch
  return theirs.max > mine.max || (theirs.gc > mine.gc && theirs.max >= mine.max)
}
