import type { Heap } from '../../lib/base/heap.js'

/** A heap whose size and collections a test decides. */
export class ScriptedHeap implements Heap {
  readonly limitBytes: number
  readonly memoryLimitBytes: number
  usedMb = 0
  suggestions = 0
  readonly #listeners = new Set<() => void>()

  constructor(limitMb: number, memoryLimitMb = 1024) {
    this.limitBytes = limitMb * 2 ** 20
    this.memoryLimitBytes = memoryLimitMb * 2 ** 20
  }

  /** Ends a full collection that has left this much. */
  collect(usedMb: number): void {
    this.usedMb = usedMb
    for (const listener of this.#listeners) listener()
  }

  usedBytes(): number {
    return this.usedMb * 2 ** 20
  }

  onCollected(listener: () => void): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  suggestCollection(): void {
    this.suggestions++
  }
}
