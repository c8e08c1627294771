/** The part of the Protocol Buffers wire format that BuildKit's few messages need. Pure. @see protobuf.dev, "Encoding" */

export type ProtobufField = readonly [number: number, value: number | bigint | string | Uint8Array]

export function encodeProtobuf(...fields: readonly ProtobufField[]): Buffer {
  return Buffer.concat(
    fields.flatMap(([number, value]) => {
      if (typeof value === 'number' || typeof value === 'bigint') return [varint(number * 8), varint(value)]
      const bytes = typeof value === 'string' ? Buffer.from(value) : value
      return [varint(number * 8 + 2), varint(bytes.length), bytes]
    }),
  )
}

function varint(value: number | bigint): Buffer {
  const bytes: number[] = []
  let rest = BigInt.asUintN(64, BigInt(value))
  for (; rest > 127n; rest >>= 7n) bytes.push(Number(rest & 127n) | 128)
  return Buffer.from([...bytes, Number(rest)])
}

export class ProtobufMessage {
  readonly #fields: (readonly [number, number | Buffer])[] = []

  /** @throws {RangeError} if the bytes are not a message */
  constructor(bytes: Buffer) {
    let at = 0
    const readVarint = (): number => {
      let value = 0
      for (let scale = 1, byte = 128; byte >= 128; scale *= 128) {
        if (scale > 2 ** 63) throw new RangeError('a number has more than 64 bits')
        byte = bytes.readUInt8(at++)
        value += (byte & 127) * scale
      }
      return value
    }
    const take = (length: number): Buffer => {
      if (at + length > bytes.length) throw new RangeError('the message is cut off')
      at += length
      return bytes.subarray(at - length, at)
    }
    while (at < bytes.length) {
      const key = readVarint()
      const type = key % 8
      if (![0, 1, 2, 5].includes(type)) throw new RangeError(`unknown wire type ${type}`)
      this.#fields.push([(key - type) / 8, type === 0 ? readVarint() : take(type === 2 ? readVarint() : type === 1 ? 8 : 4)])
    }
  }

  number(field: number): number {
    return Number(this.#fields.findLast(([number, value]) => number === field && typeof value === 'number')?.[1] ?? 0)
  }

  text(field: number): string {
    return this.#bytes(field).at(-1)?.toString() ?? ''
  }

  messages(field: number): readonly ProtobufMessage[] {
    return this.#bytes(field).map((bytes) => new ProtobufMessage(bytes))
  }

  #bytes(field: number): readonly Buffer[] {
    return this.#fields.flatMap(([number, value]) => (number === field && typeof value !== 'number' ? [value] : []))
  }
}
