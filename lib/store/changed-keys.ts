import { isDeepStrictEqual } from 'node:util'

/** The names of the fields that differ, for the detail of an event. */
export function changedKeys<T extends object>(was: T, now: T): readonly string[] {
  const keys = Object.keys({ ...was, ...now }) as (keyof T & string)[]
  return keys.filter((key) => !isDeepStrictEqual(was[key], now[key])).sort()
}
