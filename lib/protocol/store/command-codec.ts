/** Encodes and decodes log entries. Decoding is strict, because all replicas must refuse the same entries. */

import { SkeinError } from '../../base/errors.js'
import { decode, encode } from '../../base/wire/codec.js'
import { array, natural, number, object, optional, read, refine, string } from '../../base/wire/decode.js'
import { opReader, type StoreCommand } from './command.js'
import { auditFacts } from './nouns/audit/ops.js'

/** The largest encoded command: one value of maximum size plus headroom, as in Swarm's store. */
export const commandBytesMax = 1.5 * 1024 * 1024

/** @throws {SkeinError} ERR_SKEIN_TOO_LARGE */
export function encodeCommand(command: StoreCommand): Uint8Array {
  const data = encode(command)
  if (data.length <= commandBytesMax) return data
  const words = `command: ${data.length} bytes, at most ${commandBytesMax}; split it into several`
  throw new SkeinError('ERR_SKEIN_TOO_LARGE', words, { what: 'command', size: data.length, limit: commandBytesMax })
}

/** @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE with the path of what is wrong, ERR_SKEIN_INVALID_SPEC */
export function decodeCommand(data: Uint8Array): StoreCommand {
  return read(commandReader, decode(data, commandBytesMax), 'command')
}

/** A caller's request id has at most 128 characters. A retried transaction appends the attempt number. */
const requestIdMax = 140

const requestId = refine(string, (id, path) => {
  if (id.length >= 1 && id.length <= requestIdMax) return id
  throw new SkeinError('ERR_SKEIN_BAD_MESSAGE', `${path}: expected 1 to ${requestIdMax} characters, got ${id.length}`, { path })
})

const commandReader = object({
  requestId,
  fingerprints: optional(array(natural)),
  atMs: number,
  wallMs: optional(number),
  by: string,
  who: optional(string),
  audit: optional(auditFacts),
  ops: array(opReader),
})
