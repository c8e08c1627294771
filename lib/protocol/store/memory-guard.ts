/**
 * Decides on the leader, before a command enters the log, whether the voters have the memory for it. `apply` never looks at
 * memory, so it stays deterministic.
 */

import { SkeinError } from '../../base/errors.js'
import { supports } from '../../model/capabilities.js'
import {
  type Footprint,
  type ManagerMemory,
  type MemoryUse,
  memoryFullError,
  memoryUse,
  memoryUses,
  moreMemoryAdvice,
  reserveRatio,
} from '../../model/nodes/manager-memory.js'
import type { Op } from './command.js'
import { evictableBytes } from './eviction.js'
import { footprintOf, overheadBytes, total } from './footprint.js'
import { growthOf } from './growth.js'
import type { StoreView } from './view.js'

export interface VoterMemory {
  readonly name: string
  readonly memory: ManagerMemory
}

/** The length to which a job's error is cut in a full cluster. */
const errorCharsMax = 60
/** Beyond this part of the limit, no error is stored. */
const errorsRatioMax = 1.1

/** Locks may take this part of the data's limit on top of it. Their holders, often the same process, need three times as much. */
const claimsShare = 0.25

export class MemoryGuard {
  /** The running voters that have reported their memory. Without any, nothing is refused. */
  voters: () => readonly VoterMemory[] = () => []
  /** The growth of the commands that are proposed, but not yet applied. */
  readonly #pending = { heapBytes: 0, bufferBytes: 0 }

  /** Undefined for a command that needs no memory. */
  growthOf(view: StoreView, ops: readonly Op[], by: string): Footprint | undefined {
    if (by === 'leader' || by === 'acme') return undefined
    const { heapBytes, bufferBytes } = growthOf(view, ops)
    return heapBytes > 0 || bufferBytes > 0 ? { heapBytes, bufferBytes } : undefined
  }

  /** A stack deploy may use the reserve, because it may be a rollback, or bring the cure. */
  rejectionOf(view: StoreView, growth: Footprint, ops: readonly Op[] = []): SkeinError | undefined {
    if (ops.some(({ op }) => op === 'claim.ask')) return this.#rejectionOfClaim(view)
    const ratioMax = ops[0]?.op === 'deploy.write' ? reserveRatio : 1
    const [data, pending] = [footprintOf(view), this.#pending]
    const heapBytes = data.heapBytes + pending.heapBytes + growth.heapBytes
    const bufferBytes = data.bufferBytes + pending.bufferBytes + growth.bufferBytes
    const grownBytes = { heap: growth.heapBytes, memory: growth.heapBytes + growth.bufferBytes }
    for (const { name, memory } of this.voters())
      for (const use of memoryUses({ heapBytes, bufferBytes }, memory))
        if (grownBytes[use.of] > 0 && exceeds(view, use, ratioMax)) return memoryFullError(name, use, memory)
    return undefined
  }

  /** Locks have a reserve of their own, so that they work however full the cluster is. */
  #rejectionOfClaim(view: StoreView): SkeinError | undefined {
    const size = total(view.leases.counts('claim')) + 1
    for (const { name, memory } of this.voters()) {
      const limit = Math.floor((claimsShare * memory.dataHeapBytesMax) / overheadBytes.claim)
      if (size <= limit) continue
      const message = `not enough memory: manager ${name} can hold ${limit} locks; release some, or restart the managers one at a time with ${moreMemoryAdvice('heap')}`
      return new SkeinError('ERR_SKEIN_TOO_LARGE', message, { what: 'claims', size, limit })
    }
    return undefined
  }

  /** Counts a command from its proposal (1) until its outcome (-1), so that a burst cannot overshoot. */
  count({ heapBytes, bufferBytes }: Footprint, sign: 1 | -1): void {
    this.#pending.heapBytes += sign * heapBytes
    this.#pending.bufferBytes += sign * bufferBytes
  }

  /**
   * Jobs must be able to end in a full cluster, but their errors can take many times their own size. So a job then keeps only the
   * beginning of its last error, and none once those have used up their reserve.
   */
  withShortErrors(view: StoreView, ops: readonly Op[]): readonly Op[] {
    const [op] = ops
    if (ops.length !== 1 || (op?.op !== 'queue.exchange' && op?.op !== 'queue.endLate')) return ops
    if (op.ends.every(({ error }) => error === undefined)) return ops
    const data = footprintOf(view)
    const ratio = Math.max(0, ...this.voters().map(({ memory }) => memoryUse(data, memory).ratio))
    if (ratio <= 1) return ops
    const limit = supports(view.cluster, 'shortJobErrors') && { errorsMax: ratio > errorsRatioMax ? 0 : 1 }
    const ends = op.ends.map(({ stack: _, ...end }) =>
      end.error === undefined ? end : { ...end, error: end.error.slice(0, errorCharsMax).toWellFormed(), ...limit },
    )
    return [{ ...op, ends }]
  }
}

/** Jobs that are about to be evicted do not count. */
function exceeds(view: StoreView, { ratio, usedBytes, limitBytes }: MemoryUse, ratioMax: number): boolean {
  return ratio > ratioMax && usedBytes - evictableBytes(view, limitBytes) > ratioMax * limitBytes
}
