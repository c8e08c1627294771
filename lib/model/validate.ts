/** Schema builders on top of valibot, for validating untrusted input. Errors give the key path, the value received and a hint. */
import * as v from 'valibot'
import type { SkeinError } from '../base/errors.js'
import { nearest } from '../base/text/nearest.js'
import { specError } from './spec-error.js'

export type Schema = v.GenericSchema

const depthMax = 32
const pathLengthMax = 512

/**
 * Copies plain data and drops undefined properties, so that the value is the same after encoding and decoding.
 * @throws {SkeinError} ERR_SKEIN_INVALID_SPEC for functions, built-in objects such as a Map, numbers that are not finite, and cycles (nesting over 32)
 */
export function plainData(value: unknown, path: string, depth = 0): unknown {
  if (depth > depthMax)
    throw invalidSpecError(path, `nested deeper than ${depthMax} levels, or refers to itself; flatten it`, undefined)
  if (value === null || typeof value === 'string' || typeof value === 'boolean' || value === undefined) return value
  if (typeof value === 'number') {
    if (Number.isFinite(value)) return value === 0 ? 0 : value // -0 would compare as another value
    throw invalidSpecError(path, `expected a finite number, got ${value}`, value)
  }
  if (value instanceof Uint8Array) return value
  if (Array.isArray(value)) return value.map((item, index) => plainData(item, pathTo(path, index), depth + 1))
  if (!hasFields(value)) throw invalidSpecError(path, `expected plain data, got ${show(value)}`, undefined)
  // A frozen map comes from the store and cannot change, so it needs no copy.
  if (isTextMap(value)) return Object.isFrozen(value) && isPlainObject(value) ? value : { ...value }
  const copy: Record<string, unknown> = {}
  for (const [key, item] of Object.entries(value)) {
    // Assigning it would set the prototype instead of a key.
    if (key === '__proto__') throw invalidSpecError(pathTo(path, key), 'this key is not allowed; choose another name', undefined)
    if (item !== undefined) copy[key] = plainData(item, pathTo(path, key), depth + 1)
  }
  return copy
}

/** True for a plain object, and for an instance that is sent as its own fields, such as Node's environment. */
function hasFields(value: unknown): value is Record<string, unknown> {
  return isPlainObject(value) || Object.prototype.toString.call(value) === '[object Object]'
}

/** Detects maps of strings, such as variables and labels. They can be very large and get a fast path. */
function isTextMap(value: Readonly<Record<string, unknown>>): boolean {
  for (const key of Object.keys(value)) if (typeof value[key] !== 'string' || key === '__proto__') return false
  return Object.getOwnPropertySymbols(value).length === 0
}

/** Checks `value` (plain data) against a schema made with the makers below. @throws {SkeinError} ERR_SKEIN_INVALID_SPEC */
export function checkSchema<Schema extends v.GenericSchema>(schema: Schema, value: unknown, root: string): v.InferOutput<Schema> {
  const result = v.safeParse(schema, value, { abortEarly: true })
  if (result.success) return result.output
  const [issue] = result.issues
  const keys = issue.path?.map((item) => item.key) ?? []
  const path = keys.reduce<string>((prefix, key) => pathTo(prefix, key as string | number), root)
  const last = issue.path?.at(-1)
  if (issue.type === 'strict_object' && issue.expected === 'never') {
    throw invalidSpecError(path, `unknown key; ${issue.message}`, last?.value)
  }
  if ((issue.type === 'strict_object' || issue.type === 'object') && last?.origin === 'key')
    throw invalidSpecError(path, 'is missing; add it', undefined)
  const got = issue.kind === 'schema' && last?.origin === 'key' ? last.key : issue.input
  throw invalidSpecError(path, `expected ${issue.message}, got ${show(got)}`, got)
}

/** Builds a validation error from the key path, the problem and the value received. */
export function invalidSpecError(where: string, message: string, got: unknown): SkeinError<'ERR_SKEIN_INVALID_SPEC'> {
  // Include only short values, because the error is stored with the command's outcome on every replica.
  const path = where.length <= pathLengthMax ? where : `${where.slice(0, pathLengthMax)}…`
  const brief = typeof got === 'number' || typeof got === 'boolean' || (typeof got === 'string' && got.length <= 256)
  const detail = brief ? { path, got } : { path }
  return specError(message, detail)
}

/** An object with only these keys. */
export function object<Entries extends v.ObjectEntries>(entries: Entries) {
  const known = Object.keys(entries)
  return v.pipe(
    v.custom<Record<string, unknown>>(isPlainObject, `an object with the keys ${known.join(', ')}`),
    v.strictObject(entries, (issue) => {
      const near = nearest(keyOf(issue.received), known)
      return `${near === undefined ? '' : `did you mean ${near}? `}known keys: ${known.join(', ')}`
    }),
  )
}

/** An object whose unknown keys are ignored, so that newer peers can add fields. */
export function openObject<Entries extends v.ObjectEntries>(entries: Entries) {
  const expected = `an object with the keys ${Object.keys(entries).join(', ')}`
  return v.pipe(v.custom<Record<string, unknown>>(isPlainObject, expected), v.object(entries, expected))
}

