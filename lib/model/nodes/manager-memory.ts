/**
 * Decides how much data a manager can hold. Every manager keeps all tables in the process of the app that embeds it, so running
 * out of memory would crash that app. Pure.
 *
 * The data is estimated from the tables, so garbage never counts, and a purge takes effect at once. Only the rest of the heap is
 * measured.
 */

import { SkeinError } from '../../base/errors.js'

/** The estimated memory of some data. */
export interface Footprint {
  readonly heapBytes: number
  /** The values of keys are buffers, which are outside the JavaScript heap. */
  readonly bufferBytes: number
}

/** What a manager reports about its process. */
export interface ManagerMemory {
  /** The size at which V8 ends the process. */
  readonly heapLimitBytes: number
  /** The live heap besides the tables, most of which is the app's. */
  readonly otherHeapBytes: number
  /** The part of the heap that the tables may take. */
  readonly dataHeapBytesMax: number
  /** The memory of the container, or else of the host. */
  readonly memoryLimitBytes: number
}

/** How much of a limit a manager's data takes. */
export interface MemoryUse {
  readonly of: 'heap' | 'memory'
  readonly usedBytes: number
  readonly limitBytes: number
  readonly ratio: number
}

/** From this part of a limit on, a problem warns of it. */
export const warningRatio = 0.75
/** Stack deploys and the keys that jobs commit may exceed a limit by this factor. */
export const reserveRatio = 1.25
/** An app that takes this part of its heap gets a problem. */
export const appHeapRatio = 0.7

/** The other half is the reserve for recovery, for snapshots and for the garbage collector. */
const dataShareOfFreeHeap = 0.5
/** Refusing less data than this part of the heap would stop the cluster without saving the app. */
const dataShareMin = 0.05
/** The rest is for the process itself, the Raft log and buffers that await collection. */
const dataShareOfMemory = 0.4

export function dataHeapBytesMax(heapLimitBytes: number, otherHeapBytes: number): number {
  return Math.round(Math.max(dataShareMin * heapLimitBytes, dataShareOfFreeHeap * (heapLimitBytes - otherHeapBytes)))
}

export function memoryUses({ heapBytes, bufferBytes }: Footprint, memory: ManagerMemory): readonly [MemoryUse, MemoryUse] {
  const use = (of: MemoryUse['of'], usedBytes: number, limitBytes: number) => ({
    of,
    usedBytes,
    limitBytes,
    ratio: usedBytes / limitBytes,
  })
  const allBytesMax = Math.round(dataShareOfMemory * memory.memoryLimitBytes)
  return [use('heap', heapBytes, memory.dataHeapBytesMax), use('memory', heapBytes + bufferBytes, allBytesMax)]
}

/** The use of the tighter limit. */
export function memoryUse(data: Footprint, memory: ManagerMemory): MemoryUse {
  const [ofHeap, ofMemory] = memoryUses(data, memory)
  return ofHeap.ratio >= ofMemory.ratio ? ofHeap : ofMemory
}

/**
 * Whether a standby is too small to vote. One that is about as large as the voters votes even in a full cluster, which could
 * otherwise not replace its managers.
 * @param votersRatio The ratio of the fullest voter.
 */
export function isTooSmallToVote(ratio: number, votersRatio: number): boolean {
  return ratio > Math.max(1, reserveRatio * votersRatio)
}

export function mebibytes(bytes: number): string {
  return `${Math.round(bytes / 2 ** 20)} MiB`
}

export function describeMemoryUse(name: string, { of, usedBytes, limitBytes }: MemoryUse, memory: ManagerMemory): string {
  const { heapLimitBytes, otherHeapBytes } = memory
  const ofApp = otherHeapBytes > heapLimitBytes / 4 ? `, of which the app uses ${mebibytes(otherHeapBytes)}` : ''
  const whole =
    of === 'heap'
      ? `its heap has ${mebibytes(heapLimitBytes)}${ofApp}`
      : `its container or host has ${mebibytes(memory.memoryLimitBytes)}`
  return `the cluster's data takes ${mebibytes(usedBytes)} of the ${mebibytes(limitBytes)} that manager ${name} can hold (${whole})`
}

export function moreMemoryAdvice(of: MemoryUse['of']): string {
  return of === 'heap' ? 'a larger heap (node --max-old-space-size)' : 'more memory'
}

export function memoryRemedy({ of }: MemoryUse): string {
  return `delete keys, jobs or services, or restart the managers one at a time with ${moreMemoryAdvice(of)}`
}

/** @param use Includes the refused write. */
export function memoryFullError(name: string, use: MemoryUse, memory: ManagerMemory): SkeinError<'ERR_SKEIN_TOO_LARGE'> {
  const message = `not enough memory: with this write, ${describeMemoryUse(name, use, memory)}; ${memoryRemedy(use)}`
  return new SkeinError('ERR_SKEIN_TOO_LARGE', message, { what: 'manager memory', size: use.usedBytes, limit: use.limitBytes })
}
