/**
 * The node's side of exec, attach, file copy and stats requests for its running tasks. It passes them to the task's unit, which
 * is the driver's handle for the task. A command's input arrives in separate `input` requests that carry the command's id.
 */
import { PassThrough } from 'node:stream'
import { abortable } from '../../base/async/abort.js'
import { messageOf, SkeinError } from '../../base/errors.js'
import { kindOf } from '../../base/user-code.js'
import type { ExecOptions } from '../../model/tasks/task-io.js'
import { piecesOf, type TaskRequest, type TaskResponse } from '../../protocol/contract/peers/task-access.js'
import type { Unit } from '../drivers/driver.js'
import { attachToTask } from './attach.js'
import type { TaskRunner } from './task-runner.js'
import type { AgentWorker } from './worker.js'

/** Each command holds a process and a few pieces of input and output. Further commands are refused. */
const commandsMax = 64
/** The limit for each namespace other than `default`. */
const commandsOfTenantMax = 16

interface Running {
  readonly namespace: string | undefined
  readonly input: PassThrough
  readonly over: AbortSignal
}

type Command = Extract<TaskRequest, { type: 'exec' | 'attach' | 'read' | 'write' }>
/** Resolves with the exit code. */
type Work = (streams: Pick<ExecOptions, 'signal' | 'onOutput'> & { readonly input: PassThrough }) => Promise<number>

export class TaskAccess {
  readonly #worker: Pick<AgentWorker, 'runner'>
  readonly #commands = new Map<string, Running>()

  constructor(worker: Pick<AgentWorker, 'runner'>) {
    this.#worker = worker
  }

  /** @throws {SkeinError} ERR_SKEIN_PRECONDITION, ERR_SKEIN_BUSY */
  async *handle(task: string, request: TaskRequest, signal: AbortSignal): AsyncGenerator<TaskResponse, void> {
    try {
      if (request.type === 'input') await this.#feed(task, request)
      else if (request.type === 'stats')
        yield { type: 'stats', stats: checkStats(await this.#unitWith('stats', task).stats(signal)) }
      else if (request.type === 'stat')
        yield { type: 'path', stat: await this.#unitWith('files', task).files().stat(request.path, signal) }
      else yield* this.#run(task, request.id, this.#workOf(task, request), signal)
    } catch (cause) {
      // An engine that is unreachable must not look like an unreachable node.
      if (cause instanceof SkeinError && cause.code !== 'ERR_SKEIN_UNREACHABLE') throw cause
      throw new SkeinError(
        'ERR_SKEIN_PRECONDITION',
        `task ${task}: ${messageOf(cause)}`,
        { what: request.type, reason: 'task-access-failed' },
        { cause },
      )
    }
  }

  #workOf(task: string, request: Command): Work {
    if (request.type === 'attach') {
      const runner = this.#running(task)
      return async ({ input, ...rest }) => await attachToTask(runner, { ...rest, input: request.hasInput ? input : undefined })
    }
    if (request.type === 'exec') {
      const { command, terminal, hasInput, env, workingDir, user, backupKey } = request
      const unit = this.#unitWith('exec', task)
      const settings = { terminal, env, workingDir, user, ...(backupKey && { backupKey }) }
      return async ({ input, ...rest }) => {
        const code = await unit.exec(command, { ...settings, ...rest, input: hasInput ? input : undefined })
        // Node gives null for a child that a signal has ended.
        if (Number.isInteger(code) || code === null) return code
        throw new TypeError(`unit.exec: expected an exit code as a whole number, got ${kindOf(code)}`)
      }
    }
    const files = this.#unitWith('files', task).files()
    return async ({ signal, input, onOutput }) => {
      if (request.type === 'write') await files.write(request.into, input, signal)
      else for await (const data of files.read(request.from, signal)) await onOutput?.('stdout', data)
      return 0
    }
  }

  async *#run(task: string, callersId: string, work: Work, caller: AbortSignal): AsyncGenerator<TaskResponse, void> {
    const [namespace, id] = [this.#namespaceOf(task), this.#keyOf(task, callersId)]
    const own = [...this.#commands.values()].filter((each) => each.namespace === namespace).length
    if (namespace !== undefined && own >= commandsOfTenantMax) {
      const message = `namespace ${namespace} already runs ${own} commands on this node, which is its limit; stop one first`
      throw new SkeinError('ERR_SKEIN_BUSY', message, { limit: 'exec' })
    }
    if (this.#commands.size >= commandsMax || this.#commands.has(id))
      throw new SkeinError(
        'ERR_SKEIN_BUSY',
        `this node already runs ${this.#commands.size} commands in its tasks; stop one first`,
        { limit: 'exec' },
      )
    const done = new AbortController()
    const over = AbortSignal.any([caller, done.signal])
    const [input, output] = [new PassThrough({ objectMode: true }), new PassThrough({ objectMode: true })]
    input.on('error', () => {}) // input that arrives after its end is dropped
    this.#commands.set(id, { namespace, input, over })
    const onOutput = async (stream: 'stdout' | 'stderr', full: Uint8Array): Promise<void> => {
      for (const data of piecesOf(full)) await write(output, { type: 'output', stream, data }, over)
    }
    try {
      output.write({ type: 'started', task })
      work({ signal: over, onOutput, input }).then(
        (code) => output.end({ type: 'exit', code }),
        (error: Error) => output.destroy(error),
      )
      yield* output
    } finally {
      this.#commands.delete(id)
      done.abort()
      input.end()
    }
  }

  /** Input for a command that has ended is dropped, as a pipe would drop it. */
  async #feed(task: string, { id, item }: Extract<TaskRequest, { type: 'input' }>): Promise<void> {
    const running = this.#commands.get(this.#keyOf(task, id))
    if (item === null) running?.input.end()
    else if (running !== undefined) await write(running.input, item, running.over)
  }

  #namespaceOf(task: string): string | undefined {
    return this.#worker.runner(task)?.task.spec.namespace
  }

  /** Callers choose the ids, and must not feed the command of another namespace. */
  #keyOf(task: string, id: string): string {
    return `${this.#namespaceOf(task) ?? ''} ${id}`
  }

  #running(task: string): TaskRunner {
    const runner = this.#worker.runner(task)
    if (runner?.unit === undefined || !['starting', 'running'].includes(runner.report.state))
      throw new SkeinError('ERR_SKEIN_PRECONDITION', `task ${task} is not running; see \`skein task why ${task}\``, {
        what: 'task is not running',
        reason: 'task-not-running',
      })
    return runner
  }

  #unitWith<Part extends 'exec' | 'stats' | 'files'>(part: Part, task: string): Required<Pick<Unit, Part>> {
    const runner = this.#running(task)
    if (runner.unit?.[part] !== undefined) return runner.unit as Unit & Required<Pick<Unit, Part>>
    const lack = part === 'files' ? 'cannot copy files; use exec with cat or tar' : `has no ${part}`
    throw new SkeinError('ERR_SKEIN_PRECONDITION', `task ${task}: the ${runner.task.spec.driver} driver ${lack}`, {
      what: 'driver',
      reason: 'unsupported',
    })
  }
}

/** Resolves when the stream has capacity for more, or when the command is over. */
async function write(stream: PassThrough, item: object, over: AbortSignal): Promise<void> {
  await abortable(new Promise((resolve) => stream.write(item, resolve)), over, 'exec').catch(() => {})
}

function checkStats<Stats>(stats: Stats): Stats {
  if (kindOf(stats) === 'object') return stats
  throw new TypeError(`unit.stats: expected an object, got ${kindOf(stats)}`)
}
