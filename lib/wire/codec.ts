import { Packr } from 'msgpackr/pack'
import { SkeinBug } from '../base/assert.js'
import { messageOf, SkeinError } from '../base/errors.js'
import { scan, type Tally } from './scan.js'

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
  useToJSON: false,
  // A view would keep the whole received chunk (often 64 KiB of socket data) alive for a few bytes of it.
  copyBuffers: true,
} as const

const packr = new Packr(options)
/** Small values share buffers of this size. By default, msgpackr keeps allocating buffers sized for its largest value so far. */
const bufferBytes = 8192
const sharedBytesMax = 65_536

/**
 * Encodes plain data: null, booleans, numbers, strings, dates, `Uint8Array`, and arrays and objects of these.
 * A key whose value is undefined is left out.
 * @throws {SkeinBug} when the value is not plain data (a symbol, a cycle)
 */
export function encode(value: unknown): Uint8Array {
  try {
    return ownBytes(packr.pack(value))
  } catch (error) {
    throw new SkeinBug(`cannot encode: ${messageOf(error)}`, { cause: error })
  }
}

/**
 * Decodes exactly one value. Byte arrays in the result are copies.
 * @param limitBytes longer input is refused without being read
 * @param valuesMax the most values allowed, including nested values
 * @param tally receives the number of values
 * @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE
 */
export function decode(bytes: Uint8Array, limitBytes: number, valuesMax?: number, tally?: Tally): unknown {
  if (bytes.length > limitBytes) throw refusal(`${bytes.length} bytes, at most ${limitBytes} are accepted`)
  const fault = scan(bytes, valuesMax, tally)
  if (fault !== undefined) throw refusal(fault)
  try {
    // Pass a plain view. msgpackr slices byte strings with the input's class, so a Buffer would yield Buffers.
    return packr.unpack(new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length) as Buffer)
  } catch (error) {
    throw refusal(messageOf(error), error)
  }
}

/** Counts a message's values, including nested values, without decoding them. Undefined if the message is malformed. */
export function countValues(bytes: Uint8Array): number | undefined {
  const tally = { values: 0 }
  return scan(bytes, undefined, tally) === undefined ? tally.values : undefined
}

/** Copies a small result out of a large buffer. A long-lived view, such as a log entry, would keep the whole buffer alive. */
function ownBytes(packed: Buffer): Uint8Array {
  const heldBytes = packed.buffer.byteLength
  if (heldBytes <= sharedBytesMax) return packed
  packr.useBuffer(Buffer.allocUnsafeSlow(bufferBytes))
  return packed.length * 2 < heldBytes ? Buffer.from(packed) : packed
}

function refusal(words: string, cause?: unknown): SkeinError {
  return new SkeinError('ERR_SKEIN_BAD_MESSAGE', `message does not decode: ${words}`, { path: '' }, { cause })
}
