/** Mutators for the fuzz tests. They corrupt a valid message as a failing disk, a broken peer or an attacker might. */
import { type Random, randomBelow } from '../../../../lib/base/random.js'
import { decode, encode } from '../../../../lib/base/wire/codec.js'

/** MessagePack type bytes at the boundaries of their ranges. */
const boundaryTypeBytes = [
  0x00, 0x7f, 0x80, 0x8f, 0x90, 0x9f, 0xa0, 0xbf, 0xc0, 0xc1, 0xc2, 0xc4, 0xc6, 0xc7, 0xca, 0xcb, 0xcf, 0xd3, 0xd6, 0xd9, 0xdb,
  0xdc, 0xdd, 0xde, 0xdf, 0xe0, 0xff,
]
const lengths = [0, 1, 0x7f, 0x80, 0xff, 0x100, 0xffff, 0x10000, 0x7fffffff, 0x80000000, 0xfffffff0, 0xffffffff]
const values: readonly unknown[] = [
  null,
  true,
  -1,
  0,
  1.5,
  Number.NaN,
  Number.POSITIVE_INFINITY,
  2 ** 48,
  2 ** 53 - 1,
  2 ** 53,
  2 ** 63,
  -(2 ** 53),
  '',
  'text',
  '__proto__',
  'x'.repeat(300),
  new Uint8Array(0),
  new Uint8Array(40).fill(255),
  [],
  [[[[]]]],
  {},
  { __proto__: null, type: 1, length: -1 },
  new Date(0),
]

const byteMutations: readonly ((bytes: Buffer, random: Random, others: readonly Uint8Array[]) => Buffer)[] = [
  function flipBits(bytes, random) {
    for (let flips = 1 + randomBelow(random, 3); flips > 0; flips--) {
      const at = randomBelow(random, bytes.length)
      bytes[at] = (bytes[at] as number) ^ (1 << randomBelow(random, 8))
    }
    return bytes
  },
  function retype(bytes, random) {
    bytes[randomBelow(random, bytes.length)] = boundaryTypeBytes[randomBelow(random, boundaryTypeBytes.length)] as number
    return bytes
  },
  function editLength(bytes, random) {
    if (bytes.length < 4) return bytes
    const [at, length] = [randomBelow(random, bytes.length - 3), lengths[randomBelow(random, lengths.length)] as number]
    if (randomBelow(random, 2) === 0) bytes.writeUInt32BE(length, at)
    else bytes.writeUInt32LE(length, at)
    return bytes
  },
  /** A container or string that claims to be huge: a token and 4 bytes of length. */
  function claimHugeLength(bytes, random) {
    const token = [0xc6, 0xdb, 0xdd, 0xdf][randomBelow(random, 4)] as number
    const at = randomBelow(random, bytes.length)
    return Buffer.concat([bytes.subarray(0, at), Buffer.from([token, 0xff, 0xff, 0xff, 0xf0]), bytes.subarray(at + 1)])
  },
  function cut(bytes, random) {
    return bytes.subarray(0, randomBelow(random, bytes.length))
  },
  function cutInside(bytes, random) {
    const at = randomBelow(random, bytes.length)
    return Buffer.concat([bytes.subarray(0, at), bytes.subarray(at + 1 + randomBelow(random, 8))])
  },
  function repeat(bytes, random) {
    const at = randomBelow(random, bytes.length)
    const piece = bytes.subarray(at, at + 1 + randomBelow(random, 32))
    return Buffer.concat([bytes.subarray(0, at), piece, piece, bytes.subarray(at + piece.length)])
  },
  function grow(bytes, random) {
    return Buffer.concat([
      bytes,
      Buffer.from(Array.from({ length: 1 + randomBelow(random, 12) }, () => randomBelow(random, 256))),
    ])
  },
  function splice(bytes, random, others) {
    const other = others[randomBelow(random, others.length)] as Uint8Array
    return Buffer.concat([
      bytes.subarray(0, randomBelow(random, bytes.length)),
      other.subarray(randomBelow(random, other.length + 1)),
    ])
  },
  function nest(bytes, random) {
    return Buffer.concat([Buffer.alloc(1 + randomBelow(random, 100), 0x91), bytes])
  },
]

/** Returns a copy of `bytes` with one to three random mutations. Parts of `others` may be spliced in. */
export function mutateBytes(bytes: Uint8Array, random: Random, others: readonly Uint8Array[] = [bytes]): Buffer {
  let mutated: Buffer = Buffer.from(bytes)
  const times = randomBelow(random, 4) === 0 ? 2 + randomBelow(random, 2) : 1
  for (let done = 0; done < times && mutated.length > 0; done++) {
    mutated = (byteMutations[randomBelow(random, byteMutations.length)] as (typeof byteMutations)[number])(
      mutated,
      random,
      others,
    )
  }
  return mutated
}

/** Replaces one value with a value of the wrong type or range. The result is still valid MessagePack. */
export function mutateValue(packed: Uint8Array, random: Random): Uint8Array {
  return encode(replaceOne(decode(packed, Number.POSITIVE_INFINITY), random))
}

function replaceOne(value: unknown, random: Random): unknown {
  const keys = keysOf(value)
  if (keys.length === 0 || randomBelow(random, 6) === 0) return otherThan(value, random)
  const key = keys[randomBelow(random, keys.length)] as string
  const copy = (Array.isArray(value) ? [...value] : { ...(value as object) }) as Record<string, unknown>
  if (randomBelow(random, 8) === 0 && Array.isArray(copy))
    copy.splice(Number(key), randomBelow(random, 2), otherThan(undefined, random))
  else if (randomBelow(random, 8) === 0) delete copy[key]
  else copy[key] = replaceOne(copy[key], random)
  return copy
}

function otherThan(value: unknown, random: Random): unknown {
  // A nearly correct number gets past more checks than an absurd one.
  if (typeof value === 'number' && randomBelow(random, 2) === 0) return value + [1, -1, 1000, 0.5][randomBelow(random, 4)]!
  return values[randomBelow(random, values.length)]
}

function keysOf(value: unknown): readonly string[] {
  const isContainer = typeof value === 'object' && value !== null && !(value instanceof Uint8Array) && !(value instanceof Date)
  return isContainer ? Object.keys(value) : []
}
