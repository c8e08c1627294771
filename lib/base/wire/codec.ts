/** Encodes and decodes MessagePack with msgpackr. Input is treated as untrusted, and is scanned before it is decoded. */
import { Packr, RESET_BUFFER_MODE } from 'msgpackr/pack'
import { SkeinBug } from '../assert.js'
import { messageOf, SkeinError } from '../errors.js'
import { scanMessagePack, type ValueCounter } from './scan.js'

/**
 * Every process uses the same configuration. Objects are plain maps, because msgpackr's records need state shared between
 * processes. The options are a separate constant because `skipValues` is documented by msgpackr but missing from its types.
 */
const options = {
  useRecords: false,
  mapsAsObjects: true,
  variableMapSize: true,
  skipValues: [undefined],
  encodeUndefinedAsNil: true,
  int64AsType: 'number',
  largeBigIntToFloat: true,
  moreTypes: false,
  structuredClone: false,
  bundleStrings: false,
  // A view would keep the whole received chunk (often 64 KiB of socket data) alive for a few bytes of it.
  copyBuffers: true,
} as const

const packr = new Packr(options)
const firstBytes = 8192
/**
 * The largest encoder buffer that is kept for reuse. msgpackr grows its buffer to four times the value's size, and this is enough
 * for every message of a data transfer.
 */
const retainedBytesMax = 12 * 1024 * 1024

/**
 * Encodes plain data: null, booleans, numbers, strings, dates, `Uint8Array`, and arrays and objects of these.
 * A key whose value is undefined is left out.
 * @throws {SkeinBug} when the value is not plain data (a symbol, a cycle)
 */
export function encode(value: unknown): Uint8Array {
  return Buffer.from(encodeBorrowed(value))
}

/**
 * Like `encode`, but returns a view of a shared buffer, which the next encoding overwrites. This saves an allocation: every few
 * megabytes of new buffers cost V8 a full garbage collection.
 */
export function encodeBorrowed(value: unknown): Uint8Array {
  try {
    const packed = pack(value)
    if (packed.buffer.byteLength > retainedBytesMax) packr.useBuffer(Buffer.allocUnsafeSlow(firstBytes))
    return packed
  } catch (error) {
    throw new SkeinBug(`cannot encode: ${messageOf(error)}`, { cause: error })
  }
}

/**
 * Decodes exactly one value. Byte arrays in the result are copies.
 * @param limitBytes longer input is refused without being read
 * @param valuesMax the most values allowed, including nested values
 * @param counter receives the number of values
 * @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE
 */
export function decode(bytes: Uint8Array, limitBytes: number, valuesMax?: number, counter?: ValueCounter): unknown {
  if (bytes.length > limitBytes) throw rejection(`${bytes.length} bytes, at most ${limitBytes} are accepted`)
  return unpack(new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length), valuesMax, counter)
}

/** Like `decode`, but byte arrays in the result are Buffers. */
export function decodeWithBuffers(bytes: Uint8Array): unknown {
  return unpack(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length))
}

/** msgpackr copies byte strings with the input's class, so a Buffer yields Buffers. */
function unpack(bytes: Uint8Array, valuesMax?: number, counter?: ValueCounter): unknown {
  const fault = scanMessagePack(bytes, valuesMax, counter)
  if (fault !== undefined) throw rejection(fault)
  try {
    return packr.unpack(bytes as Buffer)
  } catch (error) {
    throw rejection(messageOf(error), error)
  }
}

/** Counts a message's values, including nested values, without decoding them. Undefined if the message is malformed. */
export function countValues(bytes: Uint8Array): number | undefined {
  const counter = { values: 0 }
  return scanMessagePack(bytes, undefined, counter) === undefined ? counter.values : undefined
}

/** msgpackr calls a field named `toJSON` unless `constructor` is `Object`. It writes a Map as the same bytes, and calls nothing. */
function pack(value: unknown): Buffer {
  try {
    return packr.pack(value, RESET_BUFFER_MODE)
  } catch {
    return packr.pack(withMaps(value), RESET_BUFFER_MODE) // any other fault is thrown again
  }
}

function withMaps(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(withMaps)
  if (Object.prototype.toString.call(value) !== '[object Object]') return value
  const fields = Object.entries(value as object).filter(([, field]) => field !== undefined)
  return new Map(fields.map(([key, field]) => [key, withMaps(field)]))
}

function rejection(message: string, cause?: unknown): SkeinError {
  return new SkeinError('ERR_SKEIN_BAD_MESSAGE', `message does not decode: ${message}`, { path: '' }, { cause })
}
