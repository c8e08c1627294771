/** The leases of one process. Claims with the same lease time share a lease, which opens on first use and closes when idle. */
import { setMaxListeners } from 'node:events'
import { isSkeinError, SkeinError } from '../base/errors.js'
import { makeId } from '../base/ids.js'
import { Turnstile } from '../base/turnstile.js'
import { HeldLease, type Shared, trustedPart } from './held-lease.js'
import type { HolderWorld } from './world.js'

export interface LeaseTerms {
  readonly ttlMs: number
  /** True for a default. The leader lengthens it if the cluster's elections are slow. */
  readonly mayExtend: boolean
}

/** Reopening costs two log entries, and keeping a lease costs a renewal every few seconds. */
const idleMs = 15_000
const openDeadlineMs = 10_000
/** An election can make one attempt outlast a short lease. If that keeps happening, the cluster is too slow for the lease. */
const opensMax = 3
/** Writes of claims in flight. More would add no throughput, and twice this number must stay below a link's limit on calls. */
const writesAtOnce = 256

interface Entry {
  readonly opened: Promise<HeldLease>
  isUsed: boolean
  readonly pins: Set<(lease: HeldLease) => boolean>
}

export class LeasePool {
  readonly #world: HolderWorld
  readonly #entries = new Map<string, Entry>()
  readonly #open = new Set<HeldLease>()
  readonly #closed = new AbortController()
  readonly #shared: Shared = {
    stopping: this.#closed.signal,
    asks: new Turnstile(writesAtOnce),
    others: new Turnstile(writesAtOnce),
  }
  #lastInOrder: Promise<HeldLease> | undefined

  constructor(world: HolderWorld) {
    this.#world = world
    setMaxListeners(0, this.#closed.signal)
  }

  /** @param pin While this returns true, the lease stays open without claims. */
  get(terms: LeaseTerms, pin?: (lease: HeldLease) => boolean): Promise<HeldLease> {
    if (this.#closed.signal.aborted) return Promise.reject(this.#closed.signal.reason)
    const key = `${terms.ttlMs} ${terms.mayExtend}`
    const entry = this.#entries.get(key) ?? this.#add(key, terms)
    entry.isUsed = true
    if (pin !== undefined) entry.pins.add(pin)
    return entry.opened
  }

  /** Like `get`, but resolves after the earlier calls. A caller whose lease is open cannot overtake a caller whose lease is not. */
  getInOrder(terms: LeaseTerms): Promise<HeldLease> {
    const lease = this.get(terms)
    this.#lastInOrder = Promise.allSettled([this.#lastInOrder, lease]).then(() => lease)
    return this.#lastInOrder
  }

  get isEmpty(): boolean {
    return this.#entries.size === 0
  }

  connectionBroke(): void {
    for (const lease of this.#open) void lease.connectionBroke()
  }

  async close(reason: Error): Promise<void> {
    this.#closed.abort(reason)
    await Promise.all([...this.#open].map((lease) => lease.close(reason)))
  }

  #add(key: string, terms: LeaseTerms): Entry {
    const opened = this.#openLease(terms).then((lease) => this.#keep(key, entry, lease))
    const entry: Entry = { opened, isUsed: true, pins: new Set() }
    opened.catch(() => this.#entries.delete(key))
    this.#entries.set(key, entry)
    return entry
  }

  async #openLease(terms: LeaseTerms): Promise<HeldLease> {
    const { caller, clock, random } = this.#world
    for (let opens = 0; opens < opensMax; opens++) {
      const [sentMs, { node, epoch }] = [clock.now(), this.#world.self()]
      const params = { ...terms, nonce: makeId(random), node, ...(epoch !== undefined && { epoch }) }
      const head = { requestId: makeId(random), deadlineMs: openDeadlineMs, ...(epoch !== undefined && { by: node }) }
      try {
        const answer = await caller.call('leases.open', params, head)
        if (clock.now() - sentMs < trustedPart * answer.ttlMs) return new HeldLease(this.#world, answer, sentMs, this.#shared)
      } catch (error) {
        if (!isSkeinError(error, 'ERR_SKEIN_SESSION_INVALID')) throw error
      }
    }
    const words = `the cluster takes longer to answer than a lease of ${terms.ttlMs} ms lasts; raise leaseMs`
    throw new SkeinError('ERR_SKEIN_LEASE_LOST', words, { leaseMs: terms.ttlMs })
  }

  #keep(key: string, entry: Entry, lease: HeldLease): HeldLease {
    this.#closed.signal.throwIfAborted()
    const cancel = this.#world.clock.every(idleMs, () => {
      if (!entry.isUsed && lease.claims.size === 0 && ![...entry.pins].some((pin) => pin(lease))) void lease.close(undefined)
      entry.isUsed = false
    })
    lease.signal.addEventListener('abort', () => {
      cancel()
      this.#entries.delete(key)
      this.#open.delete(lease)
    })
    this.#open.add(lease)
    lease.start()
    return lease
  }
}
