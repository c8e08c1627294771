/**
 * Hashes that let two nodes compare their gossip state cheaply. Each owner (a node that publishes rows) is hashed with its
 * version, and the hashes are XORed into one fingerprint or into 256 buckets. Equal hashes mean equal versions of all owners
 * covered, except with probability 2^-64.
 */
import { hashText, mixBits } from '../../base/hash.js'

export const bucketCount = 256
export const hashBytes = 8

/** 64 bits, as two halves. */
export interface Hash64 {
  readonly high: number
  readonly low: number
}

/**
 * How much of an owner's history a node has. `epoch` rises when the owner restarts, `max` is the highest row version received,
 * and deletions up to version `gc` have been purged.
 */
interface OwnerProgress {
  readonly epoch: number
  readonly gc: number
  readonly max: number
}

export interface OwnerHash {
  readonly owner: string
  /** The `summaryHash` of the owner's summary. */
  readonly hash: Hash64
}

export function bucketOf(owner: string): number {
  return mixBits(hashText(owner)) % bucketCount
}

/** Hashes an owner's id and version summary. */
export function summaryHash(owner: string, summary: OwnerProgress): Hash64 {
  return { high: halfOf(owner, 0x811c9dc5, summary), low: halfOf(owner, 0x9747b28c, summary) }
}

/** One 8-byte hash over all owners, independent of their order. */
export function fingerprintOf(owners: Iterable<OwnerHash>): Uint8Array {
  return xorHashes(owners, 1, () => 0)
}

/** 8 bytes for each bucket; the order of the owners does not matter. */
export function bucketHashes(owners: Iterable<OwnerHash>): Uint8Array {
  return xorHashes(owners, bucketCount, bucketOf)
}

/** Numbers of the buckets that differ, ascending. */
export function differingBuckets(a: Uint8Array, b: Uint8Array): number[] {
  const found: number[] = []
  for (let bucket = 0; bucket < bucketCount; bucket++) {
    const [from, to] = [bucket * hashBytes, (bucket + 1) * hashBytes]
    if (Buffer.compare(a.subarray(from, to), b.subarray(from, to)) !== 0) found.push(bucket)
  }
  return found
}

function xorHashes(owners: Iterable<OwnerHash>, count: number, positionOf: (owner: string) => number): Uint8Array {
  const words = new Uint32Array(count * 2)
  for (const { owner, hash } of owners) {
    const at = positionOf(owner) * 2
    words[at] = (words[at] ?? 0) ^ hash.high
    words[at + 1] = (words[at + 1] ?? 0) ^ hash.low
  }
  const bytes = new Uint8Array(words.byteLength)
  const view = new DataView(bytes.buffer) // one byte order for every host
  for (const [index, word] of words.entries()) view.setUint32(index * 4, word)
  return bytes
}

function halfOf(owner: string, seed: number, { epoch, gc, max }: OwnerProgress): number {
  const high = (value: number): number => Math.floor(value / 2 ** 32)
  let hash = hashText(owner, seed)
  for (const part of [epoch, high(epoch), gc, high(gc), max, high(max)]) hash = mixBits(hash ^ mixBits((part >>> 0) + 0x9e3779b9))
  return hash
}
