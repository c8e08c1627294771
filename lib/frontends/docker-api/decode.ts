/**
 * Decodes the JSON bodies of Docker API requests as Docker's Go code does: field names are case-insensitive, null means absent,
 * and unknown fields are ignored. Pure.
 */
import { badRequest } from './errors.js'

/** @throws {DockerError} 400 for a value of the wrong type */
export type Reader<T> = (value: unknown, path: string) => T
export type Read<R> = R extends Reader<infer T> ? T : never

function mismatch(value: unknown, path: string, type: string): never {
  const got = Array.isArray(value) ? 'array' : typeof value === 'boolean' ? 'bool' : typeof value
  const target = path === '' ? 'value' : `struct field ${path}`
  throw badRequest(`invalid JSON: json: cannot unmarshal ${got} into Go ${target} of type ${type}`)
}

/** Within a list or a map, Go reads null as the zero value. */
function scalar<T>(type: string, zero: T, holds: (value: unknown) => boolean): Reader<T> {
  return (value, path) => (value === null ? zero : holds(value) ? (value as T) : mismatch(value, path, type))
}

export const string = scalar<string>('string', '', (value) => typeof value === 'string')
export const boolean = scalar<boolean>('bool', false, (value) => typeof value === 'boolean')
export const integer = scalar<number>('int64', 0, (value) => Number.isInteger(value) && Math.abs(Number(value)) <= 2 ** 63)
export const unsigned = scalar<number>(
  'uint64',
  0,
  (value) => Number.isInteger(value) && Number(value) >= 0 && Number(value) <= 2 ** 64,
)
export const float = scalar<number>('float32', 0, Number.isFinite)

/** A `[]byte`, which travels as base64. */
export const bytes: Reader<Uint8Array> = (value, path) => {
  const text = string(value, path).replace(/[\r\n]/g, '')
  if (text.length % 4 === 0 && /^[\w+/-]*={0,2}$/.test(text)) return Buffer.from(text, 'base64')
  throw badRequest(`invalid JSON: illegal base64 data in ${path}`)
}

export function listOf<T>(item: Reader<T>): Reader<T[]> {
  return (value, path) =>
    Array.isArray(value) ? value.map((each) => item(each, path)) : value === null ? [] : mismatch(value, path, 'slice')
}

export function mapOf<T>(item: Reader<T>): Reader<Record<string, T>> {
  return (value, path) => Object.fromEntries(entriesOf(value, path, 'map').map(([key, each]) => [key, item(each, path)]))
}

/** The result has the fields that were sent, under the names in `fields`. */
export function struct<Fields extends Record<string, Reader<unknown>>>(
  fields: Fields,
): Reader<{ [Name in keyof Fields]?: Read<Fields[Name]> }> {
  const byLowerCase = new Map(Object.entries(fields).map((field) => [field[0].toLowerCase(), field]))
  return (value, path) => {
    const read: Record<string, unknown> = {}
    for (const [key, each] of entriesOf(value, path, 'struct')) {
      const [name, reader] = byLowerCase.get(key.toLowerCase()) ?? []
      if (name !== undefined && reader !== undefined && each !== null)
        read[name] = reader(each, path === '' ? name : `${path}.${name}`)
    }
    return read as { [Name in keyof Fields]?: Read<Fields[Name]> }
  }
}

function entriesOf(value: unknown, path: string, type: string): [string, unknown][] {
  if (value === null) return []
  return typeof value === 'object' && !Array.isArray(value) ? Object.entries(value) : mismatch(value, path, type)
}
