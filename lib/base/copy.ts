/** Copies data where it passes between the app and skein, so that neither side sees the other's later changes. */
import { types } from 'node:util'

type Fields = Record<string, unknown>

/** Validation rejects anything deeper. */
const depthMax = 100

const passedByReference = new WeakSet<object>()

/** Exempts a list from `copyInput`, because it is the key of a WeakMap. */
export function keepIdentity(list: readonly unknown[]): void {
  passedByReference.add(list)
}

/**
 * Copies an argument as it is now: plain objects, arrays, bytes and dates. Signals, streams and other
 * objects with methods are passed on as they are. Never throws, and invalid input stays invalid in the same way.
 * @param shared Top-level keys whose values are never copied.
 */
export function copyInput<T>(value: T, shared: readonly string[] = []): T {
  try {
    return copyValue(value, [], shared) as T
  } catch {
    // A getter threw. It throws again inside the call, which then rejects as usual.
    return value
  }
}

function copyValue(value: unknown, ancestors: object[], shared?: readonly string[]): unknown {
  if (typeof value !== 'object' || value === null) return value
  if (ancestors.length > depthMax || ancestors.includes(value)) return value
  ancestors.push(value)
  const copy = copyObject(value, ancestors, shared)
  ancestors.pop()
  return copy
}

function copyObject(value: object, ancestors: object[], shared: readonly string[] | undefined): object {
  if (Array.isArray(value)) return passedByReference.has(value) ? value : value.map((item) => copyValue(item, ancestors))
  if (!isPlain(value) && !hasOnlyFields(value)) {
    if (types.isUint8Array(value)) return copyBytes(value)
    return types.isDate(value) ? new Date(value) : value
  }
  if (Symbol.asyncIterator in value || Symbol.iterator in value) return value
  // A proxy without keys makes up its properties when they are read.
  if (types.isProxy(value) && Object.keys(value).length === 0) return value
  // The spread keeps symbols, and keeps a key named __proto__ an ordinary key.
  const copy: Fields = { ...value }
  for (const key of Object.keys(copy)) {
    // A nested object with methods is passed on as it is. The top-level object is copied even if it has functions.
    if (typeof copy[key] === 'function' && ancestors.length > 1) return value
    if (!shared?.includes(key)) copy[key] = copyValue(copy[key], ancestors)
  }
  // The spread skipped the non-enumerable properties.
  for (const key of Object.getOwnPropertyNames(value))
    if (!Object.hasOwn(copy, key)) Object.defineProperty(copy, key, { value: Reflect.get(value, key), writable: true })
  const prototype = Object.getPrototypeOf(value)
  return prototype === Object.prototype ? copy : Object.setPrototypeOf(copy, prototype)
}

/** Copies a result into the form in which the network delivers it: nothing frozen, and no keys with undefined. */
export function copyResult<T>(value: T): T {
  if (typeof value !== 'object' || value === null) return value
  if (Array.isArray(value)) return value.map(copyResult) as T
  if (!isPlain(value)) {
    if (types.isUint8Array(value)) return copyBytes(value) as T
    return types.isDate(value) ? (new Date(value) as T) : value
  }
  let copy: Fields = {}
  for (const key of Object.keys(value)) {
    const field = copyResult((value as Fields)[key])
    // An assignment to this key would set the prototype.
    if (key === '__proto__') copy = { ...copy, [key]: field }
    else if (field !== undefined) copy[key] = field
  }
  return copy as T
}

function copyBytes(bytes: Uint8Array): Uint8Array {
  return Buffer.isBuffer(bytes) ? Buffer.from(bytes) : new Uint8Array(bytes)
}

/** Also true for an object from another realm, as under Jest. */
function isPlain(value: object): boolean {
  const prototype: unknown = Object.getPrototypeOf(value)
  return prototype === Object.prototype || prototype === null || Object.getPrototypeOf(prototype) === null
}

/**
 * True for an instance of a class without methods, such as Node's environment. On Windows that object ignores the case of names,
 * which a copy would not.
 */
function hasOnlyFields(value: object): boolean {
  const prototype: object = Object.getPrototypeOf(value)
  return process.platform !== 'win32' && isPlain(prototype) && Reflect.ownKeys(prototype).every((key) => key === 'constructor')
}

export async function* copyEach<T>(items: AsyncIterable<T>, copy: (item: T) => T): AsyncGenerator<T> {
  for await (const item of items) yield copy(item)
}
