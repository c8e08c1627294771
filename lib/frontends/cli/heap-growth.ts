/**
 * Reduces garbage collection during large transfers. V8 counts a transfer's buffers against the heap limit, which for a small
 * heap is only a few megabytes away. It then runs a full collection many times a second, which doubles the cost per byte. So a
 * small heap that is collected often is allowed to grow more.
 *
 * Only the CLI does this: the library must not change V8's flags in an app's process.
 */
import { constants, type PerformanceEntry, PerformanceObserver } from 'node:perf_hooks'
import { getHeapStatistics, setFlagsFromString } from 'node:v8'

type Collection = PerformanceEntry & { readonly detail: { readonly kind: number } }

const frequentMs = 1_000
/** A larger heap has enough headroom under V8's default rule, and tripling it would use too much memory. */
const smallBytes = 64 * 1024 * 1024

/** By how much the heap may grow until the next full collection. 0 leaves that to V8. */
export function growthPercentOf(sinceLastMs: number, heapBytes: number): number {
  return sinceLastMs < frequentMs && heapBytes < smallBytes ? 200 : 0
}

export function watchCollections(): void {
  let lastMs = Number.NEGATIVE_INFINITY
  let percent = 0
  new PerformanceObserver((list) => {
    for (const { detail, startTime } of list.getEntries() as Collection[]) {
      if (detail.kind !== constants.NODE_PERFORMANCE_GC_MAJOR) continue
      const wanted = growthPercentOf(startTime - lastMs, getHeapStatistics().used_heap_size)
      if (wanted !== percent) setFlagsFromString(`--heap-growing-percent=${wanted}`)
      percent = wanted
      lastMs = startTime
    }
  }).observe({ entryTypes: ['gc'] })
}
