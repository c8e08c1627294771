/**
 * Helpers that mutate a call's arguments and result afterwards, as a careless app might, to detect data that skein has not
 * copied.
 */

export const overwritten = 'overwritten by the app'

/**
 * Returns instrumented copies of the arguments. `reuse()` overwrites their buffers, and from then on `onLateRead` is called for
 * each property that skein reads.
 */
export function instrumentArguments(args: readonly unknown[], onLateRead: (key: string) => void) {
  const buffers: Buffer[] = []
  let isReused = false
  const watched = (value: unknown): unknown => {
    if (typeof value !== 'object' || value === null || value instanceof Date || 'codec' in value) return value
    if (value instanceof Uint8Array) return buffers[buffers.push(Buffer.from(value)) - 1]
    const copy = Array.isArray(value)
      ? value.map(watched)
      : Object.fromEntries(Object.entries(value).map(([key, each]) => [key, watched(each)]))
    return new Proxy(copy, {
      get(target, key) {
        if (isReused) onLateRead(String(key))
        return Reflect.get(target, key)
      },
    })
  }
  const reuse = (): void => {
    isReused = true
    for (const buffer of buffers) buffer.fill('!')
  }
  return { args: args.map(watched), reuse }
}

/** Overwrites a whole result. @throws {TypeError} if a part of it is frozen */
export function overwrite(value: unknown): void {
  if (typeof value !== 'object' || value === null) return
  if (value instanceof Uint8Array) value.fill(33)
  else if (value instanceof Date) value.setTime(0)
  else
    for (const key of [...Object.keys(value), Array.isArray(value) ? value.length : 'added']) {
      overwrite(Reflect.get(value, key))
      Object.assign(value, { [key]: overwritten })
    }
}

/** The ways in which equal data can differ between callers: keys with `undefined`, and the class of bytes. */
export function formOf(value: unknown, path = ''): readonly string[] {
  if (value === undefined) return [`${path}: undefined`]
  if (value instanceof Uint8Array) return [`${path}: ${value.constructor.name}`]
  if (typeof value !== 'object' || value === null) return []
  const parts = Object.entries(value).flatMap(([key, each]) => formOf(each, Array.isArray(value) ? path : `${path}.${key}`))
  return [...new Set(parts)].sort()
}
