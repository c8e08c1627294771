/**
 * Encodes and decodes the store's commands as Raft log entries. Decoding is strict, because all replicas must refuse the same
 * entries. A run is a batch of key-value puts: its first entry holds all the data, and each further put has a placeholder entry.
 */

import { SkeinError } from '../../base/errors.js'
import { decode, encode } from '../../base/wire/codec.js'
import { array, badMessage, bytes, natural, number, object, optional, read, string, transform } from '../../base/wire/decode.js'
import { numbersPerPrefix } from '../../model/apps/put-run.js'
import { opReader, type StoreCommand } from './command.js'
import type { PutRun } from './put-run.js'
import { auditFields } from './resources/audit/ops.js'

/** The largest encoded command: one value of maximum size plus headroom, as in Swarm's store. */
export const commandBytesMax = 1.5 * 1024 * 1024

/** @throws {SkeinError} ERR_SKEIN_TOO_LARGE */
export function encodeCommand(command: StoreCommand): Uint8Array {
  const data = encode(packPut(command) ?? command)
  if (data.length <= commandBytesMax) return data
  const message = `command: ${data.length} bytes, at most ${commandBytesMax}; split it into several`
  throw new SkeinError('ERR_SKEIN_TOO_LARGE', message, { what: 'command', size: data.length, limit: commandBytesMax })
}

/** @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE with the path of what is wrong, ERR_SKEIN_INVALID_SPEC */
export function decodeCommand(data: Uint8Array): StoreCommand {
  return commandOf(decode(data, commandBytesMax))
}

/** The entry of each put of a run after the first. */
const nextPut = encode(null)

/** Returns one entry for each put. The first is an array that begins with a number, unlike that of a lone put. */
export function encodePutRun({ number, prefix, atMs, by, fingerprints, keys, values }: PutRun): [Uint8Array, ...Uint8Array[]] {
  return [encode([number, prefix, atMs, by, fingerprints, keys, values]), ...keys.slice(1).map(() => nextPut)]
}

/** @throws {SkeinError} as `decodeCommand` */
export function decodeEntry(data: Uint8Array): StoreCommand | PutRun | 'next-put' {
  if (data.length === 1 && data[0] === nextPut[0]) return 'next-put'
  const value = decode(data, commandBytesMax)
  return Array.isArray(value) && typeof value[0] === 'number' ? unpackRun(value) : commandOf(value)
}

function unpackRun(parts: readonly unknown[]): PutRun {
  const run = {
    number: natural(parts[0], 'run.number'),
    prefix: requestId(parts[1], 'run.prefix'),
    atMs: number(parts[2], 'run.atMs'),
    by: string(parts[3], 'run.by'),
    fingerprints: array(natural)(parts[4], 'run.fingerprints'),
    keys: array(string)(parts[5], 'run.keys'),
    values: array(bytes)(parts[6], 'run.values'),
  }
  const { length } = run.keys
  const isValid = parts.length === 7 && length > 0 && run.fingerprints.length === length && run.values.length === length
  if (isValid && run.number + length <= numbersPerPrefix) return run
  throw badMessage('run', 'the 7 fields of a run of puts, with lists of one length', parts)
}

function commandOf(value: unknown): StoreCommand {
  return Array.isArray(value) ? unpackPut(value) : read(commandReader, value, 'command')
}

/**
 * An unconditional put is the most frequent command, and its field names would cost more to decode than the rest. So it is stored
 * as an array. Only commands from feature level 7 on have fingerprints (hashes that tell a retry from a reused request id), which
 * keeps this form from older managers.
 */
function packPut({ requestId, fingerprints, atMs, wallMs, by, who, audit, ops }: StoreCommand): unknown[] | undefined {
  const op = ops[0]
  if (ops.length !== 1 || op?.op !== 'kv.put' || fingerprints?.length !== 1) return undefined
  if ((op.ifVersion ?? op.namespace ?? wallMs ?? who ?? audit) !== undefined) return undefined
  return [requestId, fingerprints[0], atMs, by, op.key, op.value]
}

function unpackPut(parts: readonly unknown[]): StoreCommand {
  if (parts.length !== 6) throw badMessage('command', 'an object, or the 6 fields of a put', parts)
  return {
    requestId: requestId(parts[0], 'command.requestId'),
    fingerprints: [natural(parts[1], 'command.fingerprints[0]')],
    atMs: number(parts[2], 'command.atMs'),
    by: string(parts[3], 'command.by'),
    ops: [{ op: 'kv.put', key: string(parts[4], 'command.ops[0].key'), value: bytes(parts[5], 'command.ops[0].value') }],
  }
}

/** A caller's request id has at most 128 characters. A retried transaction appends the attempt number. */
const requestIdMax = 140

const requestId = transform(string, (id, path) => {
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
  audit: optional(auditFields),
  ops: array(opReader),
})
