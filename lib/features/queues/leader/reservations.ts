/**
 * When a queue worker's lease expires, its jobs may stay reserved for it, in case its event loop was only blocked. The leader
 * releases them here once the reservation's time is up or the process is gone. The time is monotonic, so a jump of the wall clock
 * has no effect. A new leader gives every reservation its full time again.
 */

import { pause } from '../../../base/pause.js'
import { reserveMs } from '../../../model/apps/lease.js'
import type { JobReservation } from '../../../model/apps/queue.js'
import type { Store } from '../../../protocol/store/store.js'
import { type DialDeps, hasRestarted } from '../../coordination/leader/dial-holder.js'

export interface ReservationDeps extends DialDeps {
  readonly store: Pick<Store, 'view' | 'submit'>
}

const dialEveryMs = 1_000
const retryMs = 200

export class JobReservations {
  readonly #deps: ReservationDeps
  /** By lease. */
  readonly #watched = new Map<string, { readonly forMs: number; readonly over: AbortController }>()

  constructor(deps: ReservationDeps) {
    this.#deps = deps
  }

  /** Call with all current reservations. Any other is no longer watched, so an empty list stops everything. */
  watch(reservations: readonly JobReservation[]): void {
    const times = new Map(reservations.map(({ lease, forMs }) => [lease, forMs]))
    for (const [lease, { forMs, over }] of this.#watched) {
      if (times.get(lease) === forMs) continue
      this.#watched.delete(lease)
      over.abort()
    }
    for (const reservation of reservations.filter(({ lease }) => !this.#watched.has(lease))) {
      const over = new AbortController()
      this.#watched.set(reservation.lease, { forMs: reservation.forMs, over })
      void this.#wait(reservation, over.signal).then(() => this.#release(reservation, over.signal))
    }
  }

  async #wait(reservation: JobReservation, over: AbortSignal): Promise<void> {
    const { clock } = this.#deps
    const { forMs } = reservation
    // A holder that has closed its lease may be a client, which has no address.
    if (forMs < reserveMs.blocked) return await pause(clock, forMs, over)
    const endMs = clock.now() + forMs
    do await pause(clock, dialEveryMs, over)
    while (!over.aborted && clock.now() < endMs && (await this.#mayBeAlive(reservation)))
  }

  async #mayBeAlive(holder: JobReservation): Promise<boolean> {
    const address = this.#deps.store.view().node(holder.node)?.address
    if (address === undefined || hasRestarted(this.#deps, holder)) return false
    return ['accepting', 'local'].includes(await this.#deps.dial(address))
  }

  async #release({ lease }: JobReservation, over: AbortSignal): Promise<void> {
    const { store, clock } = this.#deps
    while (!over.aborted) {
      // Raft may be busy or have no quorum. If the term ends, the next leader takes over.
      await store.submit([{ op: 'queue.release', lease }], { by: 'leader' }).catch(() => undefined)
      await pause(clock, retryMs, over)
    }
  }
}
