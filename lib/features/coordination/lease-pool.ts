/**
 * The leases of one process. Claims (requests for a lock, singleton or schedule) with the same lease duration share a lease,
 * which opens on first use and closes when idle.
 */
import { setMaxListeners } from 'node:events'
import { Semaphore } from '../../base/async/semaphore.js'
import type { HolderDeps } from './deps.js'
import { HeldLease, type SharedLeaseState } from './held-lease.js'
import type { LeaseTerms } from './lease-renewal.js'
import { openLease } from './renewer.js'

export type { LeaseTerms }

/** Reopening costs two log entries, and keeping a lease costs a renewal every few seconds. */
const idleMs = 15_000
/** Writes of claims in flight. More would add no throughput, and twice this number must stay below a link's limit on calls. */
const writesAtOnce = 256

interface Entry {
  readonly opened: Promise<HeldLease>
  isUsed: boolean
  readonly pins: Set<(lease: HeldLease) => boolean>
}

export class LeasePool {
  readonly #deps: HolderDeps
  readonly #entries = new Map<string, Entry>()
  readonly #open = new Set<HeldLease>()
  readonly #closed = new AbortController()
  readonly #shared: SharedLeaseState = {
    claimRequests: new Semaphore(writesAtOnce),
    others: new Semaphore(writesAtOnce),
  }
  #lastInOrder: { readonly lease: Promise<HeldLease>; readonly inOrder: Promise<HeldLease> } | undefined

  constructor(deps: HolderDeps) {
    this.#deps = deps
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
    // Callers that await one promise continue in order, and in the same turn, so that their claims share a batch.
    if (this.#lastInOrder?.lease !== lease)
      this.#lastInOrder = { lease, inOrder: Promise.allSettled([this.#lastInOrder?.inOrder, lease]).then(() => lease) }
    return this.#lastInOrder.inOrder
  }

  get isEmpty(): boolean {
    return this.#entries.size === 0
  }

  connectionBroke(): void {
    for (const lease of this.#open) lease.connectionBroke()
  }

  /** See `HeldLease.abandonIfOverrun`. */
  abandonOverrun(reason: Error): readonly string[] {
    return [...this.#open].flatMap((lease) => lease.abandonIfOverrun(reason))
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
    const deps = this.#deps
    const renewer = await (deps.openLease?.(terms, deps.namespace) ?? openLease(deps, terms, this.#closed.signal))
    return new HeldLease(deps, renewer, this.#shared)
  }

  #keep(key: string, entry: Entry, lease: HeldLease): HeldLease {
    this.#closed.signal.throwIfAborted()
    const cancel = this.#deps.clock.every(idleMs, () => {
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
