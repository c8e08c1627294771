/**
 * Briefly remembers, in a manager's memory, how transfers (volume moves, snapshots and restores) ended. The next transfer of a
 * volume replaces the record of the last one, possibly before that one's client has polled for the result.
 */

import type { Clock } from '../../../base/clock.js'
import { isFinalPhase, type Transfer } from '../../../model/data/transfer.js'
import type { Store } from '../../../protocol/store/store.js'

/** Long enough for a client to poll again, also across an election. */
const retentionMs = 60_000

export class FinishedTransfers {
  readonly #store: Store
  readonly #clock: Clock
  readonly #byId = new Map<string, { readonly transfer: Transfer; readonly seenAtMs: number }>()
  #unsubscribe: (() => void) | undefined

  constructor(store: Store, clock: Clock) {
    this.#store = store
    this.#clock = clock
  }

  start(): void {
    this.#unsubscribe = this.#store.onWrite(['transfer'], () => this.#update())
  }

  stop(): void {
    this.#unsubscribe?.()
  }

  get(id: string): Transfer | undefined {
    const found = this.#byId.get(id)
    return found !== undefined && this.#clock.now() - found.seenAtMs < retentionMs ? found.transfer : undefined
  }

  #update(): void {
    const seenAtMs = this.#clock.now()
    for (const transfer of this.#store.view().transfers())
      if (isFinalPhase(transfer.phase)) this.#byId.set(transfer.id, { transfer, seenAtMs })
    for (const id of this.#byId.keys()) if (this.get(id) === undefined) this.#byId.delete(id)
  }
}
