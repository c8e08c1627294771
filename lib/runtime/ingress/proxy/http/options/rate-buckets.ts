/** The per-client token buckets behind one HTTP route's rate limit, in bounded memory. Pure. */
import { isIP } from 'node:net'
import ipaddr from 'ipaddr.js'
import type { RateLimit } from '../../../../../model/traffic/route-options.js'
import { parseIPv6 } from '../../ipv6.js'

/** A full table takes about 1 MB. A smaller table forgets more requests when many clients come at once. */
const defaultClientsMax = 10_000
/** A route that gets requests frees the memory of past clients this often. */
const sweepMs = 60_000
/** Absorbs the rounding of fractional intervals, which could otherwise cost the last request of a burst. */
const slackMs = 0.001

export class RateBuckets {
  readonly #intervalMs: number
  readonly #burst: number
  readonly #clientsMax: number
  /** When each client's bucket is full again. A client with a full bucket needs no entry. */
  readonly #fullAtMs = new Map<string, number>()
  /** The clients that have hit the limit, up to half of the table. They are never evicted, however many other clients arrive. */
  readonly #rejected = new Set<string>()
  #sweptAtMs = 0

  constructor({ requests, periodMs, burst }: Required<RateLimit>, clientsMax = defaultClientsMax) {
    this.#intervalMs = periodMs / requests
    this.#burst = burst
    this.#clientsMax = clientsMax
  }

  get size(): number {
    return this.#fullAtMs.size
  }

  /** Returns 0 if the request may pass, or else the milliseconds until one may. A refused request costs the client nothing. */
  take(client: string, nowMs: number): number {
    if (nowMs - this.#sweptAtMs >= sweepMs) this.#sweep(nowMs)
    const fullAtMs = Math.max(this.#fullAtMs.get(client) ?? nowMs, nowMs)
    const waitMs = fullAtMs - nowMs - (this.#burst - 1) * this.#intervalMs
    if (waitMs > slackMs) {
      if (this.#rejected.size < this.#clientsMax / 2) this.#rejected.add(client)
      return waitMs
    }
    if (this.size >= this.#clientsMax && !this.#fullAtMs.has(client)) this.#evict(nowMs)
    this.#fullAtMs.set(client, fullAtMs + this.#intervalMs)
    return 0
  }

  #sweep(nowMs: number): void {
    this.#sweptAtMs = nowMs
    for (const [client, fullAtMs] of this.#fullAtMs) {
      if (fullAtMs > nowMs) continue
      this.#fullAtMs.delete(client)
      this.#rejected.delete(client)
    }
  }

  /** Forgets the clients that have used least. It frees a quarter of the table, so that few requests pay for the sorting. */
  #evict(nowMs: number): void {
    this.#sweep(nowMs)
    const excess = this.size - Math.floor(this.#clientsMax * 0.75)
    if (excess <= 0) return
    const others = [...this.#fullAtMs].filter(([client]) => !this.#rejected.has(client)).sort((a, b) => a[1] - b[1])
    for (const [client] of others.slice(0, excess)) this.#fullAtMs.delete(client)
  }
}

/**
 * An IPv4 address, or the /64 of an IPv6 address, in which one host may choose any address. The result is a new string, because
 * a slice of a forwarded header would keep the whole header alive.
 */
export function clientOf(address: string): string {
  const plain = address.replace(/%.*/, '')
  const family = isIP(plain)
  if (family !== 6) return family === 4 ? ipaddr.IPv4.parse(plain).octets.join() : ''
  const parsed = parseIPv6(plain)
  const hasIPv4 = ipv4Prefixes.some((prefix) => parsed.match(prefix))
  return hasIPv4 ? parsed.toByteArray().slice(12).join() : parsed.parts.slice(0, 4).join(':')
}

/** An IPv4 address follows these: mapped (RFC 4291), and translated (RFC 6052). */
const ipv4Prefixes = ['::ffff:0:0/96', '64:ff9b::/96'].map((prefix) => ipaddr.IPv6.parseCIDR(prefix))
