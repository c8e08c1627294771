/** The nesting limit of a message. skein never nests deeper, and deeper input could overflow the decoder's stack. */
export const depthMax = 64

/** The number of values in a message, including nested values. Even a small value takes about 100 bytes once decoded. */
export interface ValueCounter {
  values: number
}

/**
 * Validates one MessagePack value without decoding it, and returns the fault, if any. The decoder recurses and allocates by the
 * declared counts. This scan therefore first refuses impossible counts, deep nesting, trailing bytes and extensions other than
 * timestamps.
 * @param valuesMax the most values allowed. A two-byte value takes about 100 bytes once decoded.
 * @see https://github.com/msgpack/msgpack/blob/master/spec.md
 */
export function scanMessagePack(
  bytes: Uint8Array,
  valuesMax = Number.POSITIVE_INFINITY,
  counter?: ValueCounter,
): string | undefined {
  const open: number[] = [] // values still missing in each container around the present one
  let missing = 1
  let at = 0
  let values = 0
  while (missing > 0 || open.length > 0) {
    if (missing === 0) {
      missing = open.pop() as number
      continue
    }
    missing--
    if (++values > valuesMax) return `more than ${valuesMax} values`
    if (at >= bytes.length) return `ends early at byte ${at}`
    const token = bytes[at++] as number
    let children = 0
    // These tokens hold their value or length themselves: fixint, then fixmap, fixarray and fixstr.
    if (token <= 0x7f || token >= 0xe0) continue
    if (token <= 0x8f) children = (token & 0x0f) * 2
    else if (token <= 0x9f) children = token & 0x0f
    else if (token <= 0xbf) at += token & 0x1f
    else if (timestampBytes(token) !== undefined) {
      // A timestamp has extension type -1. In the ext 8 format, the length 12 comes first.
      const head = token === 0xc7 ? [12, 0xff] : [0xff]
      if (head.some((byte, offset) => bytes[at + offset] !== byte)) return `an extension at byte ${at - 1} is not a timestamp`
      at += head.length + (timestampBytes(token) as number)
    } else {
      const sizeBytes = lengthBytes(token)
      if (sizeBytes === undefined) return `type 0x${token.toString(16)} at byte ${at - 1} is not used here`
      if (at + sizeBytes > bytes.length) return `ends early at byte ${at}`
      const length = sizeBytes === 0 ? 0 : readLength(bytes, at, sizeBytes)
      at += sizeBytes
      if (token === 0xdc || token === 0xdd) children = length
      else if (token === 0xde || token === 0xdf) children = length * 2
      else at += fixedBytes(token) + length
    }
    if (at > bytes.length) return `ends early at byte ${bytes.length}`
    if (children === 0) continue
    if (children > bytes.length - at) return `claims ${children} values at byte ${at}, where ${bytes.length - at} bytes are left`
    if (open.length >= depthMax) return `nested deeper than ${depthMax} at byte ${at}`
    open.push(missing)
    missing = children
  }
  if (counter !== undefined) counter.values = values
  return at === bytes.length ? undefined : `${bytes.length - at} bytes too many after byte ${at}`
}

/** Bytes of the length that follows this token; undefined for tokens skein never sends. */
function lengthBytes(token: number): 0 | 1 | 2 | 4 | undefined {
  switch (token) {
    case 0xc0: // nil
    case 0xc2: // false
    case 0xc3: // true
    case 0xca: // float 32
    case 0xcb: // float 64
    case 0xcc: // uint 8 … 64
    case 0xcd:
    case 0xce:
    case 0xcf:
    case 0xd0: // int 8 … 64
    case 0xd1:
    case 0xd2:
    case 0xd3:
      return 0
    case 0xc4: // bin 8
    case 0xd9: // str 8
      return 1
    case 0xc5: // bin 16
    case 0xda: // str 16
    case 0xdc: // array 16
    case 0xde: // map 16
      return 2
    case 0xc6: // bin 32
    case 0xdb: // str 32
    case 0xdd: // array 32
    case 0xdf: // map 32
      return 4
    default:
      return undefined // 0xc1 is unused; the rest are extensions other than timestamps
  }
}

/** Bytes of a timestamp with this token; undefined for tokens of other values. */
function timestampBytes(token: number): 4 | 8 | 12 | undefined {
  if (token === 0xd6) return 4
  if (token === 0xd7) return 8
  return token === 0xc7 ? 12 : undefined
}

/** Bytes of a number token's value. */
function fixedBytes(token: number): number {
  if (token === 0xca) return 4
  if (token === 0xcb) return 8
  if (token >= 0xcc && token <= 0xcf) return 1 << (token - 0xcc)
  if (token >= 0xd0 && token <= 0xd3) return 1 << (token - 0xd0)
  return 0
}

function readLength(bytes: Uint8Array, at: number, sizeBytes: 1 | 2 | 4): number {
  let length = 0
  for (let offset = 0; offset < sizeBytes; offset++) length = length * 0x100 + (bytes[at + offset] as number)
  return length
}
