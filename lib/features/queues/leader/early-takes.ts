/**
 * Lets the leader take jobs for an idle queue worker while that worker is being woken, so that the Raft commit and the worker's
 * round trip overlap. The worker starts them only once it has collected them with an exchange (its request for jobs, identified
 * by its `turn`). Until then, the leader may put them back.
 */

import type { Clock } from '../../../base/clock.js'
import { sumBy } from '../../../base/values/sum.js'
import { requestIdIn } from '../../../control/manager/api/visibility.js'
import { keyIn } from '../../../model/apps/lease.js'
import { inNamespace } from '../../../model/tenants/namespace.js'
import type { Store } from '../../../protocol/store/store.js'

export interface EarlyTakeDeps {
  readonly store: Pick<Store, 'view' | 'submit'>
  readonly clock: Clock
  /** The time until a lease expires without a renewal. */
  readonly leaseLeftMs: (lease: string) => number
}

/** The exchange that a worker has promised to make, at the latest when it stops. */
export interface NextExchange {
  readonly namespace: string
  readonly queue: string
  readonly lease: string
  readonly turn: string
  readonly mayBlock?: boolean | undefined
}

export interface EarlyTakeListener {
  committed(): void
  /** The command that puts the jobs back is proposed. */
  withdrawn(): void
}

interface Take {
  readonly next: NextExchange
  readonly listener: EarlyTakeListener
  /** Whether the command was applied. Never rejects. */
  readonly committed: Promise<boolean>
  cancelTimer?: () => void
}

/** If a woken worker has not asked within this time, the next one is woken. A shorter time wakes several for one job. */
export const wakeTimeoutMs = 100
/**
 * A worker that is as far away as the other managers asks at the moment of the commit. It gets at least this fraction of the
 * commit's duration as extra time.
 */
const slack = 0.25
/**
 * A worker with less than this fraction of its lease left has missed a renewal, and gets no early take. Its jobs would count as
 * lost if the lease ended before they were put back.
 */
const leaseLeftMin = 0.7

export class EarlyTakes {
  readonly #deps: EarlyTakeDeps
  /** By `keyOf`. */
  readonly #uncollected = new Map<string, Take>()

  constructor(deps: EarlyTakeDeps) {
    this.#deps = deps
  }

  /** False if the worker has to take the jobs itself. */
  begin(next: NextExchange, take: number, listener: EarlyTakeListener): boolean {
    const { store, clock, leaseLeftMs } = this.#deps
    const { namespace, queue, lease, turn } = next
    const { queues, leases } = store.view()
    const beganMs = clock.now()
    // A start would count towards the rate even if it is withdrawn.
    if (queues.record(keyIn(namespace, queue))?.settings.rateMax !== undefined) return false
    if (leaseLeftMs(lease) <= leaseLeftMin * (leases.lease(lease)?.ttlMs ?? 0)) return false
    // A retried request whose id the store has forgotten may have named a turn that was already used.
    if (queues.takenIn(lease, turn).length > 0) return false
    const op = { ...exchangeOf(next), ends: [], take }
    // The worker's exchange uses the same request id, so any leader treats it as a duplicate of this command.
    const committed = store.submit([op], { by: 'leader', requestId: requestIdIn(store.view(), namespace, turn) }).then(
      () => true,
      () => false,
    )
    const own: Take = { next, listener, committed }
    this.#uncollected.set(keyOf(next), own)
    void committed.then(() => {
      if (this.#uncollected.get(keyOf(next)) !== own) return
      listener.committed()
      const commitMs = clock.now() - beganMs
      own.cancelTimer = clock.after(Math.max(wakeTimeoutMs - commitMs, slack * commitMs), () => void this.withdraw(next))
    })
    return true
  }

  /** Call this as soon as an exchange arrives. Undefined unless the turn's jobs were taken early and are still the worker's. */
  collect(exchange: NextExchange): Promise<boolean> | undefined {
    return this.#uncollected.size === 0 ? undefined : this.#remove(exchange)?.committed
  }

  /** Puts back the jobs of a worker that is late or gone. Never rejects. */
  async withdraw(next: NextExchange): Promise<void> {
    await this.#uncollected.get(keyOf(next))?.committed
    const take = this.#remove(next)
    if (take !== undefined && this.#putBack(next)) take.listener.withdrawn()
  }

  /** Puts back all of a queue's uncollected jobs, so that the next command can remove them or keep them from starting. */
  withdrawFrom(queue: string): void {
    for (const next of this.#exchangesOf(queue)) if (this.#putBack(next)) this.#remove(next)
  }

  /** The number of a queue's jobs that are taken, and not collected. */
  countIn(queue: string): number {
    const { queues } = this.#deps.store.view()
    return sumBy(this.#exchangesOf(queue), ({ lease, turn }) => queues.takenIn(lease, turn).length)
  }

  stop(): void {
    for (const { next } of this.#uncollected.values()) this.#remove(next)
  }

  #exchangesOf(queue: string): readonly NextExchange[] {
    return Array.from(this.#uncollected.values(), ({ next }) => next).filter(
      (next) => keyIn(next.namespace, next.queue) === queue,
    )
  }

  /** False if the turn has no jobs. If the command fails, they stay with the worker, which has promised to ask. */
  #putBack(next: NextExchange): boolean {
    const { store } = this.#deps
    const { lease, turn } = next
    const jobs = store.view().queues.takenIn(lease, turn)
    if (jobs.length === 0) return false
    const ends = jobs.map(({ id }) => ({ id, turn, outcome: 'unstarted' as const }))
    store.submit([{ ...exchangeOf(next), ends, take: 0 }], { by: 'leader' }).catch(() => undefined)
    return true
  }

  #remove(next: NextExchange): Take | undefined {
    const take = this.#uncollected.get(keyOf(next))
    take?.cancelTimer?.()
    this.#uncollected.delete(keyOf(next))
    return take
  }
}

function exchangeOf({ namespace, queue, lease, turn, mayBlock }: NextExchange) {
  return { op: 'queue.exchange', queue, lease, turn, ...(mayBlock && { mayBlock }), ...inNamespace(namespace) } as const
}

function keyOf({ namespace, lease, turn }: NextExchange): string {
  return `${namespace} ${lease} ${turn}`
}