/** An object used as a map from text to text. */
export function textMap(keyForm: RegExp, expectedKey: string, valueForm: RegExp, expectedValue: string) {
  const detailedSchema = mapOf(
    v.pipe(v.string(), v.regex(keyForm, expectedKey)),
    v.pipe(v.string(expectedValue), v.regex(valueForm, expectedValue)),
  )
  // Caches the frozen maps of stored specs, which every update of a service would otherwise check again.
  const known = new WeakSet<object>()
  const isValidMap = (value: unknown): value is Record<string, string> => {
    if (!isPlainObject(value)) return false
    if (known.has(value)) return true
    const result = hasValidEntries(value)
    if (result && Object.isFrozen(value)) known.add(value)
    return result
  }
  const hasValidEntries = (value: Readonly<Record<string, unknown>>): boolean =>
    !Object.hasOwn(value, '__proto__') &&
    Object.keys(value).every((key) => {
      const text = value[key]
      return typeof text === 'string' && keyForm.test(key) && valueForm.test(text)
    })
  const acceptAnything = v.custom<Record<string, string>>(() => true)
  // valibot takes 10 µs per entry, and a large map would block the event loop. Use valibot only to describe an invalid map.
  return v.lazy((input): typeof acceptAnything | typeof detailedSchema => (isValidMap(input) ? acceptAnything : detailedSchema))
}

/**
 * An object with user-defined keys. `constructor` and `prototype` are kept. `__proto__` is refused, because the wire codec would
 * rename it. valibot's own `record` silently drops all three.
 */
export function mapOf<Key extends v.GenericSchema<string, string>, Value extends v.GenericSchema>(key: Key, value: Value) {
  return v.pipe(
    v.custom<Record<string, unknown>>(isPlainObject, 'an object of strings'),
    v.check((object) => !Object.hasOwn(object, '__proto__'), protoKeyMessage),
    v.transform((object) => new Map(Object.entries(object))),
    v.map(key, value),
    v.transform((map): Record<string, v.InferOutput<Value>> => Object.fromEntries(map)),
  )
}

export const protoKeyMessage = 'no key __proto__: choose another name'

/** True if the value contains a key `__proto__` at any depth. The wire codec would rename that key. */
export function hasProtoKey(value: unknown, depth = 0): boolean {
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array || depth > depthMax) return false
  if (Object.hasOwn(value, '__proto__')) return true
  // Large objects hold mostly strings, which need no recursive call.
  for (const item of Object.values(value)) if (typeof item === 'object' && hasProtoKey(item, depth + 1)) return true
  return false
}

export function text(form: RegExp, expected: string) {
  return v.pipe(v.string(expected), v.regex(form, expected))
}

export function flag() {
  return v.boolean('true or false')
}

export function integerInRange(min: number, max: number, unit: string) {
  const expected = `a whole number from ${min} to ${max} (${unit})`
  return v.pipe(v.number(expected), v.safeInteger(expected), v.minValue(min, expected), v.maxValue(max, expected))
}

export function number(min: number, max: number, unit: string) {
  const expected = `a number from ${min} to ${max} (${unit})`
  return v.pipe(v.number(expected), v.finite(expected), v.minValue(min, expected), v.maxValue(max, expected))
}

/** Accepts either a string (the short form) or a value of the other schema (the long form). */
export function textOr<Text extends v.GenericSchema, Other extends v.GenericSchema>(form: Text, other: Other) {
  return v.lazy((input): Text | Other => (typeof input === 'string' ? form : other))
}

/** Accepts either true or false (the short form) or a value of the other schema (the long form). */
export function flagOr<Other extends v.GenericSchema>(other: Other) {
  const short = v.boolean('true, false or an object')
  return v.lazy((input): typeof short | Other => (typeof input === 'object' ? other : short))
}

/** Adds a condition to a schema. The condition sees only values that the schema accepts. */
export function refine<Base extends v.GenericSchema>(
  base: Base,
  holds: (value: v.InferOutput<Base>) => boolean,
  expected: string,
) {
  return v.pipe(
    base,
    v.check((value) => holds(value), expected),
  )
}

export function oneOf<const Options extends readonly string[]>(options: Options) {
  return v.picklist(options, `one of ${options.join(', ')}`)
}

export function listOf<Item extends v.GenericSchema>(item: Item, itemsMax: number, plural: string) {
  return v.pipe(v.array(item, `a list of ${plural}`), v.maxLength(itemsMax, `at most ${itemsMax} ${plural}`))
}

export const optional = v.optional
export const nullable = v.nullable
export const anything = v.unknown

function isPlainObject(value: unknown): value is Record<string, unknown> {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return false
  const prototype: unknown = Object.getPrototypeOf(value)
  // Objects from another realm (vm, worker) have a different Object.prototype, but it also ends their prototype chain.
  return prototype === null || Object.getPrototypeOf(prototype) === null
}

export function pathTo(path: string, key: string | number): string {
  if (typeof key === 'number') return `${path}[${key}]`
  return path === '' ? key : `${path}.${key}`
}

function show(value: unknown): string {
  if (typeof value === 'string') return JSON.stringify(value.length > 80 ? `${value.slice(0, 77)}...` : value)
  if (Array.isArray(value)) return value.length === 0 ? 'an empty list' : `a list of ${value.length}`
  if (typeof value === 'object' && value !== null) {
    const name = value.constructor?.name ?? 'bare object'
    return name === 'Object' || name === '' ? 'an object' : `a ${name}`
  }
  return typeof value === 'function' ? 'a function' : String(value)
}

function keyOf(received: string): string {
  return received.replace(/^"|"$/g, '')
}
