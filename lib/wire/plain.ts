/**
 * Reads and writes the plainest MessagePack values in place: short ASCII texts, 32-bit counts, floats and byte strings under
 * 64 KiB. For a shape that is known in advance, this costs a fraction of `encode` and `decode` and gives the same results. Any
 * other value marks the reader or writer as failed, and the caller falls back to those functions.
 * @see https://github.com/msgpack/msgpack/blob/master/spec.md
 */

/** The longest plain byte string. */
export const plainBytesMax = 0xffff
/** The most bytes that `PlainWriter` needs for one text, and for the head of any other value. */
export const plainTextBytesMax = 2 + 0xff
export const plainHeadBytesMax = 9

/** The bytes between the values of a known shape, written as a string with `\x` escapes. */
export function fixedBytes(latin1: string): Uint8Array {
  return Buffer.from(latin1, 'latin1')
}

/** After a failure, the methods return meaningless values. Check `isWhole` before using any. */
export class PlainReader {
  readonly #bytes: Buffer
  readonly #end: number
  #at: number
  #hasFailed = false

  constructor(bytes: Uint8Array, start = 0, end = bytes.length) {
    this.#bytes = Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
    this.#at = start
    this.#end = end
  }

  /** True if everything was as expected, and nothing is left. */
  get isWhole(): boolean {
    return !this.#hasFailed && this.#at === this.#end
  }

  expect(fixed: Uint8Array): this {
    for (let at = 0; at < fixed.length && !this.#hasFailed; at++) if (this.#next() !== fixed[at]) this.#fail()
    return this
  }

  /** Only ASCII, because decoders differ on malformed UTF-8. */
  text(): string {
    const token = this.#next()
    const length = token >> 5 === 0b101 ? token & 0x1f : token === 0xd9 ? this.#next() : this.#fail()
    const start = this.#at
    for (let left = length; left > 0; left--) if (this.#next() > 0x7f) this.#fail()
    return this.#hasFailed ? '' : this.#bytes.toString('latin1', start, this.#at)
  }

  count(): number {
    const token = this.#next()
    if (token <= 0x7f) return token
    return token >= 0xcc && token <= 0xce ? this.#unsigned(1 << (token - 0xcc)) : this.#fail()
  }

  /** Only a finite number. */
  float(): number {
    if (this.#next() !== 0xcb || this.#at + 8 > this.#end) return this.#fail()
    const value = this.#bytes.readDoubleBE(this.#at)
    this.#at += 8
    return Number.isFinite(value) ? value : this.#fail()
  }

  /** A view of the input, never a `Buffer`. */
  bytes(): Uint8Array {
    const token = this.#next()
    const claimed = token === 0xc4 || token === 0xc5 ? this.#unsigned(token - 0xc3) : this.#fail()
    const length = this.#at + claimed <= this.#end ? claimed : this.#fail()
    this.#at += length
    return new Uint8Array(this.#bytes.buffer, this.#bytes.byteOffset + this.#at - length, length)
  }

  #unsigned(sizeBytes: number): number {
    let value = 0
    for (let left = sizeBytes; left > 0; left--) value = value * 0x100 + this.#next()
    return value
  }

  #next(): number {
    return this.#at < this.#end && !this.#hasFailed ? (this.#bytes[this.#at++] as number) : this.#fail()
  }

  #fail(): number {
    this.#hasFailed = true
    return 0
  }
}

/** The caller provides enough room. */
export class PlainWriter {
  readonly #bytes: Buffer
  #at: number
  #hasFailed = false

  constructor(bytes: Buffer, start = 0) {
    this.#bytes = bytes
    this.#at = start
  }

  /** The offset behind the last value; undefined if a value was not plain. */
  get end(): number | undefined {
    return this.#hasFailed ? undefined : this.#at
  }

  put(fixed: Uint8Array): this {
    for (let at = 0; at < fixed.length; at++) this.#bytes[this.#at++] = fixed[at] as number
    return this
  }

  text(value: string): this {
    if (value.length > 0xff) return this.#fail()
    if (value.length <= 0x1f) this.#bytes[this.#at++] = 0xa0 | value.length
    else this.#head(0xd9, 1, value.length)
    for (let at = 0; at < value.length; at++) {
      const code = value.charCodeAt(at)
      if (code > 0x7f) return this.#fail()
      this.#bytes[this.#at++] = code
    }
    return this
  }

  count(value: number): this {
    if (value >>> 0 !== value) return this.#fail()
    if (value > 0xffff) return this.#head(0xce, 4, value)
    if (value > 0xff) return this.#head(0xcd, 2, value)
    return value > 0x7f ? this.#head(0xcc, 1, value) : this.#head(value, 0, 0)
  }

  /** Only a number above 32 bits, because `encode` shortens smaller integers. */
  float(value: number): this {
    if (!(value >= 2 ** 32)) return this.#fail()
    this.#bytes[this.#at] = 0xcb
    this.#at = this.#bytes.writeDoubleBE(value, this.#at + 1)
    return this
  }

  bytes(value: Uint8Array): this {
    if (value.length > plainBytesMax) return this.#fail()
    if (value.length > 0xff) this.#head(0xc5, 2, value.length)
    else this.#head(0xc4, 1, value.length)
    this.#bytes.set(value, this.#at)
    this.#at += value.length
    return this
  }

  #head(token: number, sizeBytes: number, value: number): this {
    this.#bytes[this.#at++] = token
    for (let left = sizeBytes - 1; left >= 0; left--) this.#bytes[this.#at++] = value >>> (8 * left)
    return this
  }

  #fail(): this {
    this.#hasFailed = true
    return this
  }
}
