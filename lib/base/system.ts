/** The real clock, random source and name look-up. Peers and clients use them, and they are the defaults of skein/raft. */
import { randomFillSync } from 'node:crypto'
import { lookup } from 'node:dns/promises'
import type { Clock } from './clock.js'
import type { Random } from './random.js'
import { realTimers } from './timers.js'

export const systemClock: Clock = {
  // Avoids `performance`, because loading that module adds a millisecond to every process start.
  now() {
    const [seconds, nanoseconds] = realTimers.hrtime()
    return seconds * 1000 + nanoseconds / 1e6
  },
  wallMs: () => realTimers.Date.now(),
  after(delayMs, callback) {
    // The time left until a deadline can be negative, which makes Node print a warning.
    const timer = realTimers.setTimeout(callback, Math.max(0, delayMs))
    return () => realTimers.clearTimeout(timer)
  },
  every(periodMs, callback) {
    const timer = realTimers.setInterval(callback, periodMs)
    return () => realTimers.clearInterval(timer)
  },
}

/** A pool of random bytes. Fetching each number separately would cost a hundred times as much. */
const pool = Buffer.alloc(6 * 256)
let used = pool.length

/** 48 random bits as a fraction, not guessable. */
export const systemRandom: Random = () => {
  if (used === pool.length) {
    randomFillSync(pool)
    used = 0
  }
  used += 6
  return pool.readUIntBE(used - 6, 6) / 2 ** 48
}

/** Uses the system resolver, including the hosts file. */
export async function systemLookup(host: string): Promise<readonly string[]> {
  return (await lookup(host, { all: true })).map(({ address }) => address)
}

/** Node's convention for telling a deployed app from one in development. */
export function isProduction(): boolean {
  return process.env.NODE_ENV === 'production'
}
