/** The data and the results of jobs as bytes. Only values that come back unchanged are accepted. */

import { types } from 'node:util'
import { decode } from './codec.js'
import { encodeKeepingMarks } from './leading-mark.js'
import { depthMax } from './scan.js'

/** The bytes, or why the value is refused. Undefined becomes no bytes. */
export function packData(value: unknown, name: string, bytesMax: number): Uint8Array | DataFault {
  if (value === undefined) return new Uint8Array()
  const budget = { bytes: bytesMax }
  const fault = faultOf(value, 1, budget)
  if (fault !== undefined && budget.bytes >= 0) return { words: `${name}${fault}` }
  const bytes = fault === undefined ? encodeKeepingMarks(value) : undefined
  if (bytes !== undefined && bytes.length <= bytesMax) return bytes
  const sizeBytes = bytes?.length ?? bytesMax - budget.bytes
  return { words: `${name}: ${bytes === undefined ? 'at least ' : ''}${sizeBytes} bytes, at most ${bytesMax}`, sizeBytes }
}

export interface DataFault {
  readonly words: string
  /** Set if the value is too large. */
  readonly sizeBytes?: number
}

/** @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE */
export function unpackData(bytes: Uint8Array | undefined): unknown {
  return bytes === undefined || bytes.length === 0 ? undefined : decode(bytes, bytes.length)
}

/** Returns the path and the reason. Each value costs budget, so the walk of a huge value ends early. */
function faultOf(value: unknown, depth: number, budget: { bytes: number }): string | undefined {
  budget.bytes -= 1 + (typeof value === 'string' || value instanceof Uint8Array ? value.length : 0)
  if (budget.bytes < 0) return ''
  if (typeof value === 'string')
    return value.isWellFormed() ? undefined : ': expected whole characters; the text was cut through one'
  if (value === null || typeof value === 'number' || typeof value === 'boolean' || value instanceof Uint8Array) return undefined
  if (typeof value !== 'object') return notPlain(value === undefined ? 'undefined' : `a ${typeof value}`)
  if (types.isDate(value)) return Number.isNaN(value.getTime()) ? notPlain('an invalid date') : undefined
  if (depth >= depthMax) return `: nested deeper than ${depthMax - 1} levels, or circular`
  if (Array.isArray(value)) {
    for (let at = 0; at < value.length; at++) {
      const fault = faultOf(value[at], depth + 1, budget)
      if (fault !== undefined) return inside(`[${at}]`, fault, depth)
    }
    return undefined
  }
  // An object of another `vm` context, as under Jest, has another `Object.prototype`.
  const prototype: unknown = Object.getPrototypeOf(value)
  if (prototype !== null && Object.getPrototypeOf(prototype) !== null)
    return notPlain(`an instance of ${value.constructor?.name}`)
  for (const [key, field] of Object.entries(value)) {
    if (key === '__proto__' || !key.isWellFormed()) return notPlain(`the key ${JSON.stringify(key.slice(0, 40))}`)
    budget.bytes -= field === undefined ? 0 : key.length
    const fault = field === undefined ? undefined : faultOf(field, depth + 1, budget)
    if (fault !== undefined) return inside(`.${key.slice(0, 40)}`, fault, depth)
  }
  return undefined
}

/** The path of a circular value would be as long as the limit on nesting. */
function inside(step: string, fault: string, depth: number): string {
  return depth > 8 ? fault : step + fault
}

function notPlain(what: string): string {
  return `: expected plain data (null, booleans, numbers, text, dates, bytes, and arrays and objects of these), got ${what}`
}
