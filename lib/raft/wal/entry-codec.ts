/**
 * Encodes and validates entries and configurations for log records and network frames. Uses arrays, because map keys would double
 * the size of a message with hundreds of entries.
 *
 * Log and frames share the encoding, so an entry is encoded once. The leader copies the bytes of its first frame into other
 * frames and its log. A follower logs the bytes that it received.
 */
import { badMessage } from '../../base/wire/decode.js'
import type { ConfState, Entry, EntryType, RaftId } from '../core/state.js'
import { type Packer, scalarMaxBytes, type Unpacker } from './msgpack.js'

const entryTypes: readonly EntryType[] = ['EntryNormal', 'EntryConfChange', 'EntryConfChangeV2']
const noData = new Uint8Array(0)
/** A configuration with more peers is refused as malformed. */
const peersMax = 10_000
/** Maximum overhead of an entry: list header, type, term, index and data header. */
const entryHeadMaxBytes = 2 + 2 * scalarMaxBytes + 5

/** Consecutive entries and their encoded bytes, without a list header. */
interface PackedRun {
  readonly first: Entry
  readonly last: Entry
  readonly count: number
  readonly bytes: Uint8Array
}

/**
 * A ring that caches recently encoded or decoded runs. Entries are immutable, so by log matching (thesis §3.5) runs with the same
 * first entry, last entry and length have the same bytes. A WeakMap would retain its values until a full garbage collection.
 */
const runCache: (PackedRun | undefined)[] = new Array<undefined>(16).fill(undefined)
const runMaxBytes = 256 * 1024
let nextRun = 0

function runFrom(entry: Entry): PackedRun | undefined {
  for (let at = 0; at < runCache.length; at++) if (runCache[at]?.first === entry) return runCache[at]
  return undefined
}

function cacheRun(entries: readonly Entry[], from: number, to: number, bytes: Uint8Array): void {
  if (to === from || bytes.length > runMaxBytes) return
  runCache[nextRun] = { first: entries[from] as Entry, last: entries[to - 1] as Entry, count: to - from, bytes }
  nextRun = (nextRun + 1) % runCache.length
}

/** What `packEntries` takes at most, in bytes. */
export function entriesMaxBytes(entries: readonly Entry[]): number {
  let sizeBytes = scalarMaxBytes
  for (let at = 0; at < entries.length; at++) sizeBytes += (entries[at] as Entry).data.length
  return sizeBytes + entries.length * entryHeadMaxBytes
}

export function packEntries(packer: Packer, entries: readonly Entry[]): void {
  packer.list(entries.length)
  /** The first entry of the current uncached run, and its byte offset. */
  let fresh = 0
  let start = packer.sizeBytes
  for (let at = 0; at < entries.length;) {
    const run = runFrom(entries[at] as Entry)
    if (run === undefined || run.last !== entries[at + run.count - 1]) {
      packEntry(packer, entries[at++] as Entry)
      continue
    }
    // `lasts` is false if the packer writes into a reused buffer, whose bytes must not be cached.
    if (packer.lasts) cacheRun(entries, fresh, at, packer.packedSince(start))
    packer.raw(run.bytes)
    at += run.count
    fresh = at
    start = packer.sizeBytes
  }
  if (packer.lasts) cacheRun(entries, fresh, entries.length, packer.packedSince(start))
}

function packEntry(packer: Packer, { type, term, index, data }: Entry): void {
  packer.list(4)
  packer.natural(entryTypes.indexOf(type))
  packer.natural(term)
  packer.natural(index)
  if (data.length === 0) packer.nil()
  else packer.bytes(data)
}

/**
 * Decodes entries, and checks that their indexes are consecutive and their terms never decrease. Their data are views into the
 * input.
 * @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE
 */
export function unpackEntries(reader: Unpacker): readonly Entry[] {
  const count = reader.list()
  const start = reader.at
  const entries: Entry[] = []
  for (let before: Entry | undefined; entries.length < count;) {
    reader.tuple(4)
    const type = entryTypes[reader.natural()]
    if (type === undefined) throw reader.bad('a known entry type before')
    const entry: Entry = { type, term: reader.natural(), index: reader.natural(), data: reader.nil() ? noData : reader.bytes() }
    if (before !== undefined) {
      if (entry.index !== before.index + 1) throw reader.bad('the index after the one before')
      if (entry.term < before.term) throw reader.bad('a term not below the one before')
    }
    entries.push(entry)
    before = entry
  }
  cacheRun(entries, 0, count, reader.readSince(start))
  return entries
}

/** What `packConfState` takes at most, in bytes. */
export function confStateMaxBytes({ voters, votersOutgoing, learners, learnersNext }: ConfState): number {
  return scalarMaxBytes * (6 + voters.length + votersOutgoing.length + learners.length + learnersNext.length)
}

export function packConfState(packer: Packer, conf: ConfState): void {
  packer.list(5)
  for (const ids of [conf.voters, conf.votersOutgoing, conf.learners, conf.learnersNext]) {
    packer.list(ids.length)
    for (const id of ids) packer.natural(id)
  }
  packer.boolean(conf.autoLeave)
}

/** @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE */
export function unpackConfState(reader: Unpacker): ConfState {
  reader.tuple(5)
  return {
    voters: unpackIds(reader),
    votersOutgoing: unpackIds(reader),
    learners: unpackIds(reader),
    learnersNext: unpackIds(reader),
    autoLeave: reader.boolean(),
  }
}

function unpackIds(reader: Unpacker): readonly RaftId[] {
  const count = reader.list()
  if (count > peersMax) throw reader.bad(`at most ${peersMax} peers before`)
  return Array.from({ length: count }, () => unpackRaftId(reader))
}

/** A raft id: an integer from 1 to 2^48 - 1. @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE */
export function unpackRaftId(reader: Unpacker): RaftId {
  const id = reader.natural()
  if (id >= 1 && id < 2 ** 48) return id
  throw reader.bad('a raft id from 1 to 2^48 - 1 before')
}

/** A list of exactly `length` items. @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE */
export function readTuple(value: unknown, length: number, path: string): readonly unknown[] {
  if (Array.isArray(value) && value.length === length) return value
  throw badMessage(path, `a list of ${length}`, value)
}
