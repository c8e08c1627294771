/**
 * Requests that the leader passes on to the node of a running task: exec and stats. Streams flow only towards the caller, so each
 * piece of a command's input is a request of its own. Streams are never retried, so no command and no input arrives twice.
 */
import { nanoid } from 'nanoid'
import * as v from 'valibot'
import { SkeinError } from '../base/errors.js'
import type { TerminalSize } from '../drivers/driver.js'
import { refuseUnknown, sharedOptions } from './call-options.js'
import type { ControlCaller } from './control.js'
import type { Tasks } from './types.js'

/** Input and output travel in pieces of at most this size, so that they do not hold up a link. */
export const pieceBytesMax = 64 * 1024

const side = v.pipe(v.number(), v.integer(), v.minValue(1), v.maxValue(65_535))
const size = v.object({ columns: side, rows: side })
const id = v.pipe(v.string(), v.nonEmpty(), v.maxLength(64))
const piece = v.pipe(
  v.custom<Uint8Array>((value) => value instanceof Uint8Array, 'expected bytes'),
  v.maxLength(pieceBytesMax),
)
const command = v.pipe(v.array(v.pipe(v.string(), v.excludes('\0'))), v.nonEmpty('expected a command'), v.maxLength(1024))
const amount = v.pipe(v.number(), v.finite())

export const taskRequestSchema = v.variant('type', [
  v.object({ type: v.literal('exec'), id, command, terminal: v.optional(size), hasInput: v.boolean() }),
  // Null ends the input.
  v.object({ type: v.literal('input'), id, item: v.nullable(v.union([piece, size])) }),
  v.object({ type: v.literal('stats') }),
])

export const taskAnswerSchema = v.variant('type', [
  v.object({ type: v.literal('started'), task: id }),
  v.object({ type: v.literal('output'), stream: v.picklist(['stdout', 'stderr']), data: piece }),
  v.object({ type: v.literal('exit'), code: amount }),
  v.object({
    type: v.literal('stats'),
    stats: v.object({
      cpus: amount,
      memoryBytes: amount,
      memoryLimitBytes: amount,
      pids: amount,
      receivedBytes: amount,
      sentBytes: amount,
      readBytes: amount,
      writtenBytes: amount,
    }),
  }),
])

export type TaskRequest = v.InferOutput<typeof taskRequestSchema>
export type TaskAnswer = v.InferOutput<typeof taskAnswerSchema>

/** Sends a request to a task on a node. */
export type AskTask = (node: string, task: string, request: TaskRequest, signal: AbortSignal) => AsyncIterable<TaskAnswer>

export function* piecesOf(data: Uint8Array): Generator<Uint8Array> {
  for (let at = 0; at < data.length; at += pieceBytesMax) yield data.subarray(at, at + pieceBytesMax)
}

export function taskAccess(caller: Pick<ControlCaller, 'stream'>): Pick<Tasks, 'exec' | 'stats'> {
  const feed = async (
    ref: string,
    id: string,
    input: AsyncIterable<Uint8Array | string | TerminalSize>,
    signal: AbortSignal,
  ): Promise<void> => {
    const send = async (item: Uint8Array | TerminalSize | null): Promise<void> => {
      signal.throwIfAborted()
      for await (const _ of caller.stream('tasks.exec', { ref, request: { type: 'input', id, item } }, signal));
    }
    for await (const given of input) {
      const item = typeof given === 'string' ? Buffer.from(given) : given
      for (const each of item instanceof Uint8Array ? piecesOf(item) : [item]) await send(each)
    }
    await send(null)
  }
  return {
    async exec(ref, command, o = {}) {
      refuseUnknown('tasks.exec', o, ['onOutput', 'input', 'terminal', 'signal'], sharedOptions)
      const { input, terminal } = o
      const id = nanoid()
      const request = checked({ type: 'exec', id, command, hasInput: input !== undefined, ...(terminal && { terminal }) })
      const over = new AbortController()
      const signal = o.signal === undefined ? over.signal : AbortSignal.any([o.signal, over.signal])
      try {
        for await (const answer of caller.stream('tasks.exec', { ref, request }, signal)) {
          if (answer.type === 'exit') return answer.code
          if (answer.type === 'output') await o.onOutput?.(answer.stream, answer.data)
          if (answer.type === 'started' && input)
            feed(answer.task, id, input, signal).catch((error: unknown) => over.abort(error))
        }
        throw unanswered('tasks.exec', o.signal)
      } catch (error) {
        if (o.signal?.aborted) throw unanswered('tasks.exec', o.signal)
        throw over.signal.aborted ? over.signal.reason : error
      } finally {
        over.abort()
      }
    },
    async stats(ref, o) {
      refuseUnknown('tasks.stats', o, ['signal'], sharedOptions)
      for await (const answer of caller.stream('tasks.stats', { ref }, o?.signal))
        if (answer.type === 'stats') return answer.stats
      throw unanswered('tasks.stats', o?.signal)
    },
  }
}

function checked(request: unknown): TaskRequest {
  const { success, output, issues } = v.safeParse(taskRequestSchema, request)
  if (success) return output
  const option = v.getDotPath(issues[0]) ?? 'command'
  throw new SkeinError('ERR_SKEIN_INVALID_OPTION', `tasks.exec: ${option}: ${issues[0].message}`, { option })
}

function unanswered(what: string, signal: AbortSignal | undefined): SkeinError {
  if (signal?.aborted) return new SkeinError('ERR_SKEIN_ABORTED', `${what} was aborted by its caller`, { what })
  return new SkeinError('ERR_SKEIN_STOPPED', `${what}: the task's node stopped answering`, { what })
}
