/**
 * The channel through the leader to a task's node, for commands and archives. Streams flow only towards the caller, so each piece
 * of input is a request of its own. Streams are never retried, so no command and no input arrives twice.
 */

import { nanoid } from 'nanoid'
import * as v from 'valibot'
import { abortedError, isSkeinError, SkeinError } from '../../base/errors.js'
import { retryClassOf } from '../../base/retry.js'
import type { TerminalSize } from '../../model/tasks/task-io.js'
import { piecesOf, type TaskRequest, type TaskResponse, taskRequestSchema } from '../../protocol/contract/peers/task-access.js'
import type { ClientCalls } from './calls.js'

type ChannelCalls = Pick<ClientCalls, 'caller' | 'call'>
type Input = AsyncIterable<Uint8Array | string | TerminalSize> | Iterable<Uint8Array>

interface ChannelOptions {
  /** The name of the public method, for error messages. */
  readonly name: string
  readonly ref: string
  /** Without its id. Undefined fields are left out. */
  readonly request: { readonly type: TaskRequest['type']; readonly [field: string]: unknown }
  readonly input?: Input | undefined
  readonly signal: AbortSignal | undefined
}

/** How long a broken channel waits to learn of a new leader. A longer time delays the error when no manager is left. */
const electionMs = 5_000

/** Yields the node's responses, and ends only after `exit`. An error of the input breaks the channel, and is thrown. */
export async function* channelTo(calls: ChannelCalls, opening: ChannelOptions): AsyncGenerator<TaskResponse, void> {
  const { name, ref, input } = opening
  const id = nanoid()
  const request = checked(name, { ...opening.request, id })
  const over = new AbortController()
  const signal = opening.signal === undefined ? over.signal : AbortSignal.any([opening.signal, over.signal])
  let leader: Promise<string | undefined> | undefined
  try {
    for await (const response of calls.caller.stream('tasks.exec', { ref, request }, signal)) {
      over.signal.throwIfAborted()
      if (response.type === 'started') leader = leaderOf(calls.call, opening.signal)
      yield response
      if (response.type === 'exit') return
      if (response.type === 'started' && input)
        feed(calls, response.task, id, input, signal).catch((error: unknown) => over.abort(error))
    }
    throw missingResponseError(name, opening.signal)
  } catch (error) {
    if (opening.signal?.aborted) throw missingResponseError(name, opening.signal)
    throw await explainError(calls.call, over.signal.aborted ? over.signal.reason : error, opening, leader)
  } finally {
    over.abort()
  }
}

async function feed({ caller }: ChannelCalls, ref: string, id: string, input: Input, signal: AbortSignal): Promise<void> {
  const send = async (item: Uint8Array | TerminalSize | null): Promise<void> => {
    signal.throwIfAborted()
    for await (const _ of caller.stream('tasks.exec', { ref, request: { type: 'input', id, item } }, signal));
  }
  for await (const provided of input) {
    const item = typeof provided === 'string' ? Buffer.from(provided) : provided
    for (const each of item instanceof Uint8Array ? piecesOf(item) : [item]) await send(each)
  }
  await send(null)
}

function leaderOf(call: ClientCalls['call'], signal: AbortSignal | undefined): Promise<string | undefined> {
  return call('status', {}, { signal, deadlineMs: electionMs }).then(
    ({ leader }) => leader,
    () => undefined,
  )
}

/**
 * Adds the likely cause to a channel's error. The leader relays the streams, so a lost connection may mean that either the leader
 * or the task's node has gone. A change of leader tells the two apart.
 */
async function explainError(
  call: ClientCalls['call'],
  cause: unknown,
  { ref, request, signal }: ChannelOptions,
  leader: Promise<string | undefined> | undefined,
): Promise<unknown> {
  const before = retryClassOf(cause) && (await leader)
  if (before === undefined) return cause
  // Only a leader answers this call, so it waits for an election.
  const response = await call('tasks.get', { ref }, { signal, deadlineMs: electionMs }).catch((error: unknown) => error)
  if (isSkeinError(response, 'ERR_SKEIN_BAD_ACCESS_KEY')) return response
  if (((await leaderOf(call, signal)) ?? before) === before) return cause
  const { code, detail, message } = cause as SkeinError
  const what = request.type === 'exec' ? 'exec' : request.type === 'attach' ? 'run' : 'copy'
  return new SkeinError(
    code,
    `a change of leader interrupted the ${what}; check what the command has done, and run it again (${message})`,
    detail,
    { cause },
  )
}

function checked(name: string, request: object): TaskRequest {
  const input = Object.fromEntries(Object.entries(request).filter(([, value]) => value !== undefined))
  const { success, output, issues } = v.safeParse(taskRequestSchema, input)
  if (success) return output
  const option = v.getDotPath(issues[0]) ?? 'command'
  throw new SkeinError('ERR_SKEIN_INVALID_OPTION', `${name}: ${option}: ${issues[0].message}`, { option })
}

export function missingResponseError(what: string, signal: AbortSignal | undefined): SkeinError {
  if (signal?.aborted) return abortedError(what, `${what} was aborted by its caller`)
  return new SkeinError('ERR_SKEIN_STOPPED', `${what}: the task's node stopped responding`, { what })
}
