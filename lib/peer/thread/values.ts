/**
 * Serialises values for the MessagePort between the app and skein's worker thread. Structured cloning alone turns a Buffer into a
 * Uint8Array, copies the whole pool behind it, and drops an error's code. In a packed value, each array begins with a type tag.
 */
import { types } from 'node:util'
import { type ErrorCode, isError, messageOf, SkeinError } from '../../base/errors.js'

export interface ByteCounter {
  bytes: number
}

type Fields = Record<string, unknown>

/** A value nested deeper than this is assumed to contain a cycle. */
const depthMax = 100
const errorClasses: Readonly<Record<string, ErrorConstructor>> = { TypeError, RangeError, SyntaxError }

/**
 * Copies the value, so the caller may reuse its buffers at once.
 * @param counter Grows by the approximate size.
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION for a cycle
 */
export function packThreadValue(value: unknown, counter: ByteCounter = { bytes: 0 }, depth = 0): unknown {
  counter.bytes += typeof value === 'string' ? value.length : 8
  // These arrive as stand-ins, so that validation refuses them with its usual message.
  if (typeof value === 'function' || typeof value === 'symbol') return [typeof value]
  if (typeof value !== 'object' || value === null) return value
  if (depth > depthMax) throw new SkeinError('ERR_SKEIN_INVALID_OPTION', 'a value contains itself', { option: 'value' })
  const inner = (each: unknown): unknown => packThreadValue(each, counter, depth + 1)
  if (Array.isArray(value)) return ['array', value.map(inner)]
  if (types.isUint8Array(value)) {
    counter.bytes += value.length
    // A string is transferred much faster than a separate buffer.
    const text = Buffer.from(value.buffer, value.byteOffset, value.length).toString('latin1')
    return [Buffer.isBuffer(value) ? 'buffer' : 'bytes', text]
  }
  if (Object.getPrototypeOf(value) === Object.prototype) return mapFields(value, inner)
  if (types.isDate(value)) return ['date', value.getTime()]
  if (types.isMap(value)) return ['map', inner([...value])]
  if (types.isSet(value)) return ['set', inner([...value])]
  if (!isError(value)) return mapFields(value, inner)
  const { name, message, stack, cause } = value
  return ['error', inner(Object.assign({}, value, { name, message, stack, cause }))]
}

/** Never throws. If the error contains a cycle, as those of HTTP clients do, only its message is sent. */
export function packError(error: unknown): unknown {
  try {
    return packThreadValue(error)
  } catch {
    return packThreadValue(new Error(messageOf(error)))
  }
}

export function unpackThreadValue(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value
  return Array.isArray(value)
    ? unpackers[value[0] as keyof typeof unpackers](value[1] as never)
    : mapFields(value, unpackThreadValue)
}

const unpackers = {
  array: (items: unknown[]) => Array.from(items, unpackThreadValue),
  buffer: (text: string) => Buffer.from(text, 'latin1'),
  bytes: (text: string) => new Uint8Array(Buffer.from(text, 'latin1')),
  date: (ms: number) => new Date(ms),
  map: (entries: unknown) => new Map(unpackThreadValue(entries) as [unknown, unknown][]),
  set: (items: unknown) => new Set(unpackThreadValue(items) as unknown[]),
  error: (fields: unknown) => errorOf(unpackThreadValue(fields) as Error & Fields),
  function: () => () => undefined,
  symbol: () => Symbol(),
}

function errorOf({ name, message, cause, ...fields }: Error & Fields): Error {
  const options = cause === undefined ? {} : { cause }
  const error: Error =
    name === 'SkeinError'
      ? new SkeinError(fields.code as ErrorCode, message, fields.detail as never, options)
      : new (errorClasses[name] ?? Error)(message, options)
  return Object.assign(error, fields, error.name !== name && { name })
}

function mapFields(value: object, map: (field: unknown) => unknown): Fields {
  // The spread makes every key an own property, so a label named __proto__ stays a label.
  const copy: Fields = { ...value }
  for (const key of Object.keys(copy)) copy[key] = map(copy[key])
  return copy
}
