/** What one manager knows of the memory of all managers. Its own is measured, and the others gossip theirs with their load. */

import { isTooSmallToVote, type ManagerMemory, type MemoryUse, memoryUse } from '../../../model/nodes/manager-memory.js'
import { footprintOf } from '../../../protocol/store/footprint.js'
import type { VoterMemory } from '../../../protocol/store/memory-guard.js'
import type { Store } from '../../../protocol/store/store.js'
import type { Voters } from '../members/voters.js'
import type { ManagerOptions } from '../options.js'
import { OwnMemory } from './own-memory.js'

/** Every write asks for the voters' memory, so the response is kept for this long. */
const cachedMs = 100
/** Any manager can hold this much, so a standby need not have reported before it votes. */
const smallDataBytes = 8 * 2 ** 20

export class ManagersMemory {
  readonly #options: Pick<ManagerOptions, 'node' | 'clock' | 'load'>
  readonly #store: Pick<Store, 'view'>
  readonly #voters: Pick<Voters, 'nodes' | 'reachable'>
  readonly #own: OwnMemory | undefined
  #cached: { readonly atMs: number; readonly voters: readonly VoterMemory[] } | undefined

  constructor(options: ManagerOptions, store: Pick<Store, 'view' | 'isRestoring'>, voters: Pick<Voters, 'nodes' | 'reachable'>) {
    this.#options = options
    this.#store = store
    this.#voters = voters
    this.#own =
      options.heap &&
      new OwnMemory(
        options.heap,
        options.clock,
        () => footprintOf(store.view()).heapBytes,
        () => store.isRestoring,
      )
  }

  stop(): void {
    this.#own?.stop()
  }

  /** Undefined without a recent report. Managers of 0.10.0 send none. */
  of(node: string): ManagerMemory | undefined {
    return node === this.#options.node ? this.#own?.read() : this.#options.load(node)?.memory
  }

  useOf(node: string): MemoryUse | undefined {
    const memory = this.of(node)
    return memory && memoryUse(footprintOf(this.#store.view()), memory)
  }

  /** The voters that respond. The last report of any other may describe a process that is gone. */
  voters(): readonly VoterMemory[] {
    const atMs = this.#options.clock.now()
    if (this.#cached !== undefined && atMs - this.#cached.atMs < cachedMs) return this.#cached.voters
    const voters = this.#voters.nodes([...this.#voters.reachable()]).flatMap((node) => {
      const memory = this.of(node)
      return memory === undefined ? [] : { name: this.#store.view().node(node)?.name ?? node, memory }
    })
    this.#cached = { atMs, voters }
    return voters
  }

  /** Whether a standby has the memory to vote. `unknown` until its first report of any release, if that may matter. */
  fitOf(standby: string): 'fits' | 'too-small' | 'unknown' {
    const [data, use] = [footprintOf(this.#store.view()), this.useOf(standby)]
    if (use === undefined)
      return this.#options.load(standby) === undefined && data.heapBytes + data.bufferBytes > smallDataBytes ? 'unknown' : 'fits'
    const ratios = this.voters().map(({ memory }) => memoryUse(data, memory).ratio)
    // Voters that report nothing may be just as small.
    return ratios.length > 0 && isTooSmallToVote(use.ratio, Math.max(...ratios)) ? 'too-small' : 'fits'
  }
}
