/**
 * Buffers the part of a request's body that the proxy has sent to a task, so that the request can be retried if the task refuses
 * it. A copy that exceeds its own limit or the shared budget is dropped. Pure.
 */
import { httpLimits } from './limits.js'

/** What the copies of one proxy hold together, beyond the `ownCopyBytes` of each. */
export interface CopyBudget {
  usedBytes: number
}

const empty = Buffer.alloc(0)

export class BodyCopy {
  readonly #budget: CopyBudget
  /** One buffer, because a small chunk may keep a large block of its socket alive. */
  #buffer: Buffer | undefined = empty
  #sizeBytes = 0

  constructor(budget: CopyBudget) {
    this.#budget = budget
  }

  /** Undefined once the copy has been dropped. */
  get bytes(): Buffer | undefined {
    return this.#buffer?.subarray(0, this.#sizeBytes)
  }

  /** Drops the copy if the chunk does not fit. */
  add(chunk: Buffer): void {
    const neededBytes = this.#sizeBytes + chunk.length
    if (this.#buffer !== undefined && neededBytes > this.#buffer.length) this.#grow(this.#buffer, neededBytes)
    this.#buffer?.set(chunk, this.#sizeBytes)
    this.#sizeBytes = neededBytes
  }

  drop(): void {
    this.#budget.usedBytes -= sharedPart(this.#buffer?.length ?? 0)
    this.#buffer = undefined
  }

  #grow(old: Buffer, neededBytes: number): void {
    const capacityBytes = 2 ** Math.ceil(Math.log2(neededBytes))
    this.drop()
    const usedBytes = this.#budget.usedBytes + sharedPart(capacityBytes)
    if (capacityBytes > httpLimits.copyBytes || usedBytes > httpLimits.allCopiesBytes) return
    this.#budget.usedBytes = usedBytes
    this.#buffer = Buffer.concat([old], capacityBytes)
  }
}

function sharedPart(sizeBytes: number): number {
  return Math.max(0, sizeBytes - httpLimits.ownCopyBytes)
}
