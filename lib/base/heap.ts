/** Reads the limits and the use of this thread's JavaScript heap. */

import { totalmem } from 'node:os'
import { getHeapSpaceStatistics, getHeapStatistics } from 'node:v8'
import { resourceLimits } from 'node:worker_threads'

export interface Heap {
  /** The limit of the old generation, at which V8 ends the process. */
  readonly limitBytes: number
  /** The memory of the container, or else of the host. */
  readonly memoryLimitBytes: number
  /** The size of the old generation, including its garbage. */
  usedBytes(): number
  /** Calls the listener soon after each full collection. Returns a function that unsubscribes. */
  onCollected(listener: () => void): () => void
  /** Suggests an incremental collection. It does not wait, and the runtime may ignore it. */
  suggestCollection(): void
}

const mebibyte = 2 ** 20
/** The largest young generation that V8 chooses by itself. */
const youngBytesMax = 192 * mebibyte

/** Undefined on Bun and Deno, whose figures mean something else. */
export function systemHeap(): Heap | undefined {
  if (process.versions.bun !== undefined || process.versions.deno !== undefined) return undefined
  const flags = [process.env.NODE_OPTIONS ?? '', ...process.execArgv].join(' ')
  return {
    limitBytes: oldGenerationLimit(getHeapStatistics().heap_size_limit, flags, resourceLimits.maxOldGenerationSizeMb),
    memoryLimitBytes: Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY),
    usedBytes: () =>
      getHeapSpaceStatistics().reduce((sum, each) => sum + (each.space_name.startsWith('new_') ? 0 : each.space_used_size), 0),
    onCollected(listener) {
      // Only a full collection finalises an object.
      let registry: FinalizationRegistry<undefined> | undefined = new FinalizationRegistry(() => {
        if (registry === undefined) return
        registry.register({}, undefined)
        listener()
      })
      registry.register({}, undefined)
      return () => {
        registry = undefined
      }
    },
    suggestCollection() {
      // V8 starts to mark when external memory has grown by 64 MiB. The pages are never touched, so they take no memory.
      try {
        Buffer.allocUnsafeSlow(65 * mebibyte)
      } catch {
        // The system has refused the address space. V8 has then collected already.
      }
    },
  }
}

/**
 * V8 reports only the limit of both generations together, which can be over twice that of the old one. A configured size counts
 * only if it fits that figure, because an app may have changed NODE_OPTIONS for its child processes.
 */
export function oldGenerationLimit(bothBytes: number, flags: string, ofWorkerMb?: number): number {
  const flag = (name: string): number =>
    Number([...flags.replaceAll('_', '-').matchAll(new RegExp(`--${name}[= ](\\d+)`, 'g'))].at(-1)?.[1] ?? 0) * mebibyte
  const youngBytes = 3 * flag('max-semi-space-size')
  const fits = (bytes: number): boolean =>
    bytes > 0 && bytes < bothBytes && bothBytes - bytes <= Math.max(youngBytesMax, 2 * youngBytes)
  const configured = [flag('max-old-space-size'), (ofWorkerMb ?? 0) * mebibyte].find(fits)
  return Math.round(configured ?? bothBytes - Math.min(youngBytes || Math.min(youngBytesMax, bothBytes / 10), bothBytes / 2))
}
