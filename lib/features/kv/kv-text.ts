/** Converts the byte values of the key-value store to and from text and JSON. */

import { types } from 'node:util'
import { messageOf, SkeinError } from '../../base/errors.js'
import { invalidOption } from '../../protocol/contract/call-options.js'

export function textOf(value: Uint8Array | undefined): string | undefined {
  return value && Buffer.from(value.buffer, value.byteOffset, value.byteLength).toString()
}

export function parseKvValue<T>(key: string, text: string | undefined): T | undefined {
  try {
    return text === undefined ? undefined : JSON.parse(text)
  } catch {
    // The parser's message quotes the value, which may be private.
    const message = `kv.getJson: the value of key ${key} is not JSON; write it with putJson, or read it with getText`
    throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'json', reason: 'wrong-value' })
  }
}

export function jsonOf(value: unknown): string {
  let text: string | undefined
  try {
    text = JSON.stringify(value)
  } catch (error) {
    throw invalidOption('value', `kv.putJson: value: ${messageOf(error)}`, undefined)
  }
  if (text === undefined) throw invalidOption('value', `kv.putJson: value: ${typeof value} has no JSON form`, undefined)
  if (text.includes('{}')) JSON.stringify(value, rejectCollection)
  return text
}

function rejectCollection(_key: string, value: unknown): unknown {
  if (!(types.isMap(value) || types.isSet(value)) || value.size === 0) return value
  const message = 'kv.putJson: value: JSON would store a Map or Set as {}; convert it with Object.fromEntries(map) or [...set]'
  throw invalidOption('value', message, undefined)
}
