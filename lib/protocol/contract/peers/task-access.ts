/**
 * The requests that the leader forwards to the node of a running task, and their responses: exec, attach, copying files, and
 * stats.
 */
import * as v from 'valibot'
import type { Validated } from '../define.js'

/** Input and output travel in pieces of at most this size, so that they do not hold up a link. */
export const pieceBytesMax = 64 * 1024

const terminalDimension = v.pipe(v.number(), v.integer(), v.minValue(1), v.maxValue(65_535))

const size = v.object({ columns: terminalDimension, rows: terminalDimension })

const id = v.pipe(v.string(), v.nonEmpty(), v.maxLength(64))

const piece = v.pipe(
  v.custom<Uint8Array>((value) => value instanceof Uint8Array, 'expected bytes'),
  v.maxLength(pieceBytesMax),
)

const text = v.pipe(v.string(), v.excludes('\0'))

const command = v.pipe(v.array(text), v.nonEmpty('expected a command'), v.maxLength(1024))

const settings = {
  env: v.exactOptional(v.record(v.pipe(v.string(), v.regex(/^[^=\0]+$/, 'expected the name of a variable')), text)),
  workingDir: v.exactOptional(v.pipe(text, v.startsWith('/', 'expected an absolute path'))),
  user: v.exactOptional(v.pipe(text, v.nonEmpty(), v.maxLength(255))),
}

/** See `ExecOptions`. */
const backupKey = v.exactOptional(v.pipe(id, v.hexadecimal()))

const path = v.pipe(text, v.startsWith('/', 'expected an absolute path'), v.maxLength(4096))

const amount = v.pipe(v.number(), v.finite())

export const taskRequestSchema = v.variant('type', [
  v.object({
    type: v.literal('exec'),
    id,
    command,
    terminal: v.exactOptional(size),
    hasInput: v.boolean(),
    backupKey,
    ...settings,
  }),
  // Null ends the input.
  v.object({ type: v.literal('input'), id, item: v.nullable(v.union([piece, size])) }),
  v.object({ type: v.literal('stats') }),
  // `read` and `write` transfer an archive in `output` and `input` messages.
  v.object({ type: v.literal('attach'), id, hasInput: v.boolean() }),
  v.object({ type: v.literal('stat'), path }),
  v.object({ type: v.literal('read'), id, from: path }),
  v.object({ type: v.literal('write'), id, into: path }),
])

export const taskResponseSchema = v.variant('type', [
  v.object({ type: v.literal('started'), task: id }),
  v.object({ type: v.literal('output'), stream: v.picklist(['stdout', 'stderr']), data: piece }),
  v.object({ type: v.literal('exit'), code: amount }),
  v.object({
    type: v.literal('path'),
    stat: v.object({
      type: v.picklist(['file', 'directory', 'link', 'missing']),
      linkTarget: v.exactOptional(path),
      isMounted: v.boolean(),
    }),
  }),
  v.object({
    type: v.literal('stats'),
    stats: v.object({
      cpus: amount,
      memoryBytes: amount,
      memoryLimitBytes: amount,
      pids: amount,
      receivedBytes: v.exactOptional(amount),
      sentBytes: v.exactOptional(amount),
      readBytes: v.exactOptional(amount),
      writtenBytes: v.exactOptional(amount),
    }),
  }),
])

export type TaskRequest = Validated<v.InferOutput<typeof taskRequestSchema>>

export type TaskResponse = v.InferOutput<typeof taskResponseSchema>

/** Sends a request to a task on a node. */
export type TaskCaller = (node: string, task: string, request: TaskRequest, signal: AbortSignal) => AsyncIterable<TaskResponse>

export function* piecesOf(data: Uint8Array): Generator<Uint8Array> {
  for (let at = 0; at < data.length; at += pieceBytesMax) yield data.subarray(at, at + pieceBytesMax)
}
