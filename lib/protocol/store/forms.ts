/**
 * Combinators that define how the store's records are serialised in snapshots. A `Form` packs a value into a compact, mostly
 * positional representation for msgpack, and validates it when unpacking.
 */
import { anything, array, badMessage, natural, type Reader, record, string } from '../../base/wire/decode.js'

export interface Form<T> {
  pack(value: T): unknown
  readonly unpack: Reader<T>
}

/**
 * Packs fields into an array in the given order, with undefined as nil.
 * @param always The number of fields that are always written. Trailing undefined fields beyond these are omitted, so a record
 * that uses no newer field has the same bytes as in earlier releases.
 */
export function fields<T extends object>(
  shape: { readonly [Key in keyof T]-?: Form<T[Key]> },
  always = Number.POSITIVE_INFINITY,
): Form<T> {
  const entries = Object.entries(shape) as unknown as readonly [keyof T & string, Form<unknown>][]
  return {
    pack: (value) => {
      let count = entries.length
      while (count > always && value[entries[count - 1]![0]] === undefined) count--
      return entries.slice(0, count).map(([key, form]) => form.pack(value[key]))
    },
    unpack: (value, path) => {
      if (!Array.isArray(value)) throw badMessage(path, 'an array of fields', value)
      const parts: readonly unknown[] = value
      const result: Partial<T> = {}
      for (const [index, [key, form]] of entries.entries()) {
        result[key] = form.unpack(parts[index], `${path}.${key}`) as T[typeof key]
      }
      return result as T
    },
  }
}

type RequiredKey<T> = { [Key in keyof T]-?: object extends Pick<T, Key> ? never : Key }[keyof T]

/**
 * Packs the required fields of `T` like `fields`. Any optional fields follow as one map, which was validated before it was
 * stored. A record without optional fields has the same bytes as in earlier releases.
 * @param shape May also list optional fields that earlier releases wrote by position.
 * @param always See `fields`.
 */
export function openFields<T extends object>(
  shape: { readonly [Key in RequiredKey<T>]: Form<T[Key]> } & { readonly [Key in keyof T]?: Form<T[Key]> },
  always?: number,
): Form<T> {
  const fixed = fields(shape as never, always) as Form<T>
  const fixedCount = Object.keys(shape).length
  return {
    pack: (value) => {
      const packed = fixed.pack(value) as unknown[]
      // Tasks are numerous, and most have no further field.
      if (Object.keys(value).every((key) => key in shape)) return packed
      const named = Object.entries(value).filter(([key, field]) => !Object.hasOwn(shape, key) && field !== undefined)
      while (named.length > 0 && packed.length < fixedCount) packed.push(null)
      return named.length === 0 ? packed : [...packed, Object.fromEntries(named.sort(([a], [b]) => (a < b ? -1 : 1)))]
    },
    unpack: (value, path) => {
      const result = fixed.unpack(value, path)
      const named = (value as readonly unknown[])[fixedCount]
      return named === undefined ? result : { ...result, ...record(anything)(named, path) }
    },
  }
}

export function plain<T>(unpack: Reader<T>): Form<T> {
  return { pack: (value) => value, unpack }
}

/** Encodes undefined as nil. Do not use this for values that can be null. */
export function maybe<T>(form: Form<T>): Form<T | undefined> {
  return {
    pack: (value) => (value === undefined ? null : form.pack(value)),
    unpack: (value, path) => (value === null || value === undefined ? undefined : form.unpack(value, path)),
  }
}

export function list<T>(form: Form<T>): Form<readonly T[]> {
  return {
    pack: (value) => value.map((item) => form.pack(item)),
    unpack: (value, path) => array(form.unpack)(value, path),
  }
}

/** A list that rows written by an earlier version do not have. */
export function listOr<T>(form: Form<T>, absent: readonly T[]): Form<readonly T[]> {
  const { pack, unpack } = list(form)
  return { pack, unpack: (value, path) => (value === undefined ? absent : unpack(value, path)) }
}

/** Anything a user may have written, null included. */
export const free: Form<unknown> = {
  pack: (value) => (value === undefined ? [] : [value]),
  unpack: (value, path) => {
    if (Array.isArray(value) && value.length <= 1) return (value as readonly unknown[])[0]
    throw badMessage(path, 'at most one value', value)
  },
}

export const text = plain(string)
export const count = plain(natural)
export const texts = plain(array(string))
export const counts = plain(array(natural))
export const labels = plain(record(string))
