/**
 * V8 counts a transfer's buffers against the heap's limit, which for a small heap is only a few megabytes away. It then collects
 * the whole heap many times a second, which doubles the cost of a byte. Only the command sets V8's flags: an app owns its process.
 */
import { constants, type NodeGCPerformanceDetail, type PerformanceEntry, PerformanceObserver } from 'node:perf_hooks'
import { getHeapStatistics, setFlagsFromString } from 'node:v8'

type Collection = PerformanceEntry & { readonly detail: NodeGCPerformanceDetail }

const frequentMs = 1_000
/** A larger heap has enough headroom by V8's own rule, and three times its size would be much memory. */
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
