/** Resolves the addresses of a join string. Each host name expands to all its addresses and is resolved again periodically. */

import type { Clock } from '../../../base/clock.js'
import { messageOf } from '../../../base/errors.js'
import { formatHostPort, parseHostPort } from '../../../base/host-port.js'

/** Every address of a host; rejects when it has none. */
export type HostLookup = (host: string) => Promise<readonly string[]>

/** How long a DNS answer is cached. Pods and hosts change their addresses. */
const lookupMs = 15_000
/** The longest wait for DNS, so that a slow lookup does not hold up the other addresses. */
const waitMs = 2_000
/** Limits the addresses dialled for one name, however many DNS returns. */
const perNameMax = 32

interface Entry {
  /** The `host:port` as it was given, before resolution. */
  readonly said: string
  found: readonly string[]
  atMs: number
  /** Why the last lookup failed. */
  why: string | undefined
  /** The lookup in progress. */
  lookup: Promise<void> | undefined
}

export class SeedResolver {
  readonly #clock: Clock
  readonly #lookup: HostLookup
  readonly #entries: readonly Entry[]

  /** @param seeds `host:port`, at least one. */
  constructor(seeds: readonly string[], lookup: HostLookup, clock: Clock) {
    this.#lookup = lookup
    this.#clock = clock
    this.#entries = seeds.map((each) => ({
      said: each,
      found: [],
      atMs: Number.NEGATIVE_INFINITY,
      why: undefined,
      lookup: undefined,
    }))
  }

  /**
   * Returns each distinct `host:port`. A name whose lookup fails keeps its previous addresses. Never rejects.
   * @param waitMaxMs how long to wait for slow lookups
   */
  async list(waitMaxMs = waitMs): Promise<readonly string[]> {
    const late = Promise.withResolvers<void>()
    const cancel = this.#clock.after(waitMaxMs, late.resolve)
    await Promise.race([Promise.all(this.#entries.map((entry) => this.#refresh(entry))), late.promise])
    cancel()
    return this.known
  }

  /** The addresses as they were last resolved. */
  get known(): readonly string[] {
    return [...new Set(this.#entries.flatMap(({ found }) => found))]
  }

  /** The names that did not resolve, with the reason. */
  get unknown(): readonly { readonly said: string; readonly why: string }[] {
    return this.#entries.flatMap(({ said, found, why }) => (found.length === 0 && why !== undefined ? [{ said, why }] : []))
  }

  /** The names whose first lookup is still in progress. */
  get pending(): readonly string[] {
    return this.#entries.flatMap(({ said, atMs, lookup }) => (lookup !== undefined && !Number.isFinite(atMs) ? [said] : []))
  }

  async #refresh(entry: Entry): Promise<void> {
    // Empty results are not cached. The caller already waits between attempts.
    if (entry.found.length > 0 && this.#clock.now() - entry.atMs < lookupMs) return
    entry.lookup ??= this.#resolveEntry(entry).finally(() => {
      entry.lookup = undefined
    })
    await entry.lookup
  }

  async #resolveEntry(entry: Entry): Promise<void> {
    const address = parseHostPort(entry.said)
    if (address === undefined) return
    try {
      const hosts = await this.#lookup(address.host)
      entry.found = hosts.slice(0, perNameMax).map((host) => formatHostPort({ host, port: address.port }))
      entry.why = undefined
    } catch (error) {
      entry.why = messageOf(error)
    }
    entry.atMs = this.#clock.now()
  }
}
