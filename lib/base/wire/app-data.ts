/**
 * Encodes an app's job data, job results and pub/sub messages as MessagePack. JSON values, dates, bytes and objects with `toJSON`
 * are accepted. A value that would lose its contents, such as a Map, is rejected with its path. See "Values" in
 * docs/guides/queues.md.
 */

import { types } from 'node:util'
import { isError } from '../errors.js'
import { decode } from './codec.js'
import { encodeKeepingMarks } from './leading-mark.js'
import { depthMax } from './scan.js'

export interface InvalidData {
  readonly message: string
  /** Set if the value is too large. */
  readonly sizeBytes?: number
}

const pathStepsMax = 16
const keyCharsMax = 40

/** The bytes, or why the value is rejected. Undefined becomes no bytes. Never throws, even if a getter or `toJSON` does. */
export function packData(value: unknown, name: string, bytesMax: number): Uint8Array | InvalidData {
  if (value === undefined) return new Uint8Array()
  const copier = new Copier(bytesMax)
  try {
    // The marks are byte order marks at the start of strings, which the decoder would otherwise drop.
    const bytes = encodeKeepingMarks(copier.copy(value))
    if (bytes.length <= bytesMax) return bytes
    return { message: `${name}: ${bytes.length} bytes, at most ${bytesMax}`, sizeBytes: bytes.length }
  } catch (error) {
    const { sizeBytes, path } = copier
    if (sizeBytes > bytesMax) return { message: `${name}: at least ${sizeBytes} bytes, at most ${bytesMax}`, sizeBytes }
    const reason =
      error instanceof Rejection ? error.message : `a getter or toJSON threw${isError(error) ? `: ${error.message}` : ''}`
    return {
      message: `${name}${path.slice(0, pathStepsMax).map(stepText).join('')}${path.length > pathStepsMax ? '…' : ''}: ${reason}`,
    }
  }
}

/** @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE */
export function unpackData(bytes: Uint8Array | undefined): unknown {
  return bytes === undefined || bytes.length === 0 ? undefined : decode(bytes, bytes.length)
}

class Rejection extends Error {}

/** Copies a value into plain data of this realm. The codec recognises types by their classes, which differ in a `vm` context. */
class Copier {
  /** A lower bound of the encoded size, so that the walk of a huge value ends early. */
  sizeBytes = 0
  /** After a throw, this leads to the value that caused it. */
  readonly path: (string | number)[] = []
  readonly #ancestors: object[] = []
  readonly #bytesMax: number
  #toJsonDepth = 0

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  copy(input: unknown): unknown {
    const value = this.#toJsonDepth > 0 ? asCodecWrites(input) : input
    this.#count(typeof value === 'string' ? 1 + value.length : 1)
    if (typeof value === 'string') return value.toWellFormed()
    if (value === undefined || value === null) return null
    if (typeof value === 'number' || typeof value === 'boolean') return value
    if (typeof value !== 'object') throw unsupported(`a ${typeof value}`)
    if (types.isUint8Array(value)) {
      this.#count(value.length)
      return new Uint8Array(value.buffer, value.byteOffset, value.length)
    }
    if (types.isDate(value)) {
      if (Number.isNaN(value.getTime())) throw unsupported('an invalid date')
      return new Date(value.getTime())
    }
    if (this.#ancestors.includes(value)) throw new Rejection('a circular reference; remove it, or leave it out in toJSON')
    if (Math.max(this.path.length, this.#toJsonDepth) >= depthMax - 1)
      throw new Rejection(`nested deeper than ${depthMax - 1} levels`)
    this.#ancestors.push(value)
    const copy = Array.isArray(value) ? this.#items(value) : this.#object(value)
    this.#ancestors.pop()
    return copy
  }

  #items(items: readonly unknown[]): unknown[] {
    const copy: unknown[] = []
    for (let at = 0; at < items.length; at++) {
      this.path.push(at)
      copy.push(this.copy(items[at]))
      this.path.pop()
    }
    return copy
  }

  #object(value: object): unknown {
    const converted = hasToJson(value) ? value.toJSON() : value
    if (converted === value) return this.#fields(value)
    this.#toJsonDepth++
    const copy = this.copy(converted)
    this.#toJsonDepth--
    return copy
  }

  #fields(value: object): object {
    const copy: Record<string, unknown> = {}
    for (const key of keysOf(value)) {
      if (key === '__proto__') throw unsupported('the key "__proto__"')
      this.path.push(key)
      const field: unknown = Reflect.get(value, key)
      if (field !== undefined) {
        this.#count(key.length)
        copy[key.toWellFormed()] = this.copy(field)
      }
      this.path.pop()
    }
    return copy
  }

  #count(bytes: number): void {
    this.sizeBytes += bytes
    if (this.sizeBytes > this.#bytesMax) throw new Rejection('too large')
  }
}

/** Earlier releases sent the fields of a classless object whose `toJSON` is hidden, and their receivers rely on that. */
function hasToJson(value: { toJSON?: unknown }): value is { toJSON(): unknown } {
  if (typeof value.toJSON !== 'function') return false
  return value.constructor !== Object || Object.prototype.propertyIsEnumerable.call(value, 'toJSON')
}

/**
 * Converts a bigint, ArrayBuffer, Set or Map inside a `toJSON` result to the form that the codec writes. Earlier releases passed
 * such results in topic messages to the codec unchecked, so values that arrived intact then must still be accepted.
 */
function asCodecWrites(value: unknown): unknown {
  if (typeof value === 'bigint') return Number.isSafeInteger(Number(value)) ? Number(value) : value
  if (types.isArrayBuffer(value)) return new Uint8Array(value)
  if (types.isSet(value)) return [...value]
  const isRecord = types.isMap(value) && [...value.keys()].every((key) => typeof key === 'string')
  return isRecord ? Object.fromEntries(value) : value
}

/** Rejects a Map, a Promise and the like, whose contents are not in their fields. */
function keysOf(value: object): Iterable<string> {
  const prototype: unknown = Object.getPrototypeOf(value)
  if (prototype === null || Object.getPrototypeOf(prototype) === null) return Object.keys(value)
  if (isError(value)) return new Set(['name', 'message', 'stack', 'cause', 'errors', ...Object.keys(value)])
  const tag = Object.prototype.toString.call(value).slice('[object '.length, -1)
  if (tag === 'Object') return Object.keys(value)
  throw unsupported(`an instance of ${tag}, which would lose its contents`)
}

function stepText(step: string | number): string {
  return typeof step === 'number' ? `[${step}]` : `.${step.slice(0, keyCharsMax)}`
}

function unsupported(what: string): Rejection {
  return new Rejection(`expected plain data (JSON values, dates or bytes) or an object with toJSON, got ${what}`)
}
