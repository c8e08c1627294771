/**
 * Requests that the leader passes on to the node of a running task: exec and stats. Streams flow only towards the caller, so each
 * piece of a command's input is a request of its own. Streams are never retried, so no command and no input arrives twice.
 */
import { nanoid } from 'nanoid'
import * as v from 'valibot'
import { SkeinError } from '../base/errors.js'
import { refuseUnknown, sharedOptions } from '../contract/call-options.js'
import type { ControlCaller } from '../contract/control.js'
import { piecesOf, type TaskRequest, taskRequestSchema } from '../contract/peers/task-access.js'
import type { Tasks } from '../contract/tasks.js'
import type { TerminalSize } from '../drivers/driver.js'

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
      refuseUnknown(
        'tasks.exec',
        o,
        ['onStart', 'onOutput', 'input', 'terminal', 'env', 'workingDir', 'user', 'signal'],
        sharedOptions,
      )
      const { input, terminal, env, workingDir, user } = o
      const id = nanoid()
      const settings = Object.entries({ terminal: terminal || undefined, env, workingDir, user }).filter(
        ([, value]) => value !== undefined,
      )
      const request = checked({ type: 'exec', id, command, hasInput: input !== undefined, ...Object.fromEntries(settings) })
      const over = new AbortController()
      const signal = o.signal === undefined ? over.signal : AbortSignal.any([o.signal, over.signal])
      try {
        for await (const answer of caller.stream('tasks.exec', { ref, request }, signal)) {
          if (answer.type === 'exit') return answer.code
          if (answer.type === 'output') await o.onOutput?.(answer.stream, answer.data)
          if (answer.type === 'started') o.onStart?.()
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
