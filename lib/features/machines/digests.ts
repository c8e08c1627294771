/**
 * Checksums of the results that a state machine's `apply` returned, over any range of recent commands. Managers compare them to
 * detect that their replicas ("copies") have diverged. Pure.
 */
import { crc32 } from 'node:zlib'
import { encode } from '../../base/wire/codec.js'
import type { MachineResult } from './results.js'

/** Keeps running sums, so that copies which restored different checkpoints can compare the commands that both applied. */
export class MachineDigests {
  /** The index before the first command that is kept, then the index of each command. */
  #indexes: number[]
  #sums = [0]

  constructor(fromIndex: number) {
    this.#indexes = [fromIndex]
  }

  /** The earliest index from which `between` can begin. */
  get fromIndex(): number {
    return this.#indexes[0] as number
  }

  add(index: number, result: MachineResult): void {
    this.#indexes.push(index)
    this.#sums.push(((this.#sums.at(-1) as number) + hashOf(index, result)) >>> 0)
  }

  /** The digest of the commands after `from` up to `to`. Undefined unless this copy has applied them all. */
  between(from: number, to: number): number | undefined {
    if (from < this.fromIndex || to > (this.#indexes.at(-1) as number)) return undefined
    return ((this.#sums[this.#positionOf(to)] as number) - (this.#sums[this.#positionOf(from)] as number)) >>> 0
  }

  forgetUpTo(index: number): void {
    const position = this.#positionOf(index)
    if (position === 0) return
    this.#indexes = this.#indexes.slice(position)
    this.#sums = this.#sums.slice(position)
  }

  /** The last position whose index is at most `index`, or 0. */
  #positionOf(index: number): number {
    let [low, high] = [0, this.#indexes.length - 1]
    while (low < high) {
      const middle = Math.ceil((low + high) / 2)
      if ((this.#indexes[middle] as number) <= index) low = middle
      else high = middle - 1
    }
    return low
  }
}

/** Leaves out an error's message, which may differ between versions of Node. */
function hashOf(index: number, result: MachineResult): number {
  const code = result.type === 'threw' ? result.code : ''
  const sum = crc32(result.type === 'value' ? hashedBytesOf(result.value) : `${result.type} ${code}`, index >>> 0)
  // CRC is linear. Without mixing, the changes of several results could cancel out in the sum.
  const mixed = Math.imul(sum ^ (sum >>> 16), 0x9e3779b1)
  return (mixed ^ (mixed >>> 15)) >>> 0
}

/** Managers of different releases compare their digests, so these bytes must not change. */
function hashedBytesOf(value: unknown): Uint8Array {
  return encode(value === undefined ? [] : [value])
}
