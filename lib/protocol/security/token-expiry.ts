/**
 * The time until which a bootstrap token may create a cluster. It is a part of the token's seed: 22 random bytes, a marker, and
 * the time in seconds. Every release therefore joins with such a token, and a token with another time is another cluster's.
 */
import { randomBytes } from 'node:crypto'
import { dayMs } from '../../base/clock.js'
import { foundingSeedBytes } from './founding-root.js'

/** One fully random seed in 2^48 has it by chance. */
const marker = Buffer.from('expiry')
const timeAt = foundingSeedBytes - 4
const markerAt = timeAt - marker.length

/** A random seed whose token may create a cluster for one day. */
export function makeExpiringSeed(nowMs: number): Uint8Array {
  const seed = randomBytes(foundingSeedBytes)
  marker.copy(seed, markerAt)
  seed.writeUInt32BE(Math.ceil((nowMs + dayMs) / 1_000), timeAt)
  return seed
}

/** The wall time from which the seed's token only joins; Infinity if it never expires. */
export function expiryOf(seed: Uint8Array): number {
  const bytes = Buffer.from(seed)
  return marker.equals(bytes.subarray(markerAt, timeAt)) ? bytes.readUInt32BE(timeAt) * 1_000 : Number.POSITIVE_INFINITY
}
