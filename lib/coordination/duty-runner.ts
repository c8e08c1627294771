/** Keeps one offer of work in the cluster's queue, and calls the work during this process's turns. */
import type { Turn } from '../api/duty-types.js'
import type { Grant } from '../api/lease-verbs.js'
import { abortable, whenAborted } from '../base/abort.js'
import { backoffMs } from '../base/backoff.js'
import { deferred } from '../base/deferred.js'
import { isSkeinError, messageOf, SkeinError } from '../base/errors.js'
import { makeId } from '../base/ids.js'
import { pause } from '../base/pause.js'
import { retryClassOf } from '../base/retry.js'
import { runErrorCharsMax } from '../model/lease.js'
import type { LeasePool, LeaseTerms } from './lease-pool.js'
import { guarded, OwnClaim, type Wanted } from './own-claim.js'
import type { HolderWorld } from './world.js'

export interface Offer {
  readonly label: string
  readonly wanted: Wanted
  readonly terms: LeaseTerms
  /** Uses one turn. The claim is released afterwards. */
  hold(runner: DutyRunner, claim: OwnClaim, grant: Grant): Promise<void>
}

/** How long a handover waits for aborted work to settle. Supervisors commonly kill a process 10 s after SIGTERM. */
const settleMs = 5_000
const restartDelay = { firstMs: 200, maxMs: 30_000 }

export class DutyRunner {
  readonly offer: Offer
  readonly world: HolderWorld
  readonly #pool: LeasePool
  #active: AbortController | undefined
  #loop: Promise<void> = Promise.resolve()
  /** The last call of the work, however long it takes. */
  #work: Promise<unknown> = Promise.resolve()
  #settled: Promise<unknown> = Promise.resolve()

  constructor(world: HolderWorld, pool: LeasePool, offer: Offer) {
    this.world = world
    this.#pool = pool
    this.offer = offer
  }

  /** Resolves when the work has settled, or has ignored its signal for `settleMs`. */
  get settled(): Promise<unknown> {
    return this.#settled
  }

  /** May be called again after `stop`. */
  start(): void {
    if (this.#active !== undefined) return
    this.#active = new AbortController()
    const { signal } = this.#active
    this.#loop = this.#loop.then(() => this.#takeTurns(signal))
  }

  /** Aborts the work at once, and resolves when the claim is released. Never rejects. */
  stop(why: string): Promise<void> {
    this.#active?.abort(this.reason(why))
    this.#active = undefined
    return this.#loop
  }

  reason(why: string): SkeinError {
    return new SkeinError('ERR_SKEIN_ABORTED', `${this.offer.label}: ${why}`, { what: this.offer.label })
  }

  /**
   * Calls the work once and records its outcome. Returns how many runs in a row have failed.
   * The caller must have checked `claim.signal` since its last await.
   */
  async run(claim: OwnClaim, fence: number, work: (turn: Turn) => unknown): Promise<number> {
    const isScheduled = this.offer.wanted.kind === 'schedule'
    // A schedule's claim can last for months. Each run gets its own signal, so that listeners do not pile up.
    const own = new AbortController()
    const unlisten = whenAborted(claim.signal, () => own.abort(claim.signal.reason))
    const result = await this.#call(work, {
      signal: guarded(own.signal, claim.lease),
      fence: BigInt(fence),
      node: this.world.self().node,
    })
    if (isScheduled) unlisten()
    // The release records an interrupted run. A scheduled run that returned is complete, even if it was aborted.
    if (result === 'stuck' || (claim.signal.aborted && !(isScheduled && result === 'returned'))) return 0
    const end = { ticket: claim.ticket, fence }
    if (result === 'returned') return await claim.lease.call('runs.end', end)
    own.abort(result.error)
    this.#warn('the work failed', result.error)
    const error = Buffer.from(messageOf(result.error).slice(0, runErrorCharsMax)).toString()
    return Math.max(1, await claim.lease.call('runs.end', { ...end, error }))
  }

  async #call(work: (turn: Turn) => unknown, turn: Turn): Promise<'returned' | 'stuck' | { readonly error: unknown }> {
    const result = deferred<'returned' | 'stuck' | { readonly error: unknown }>()
    this.#settled = result.promise
    this.#work = (async () => await work(turn))().then(
      () => result.resolve('returned'),
      (error: unknown) => result.resolve({ error }),
    )
    let cancel: (() => void) | undefined
    const unlisten = whenAborted(turn.signal, () => {
      cancel = this.world.clock.after(settleMs, () => {
        this.#warn(
          `the work ignores its signal: it still runs ${settleMs} ms after the abort, and another peer may take over. Make it return when the signal aborts`,
        )
        result.resolve('stuck')
      })
    })
    await result.promise
    unlisten()
    cancel?.()
    return result.promise
  }

  async #takeTurns(signal: AbortSignal): Promise<void> {
    const { clock, random } = this.world
    let refusals = 0
    while (!signal.aborted) {
      try {
        await this.#takeTurn(signal)
        refusals = 0
      } catch (error) {
        if (signal.aborted) return
        const isPassing = retryClassOf(error) !== undefined
        if (!isPassing) this.#warn('cannot start, and will try again', error)
        await pause(
          clock,
          backoffMs(refusals++, isPassing ? { firstMs: 100, maxMs: 1_000 } : { firstMs: 1_000, maxMs: 30_000 }, random),
          signal,
        )
      }
    }
  }

  async #takeTurn(signal: AbortSignal): Promise<void> {
    const { label, wanted, terms, hold } = this.offer
    await abortable(this.#work, signal, label)
    const claim = new OwnClaim(await abortable(this.#pool.get(terms), signal, label), makeId(this.world.random))
    const unlisten = whenAborted(signal, () => claim.lost(signal.reason))
    try {
      await claim.ask({ ...wanted, ifFree: false })
      const grant = await claim.grant
      if (grant === undefined || claim.signal.aborted) return
      await hold(this, claim, grant)
      if (isSkeinError(claim.signal.reason, 'ERR_SKEIN_LEASE_LOST')) this.#warn('the turn ended early', claim.signal.reason)
    } catch (error) {
      if (claim.lease.isLive()) throw error
    } finally {
      unlisten()
      await claim.release(this.reason('the turn has ended'))
    }
  }

  #warn(words: string, error?: unknown): void {
    const { label, wanted } = this.offer
    const cause = error === undefined ? {} : { error: messageOf(error), ...(error instanceof Error && { stack: error.stack }) }
    this.world.logger.warn({ duty: wanted.name, ...cause }, `${label}: ${words}`)
  }
}

/** The turn of a singleton or of leader work: one call. Work that returns keeps the turn, so no other peer repeats it. */
export function holdForWork(work: (turn: Turn) => unknown): Offer['hold'] {
  return async (runner, claim, { fence }) => {
    const ended = deferred()
    whenAborted(claim.yielding, () => {
      claim.lost(runner.reason('moves to a peer with fewer duties'))
      ended.resolve()
    })
    if (claim.signal.aborted) return
    const failures = await runner.run(claim, fence, work)
    if (failures === 0) return await ended.promise
    // Keep the claim during the delay. Otherwise the peers would pass failing work around without pause.
    await pause(runner.world.clock, Math.min(restartDelay.firstMs * 2 ** (failures - 1), restartDelay.maxMs), claim.signal)
  }
}
