/**
 * Captures the outcome of a state machine's `apply` or `query`, and keeps recent results so that a retried proposal gets the same
 * response. Pure.
 */

import { isError } from '../../base/errors.js'
import { dismissPromise } from '../../base/user-code.js'
import { decode } from '../../base/wire/codec.js'
import { encodeKeepingMarks } from '../../base/wire/leading-mark.js'
import { messageBytesMax } from '../../model/apps/machine.js'
import type { MachineResponse } from '../../protocol/contract/apps/machines.js'
import { thrownMessage } from './failure.js'
import { copyPlain, encodePlain, plainDataHint } from './plain-data.js'

/**
 * An outcome before it is serialised. `local` means that the value cannot be serialised, and `words` is the error message. `own`
 * is the app's original value or exception, and exists only in the process where the method ran.
 */
export type MachineResult = { readonly sizeBytes: number } & (
  | { readonly type: 'value'; readonly value: unknown }
  | { readonly type: 'threw'; readonly words: string; readonly code?: string; readonly own?: unknown }
  | { readonly type: 'local'; readonly words: string; readonly own?: unknown }
)

/** As many as the store remembers request ids. */
const retainedMax = 32_768
const retainedBytesMax = 16 * 1024 * 1024
/** A checkpoint holds only the newest results, because they are written again each time. */
const savedBytesMax = 128 * 1024
/** The assumed size of an object that cannot be measured. */
const opaqueBytes = 1024

/** Runs a method of the app. Never throws. */
export function resultOf(method: 'apply' | 'query', run: () => unknown): MachineResult {
  try {
    const own = run()
    if (dismissPromise(own))
      return { type: 'threw', words: `${method} returned a promise; make it synchronous`, sizeBytes: opaqueBytes }
    const copied = copyPlain(own)
    if (copied.ok) return { type: 'value', value: copied.value, sizeBytes: copied.sizeBytes }
    const hint = copied.sizeBytes > messageBytesMax ? 'return less at a time' : plainDataHint
    const message = `${method} ran, but its result cannot be serialized because it ${copied.reason}; ${hint}`
    return { type: 'local', words: message, own, sizeBytes: opaqueBytes + copied.sizeBytes }
  } catch (own) {
    const code = isError(own) && 'code' in own && typeof own.code === 'string' ? { code: own.code.slice(0, 128) } : {}
    return { type: 'threw', words: `${method} threw: ${thrownMessage(own)}`, ...code, own, sizeBytes: opaqueBytes }
  }
}

export function machineResponseOf(result: MachineResult | undefined): MachineResponse {
  if (result === undefined)
    return { type: 'missing', words: 'the command was applied once, but its result is no longer retained' }
  if (result.type === 'value') return { type: 'value', data: encodePlain(result.value) }
  const { type, words } = result
  return { type, words, ...('code' in result && { code: result.code }) }
}

/** The newest results by log index. */
export class MachineResults {
  readonly #byIndex = new Map<number, MachineResult>()
  /** A Map's iterator also visits later entries. A new iterator would first skip all the deleted ones. */
  readonly #oldest = this.#byIndex.entries()
  #sizeBytes = 0

  /** The inverse of `save`. */
  static load(saved: Uint8Array): MachineResults {
    const results = new MachineResults()
    for (const [index, result] of decode(saved, saved.length) as [number, MachineResult][]) results.add(index, result)
    return results
  }

  get(index: number): MachineResult | undefined {
    return this.#byIndex.get(index)
  }

  add(index: number, result: MachineResult): void {
    this.#byIndex.set(index, result)
    this.#sizeBytes += result.sizeBytes
    while (this.#byIndex.size > 1 && (this.#byIndex.size > retainedMax || this.#sizeBytes > retainedBytesMax)) {
      const [oldest, { sizeBytes }] = this.#oldest.next().value as [number, MachineResult]
      this.#byIndex.delete(oldest)
      this.#sizeBytes -= sizeBytes
    }
  }

  /** Encodes the newest results for a checkpoint. */
  save(): Uint8Array {
    const saved: unknown[] = []
    let availableBytes = savedBytesMax
    for (const [index, result] of [...this.#byIndex].reverse()) {
      if (result.sizeBytes > savedBytesMax) continue
      availableBytes -= result.sizeBytes + entryBytes
      if (availableBytes < 0) break
      saved.push([index, { ...result, own: undefined }])
    }
    return encodeKeepingMarks(saved.reverse())
  }
}

/** The index and the field names of a saved result. */
const entryBytes = 24
