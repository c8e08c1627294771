/**
 * Encodes and decodes the store's commands as Raft log entries. Decoding is strict, because all replicas must refuse the same
 * entries. A run is a batch of small writes: its first entry holds all the data, and each further write has a placeholder entry.
 */

import { SkeinError } from '../../base/errors.js'
import { sumBy } from '../../base/values/sum.js'
import { decode, encode } from '../../base/wire/codec.js'
import { array, badMessage, bytes, natural, number, object, optional, read, string, transform } from '../../base/wire/decode.js'
import { numbersPerPrefix, readNumberedId } from '../../model/apps/numbered-id.js'
import { type Op, opReader, type StoreCommand } from './command.js'
import type { PutRun } from './put-run.js'
import { auditFields } from './resources/audit/ops.js'
import type { RunWrite, Series, WriteRun } from './write-run.js'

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

/** The entry of each write of a run after the first. */
const nextWrite = encode(null)

/**
 * Returns one entry for each write, or undefined if the run is too large for a command. The first entry is an array that begins
 * with `true`. That of a lone put begins with a string, and that of a run of puts with a number.
 */
export function encodeRun({ atMs, wallMs, by, who, series }: WriteRun): [Uint8Array, ...Uint8Array[]] | undefined {
  const data = encode([true, atMs, wallMs, by, who, series.map(({ requestId, writes }) => [requestId, writes.map(packWrite)])])
  const count = sumBy(series, ({ writes }) => writes.length)
  return data.length > commandBytesMax ? undefined : [data, ...Array<Uint8Array>(count - 1).fill(nextWrite)]
}

/** @throws {SkeinError} as `decodeCommand` */
export function decodeEntry(data: Uint8Array): StoreCommand | WriteRun | PutRun | 'next-write' {
  if (data.length === 1 && data[0] === nextWrite[0]) return 'next-write'
  const value = decode(data, commandBytesMax)
  if (Array.isArray(value) && value[0] === true) return unpackRun(value)
  return Array.isArray(value) && typeof value[0] === 'number' ? unpackPutRun(value) : commandOf(value)
}

function unpackRun(parts: readonly unknown[]): WriteRun {
  const series = parts[5]
  if (parts.length !== 6 || !Array.isArray(series) || series.length === 0)
    throw badMessage('run', 'the 6 fields of a run, with at least one write', parts)
  return {
    atMs: number(parts[1], 'run.atMs'),
    wallMs: optional(number)(parts[2], 'run.wallMs'),
    by: string(parts[3], 'run.by'),
    who: optional(string)(parts[4], 'run.who'),
    series: series.map(unpackSeries),
  }
}

function unpackSeries(parts: unknown): Series {
  if (!Array.isArray(parts) || parts.length !== 2 || !Array.isArray(parts[1]))
    throw badMessage('run.series', 'a request id and its writes', parts)
  const [id, writes] = [requestId(parts[0], 'run.requestId'), parts[1].map(unpackWrite)]
  const first = readNumberedId(id)
  const lengthMax = first === undefined ? 1 : numbersPerPrefix - first.number
  if (writes.length > 0 && writes.length <= lengthMax) return { requestId: id, writes }
  throw badMessage('run.writes', `1 to ${lengthMax} writes`, parts[1])
}

/** `[fingerprints, ops]`, or `[fingerprint, key, value]` for a plain put. See `packPut` for the reason. */
function packWrite({ fingerprints, ops }: RunWrite): unknown[] {
  const put = fingerprints.length === 1 ? plainPutOf(ops) : undefined
  return put === undefined ? [fingerprints, ops] : [fingerprints[0], put.key, put.value]
}

function unpackWrite(parts: unknown): RunWrite {
  if (!Array.isArray(parts) || parts.length < 2 || parts.length > 3) throw badMessage('run.write', '2 or 3 fields', parts)
  if (parts.length === 2) return { fingerprints: naturals(parts[0], 'run.fingerprints'), ops: opsReader(parts[1], 'run.ops') }
  const put = { op: 'kv.put', key: string(parts[1], 'run.key'), value: bytes(parts[2], 'run.value') } as const
  return { fingerprints: [natural(parts[0], 'run.fingerprint')], ops: [put] }
}

function unpackPutRun(parts: readonly unknown[]): PutRun {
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
  const put = plainPutOf(ops)
  if (put === undefined || fingerprints?.length !== 1 || (wallMs ?? who ?? audit) !== undefined) return undefined
  return [requestId, fingerprints[0], atMs, by, put.key, put.value]
}

function plainPutOf(ops: readonly Op[]): Extract<Op, { op: 'kv.put' }> | undefined {
  const op = ops[0]
  return ops.length === 1 && op?.op === 'kv.put' && (op.ifVersion ?? op.namespace) === undefined ? op : undefined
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

const naturals = array(natural)
const opsReader = array(opReader)

const commandReader = object({
  requestId,
  fingerprints: optional(naturals),
  atMs: number,
  wallMs: optional(number),
  by: string,
  who: optional(string),
  audit: optional(auditFields),
  ops: opsReader,
})
