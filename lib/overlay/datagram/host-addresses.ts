/** The addresses of a name; rejects when it has none. */
export type LookupHost = (host: string) => Promise<readonly string[]>

interface Entry {
  addresses: readonly string[]
  /** Index of the address to try next while no address has responded. */
  cursor: number
  requestedMs: number
  /** A lookup is in progress. */
  isPending: boolean
}

/** Cache lifetimes of successful and of failed lookups. */
const positiveTtlMs = 15_000
const negativeTtlMs = 5_000
/** Concurrent lookups. Node's thread pool has four threads by default, and disk writes share them. */
const lookupsMax = 2
/** Source addresses remembered. Bounds the memory that a flood of forged addresses can take. */
const recentSourcesMax = 16_384
/** Host names cached. Other members supply the names, so beyond this limit the least recently resolved name is evicted. */
const namesMax = 16_384

/**
 * A non-blocking DNS cache. A packet to an unresolved name is dropped and starts a lookup for the next packet. Neither a hanging
 * resolver nor a thousand dead names can delay sending.
 */
export class HostAddresses {
  readonly #lookup: LookupHost
  readonly #nowMs: () => number
  readonly #entries = new Map<string, Entry>()
  #pendingLookups = 0
  /**
   * The addresses that have recently sent a packet. The first set collects them from `#generationStartMs` on. After
   * `positiveTtlMs` it replaces the second set, so old addresses expire without a timer.
   */
  #recentSources: [now: Set<string>, before: Set<string>] = [new Set(), new Set()]
  #generationStartMs = 0

  constructor(lookup: LookupHost, nowMs: () => number) {
    this.#lookup = lookup
    this.#nowMs = nowMs
  }

  /** Records a packet from this address. `find` prefers such an address when a name has several. */
  recordContact(address: string): void {
    const nowMs = this.#nowMs()
    if (nowMs - this.#generationStartMs > positiveTtlMs) {
      this.#recentSources = [new Set(), this.#recentSources[0]]
      this.#generationStartMs = nowMs
    }
    if (this.#recentSources[0].size < recentSourcesMax) this.#recentSources[0].add(address)
  }

  /** Returns an address of the host that sent a packet recently, or else each address in turn. Undefined while unresolved. */
  find(host: string): string | undefined {
    const entry = this.#entries.get(host)
    const ageMs = entry === undefined ? Number.POSITIVE_INFINITY : this.#nowMs() - entry.requestedMs
    const isStale = ageMs > (entry === undefined || entry.addresses.length === 0 ? negativeTtlMs : positiveTtlMs)
    const address = entry && this.#oneOf(entry)
    if (isStale && entry?.isPending !== true && this.#pendingLookups < lookupsMax) void this.#lookUp(host, entry)
    return address
  }

  #oneOf(entry: Entry): string | undefined {
    const { addresses } = entry
    if (addresses.length < 2) return addresses[0]
    // Only arriving packets rotate the generations, so both are stale after a long silence.
    const [now, before] = this.#nowMs() - this.#generationStartMs > 2 * positiveTtlMs ? [] : this.#recentSources
    return addresses.find((each) => now?.has(each) || before?.has(each)) ?? addresses[entry.cursor++ % addresses.length]
  }

  /** Never rejects. */
  async #lookUp(host: string, known: Entry | undefined): Promise<void> {
    const entry: Entry = {
      addresses: known?.addresses ?? [],
      cursor: known?.cursor ?? 0,
      requestedMs: this.#nowMs(),
      isPending: true,
    }
    this.#entries.delete(host)
    this.#entries.set(host, entry)
    const [oldest] = this.#entries.keys()
    if (this.#entries.size > namesMax && oldest !== undefined) this.#entries.delete(oldest)
    this.#pendingLookups++
    try {
      entry.addresses = await this.#lookup(host)
    } catch {
      // Keep the cached addresses: a resolver outage does not mean that they changed.
    }
    this.#pendingLookups--
    entry.isPending = false
  }
}
