import { inspect } from 'node:util'
import { assert } from '../../../base/assert.js'
import { abortedError, messageOf, SkeinError } from '../../../base/errors.js'
import { realTimers } from '../../../base/timers.js'
import { rejectGenerator } from '../../../base/user-code.js'
import { legacyTaskText } from '../../../model/legacy-text/tasks.js'
import { rejectUnknownOptions } from '../../../model/options.js'
import type { LogOptions, UnitLogLine } from '../../../model/tasks/task-io.js'
import type { Assigned, RecordSink, RuntimeDriver, Unit, UnitEnd } from '../driver.js'
import { hostShare } from '../host-share.js'
import { LineSplitter } from '../line-splitter.js'
import { LogStore } from '../log-store.js'
import type { TaskLog } from '../task-log.js'

/** What a task's function is given. */
export interface InlineContext {
  /** Fires when the task must stop, and when its function has returned or thrown. The function is abandoned after the grace period. */
  readonly signal: AbortSignal
  /** Only the task's own variables. The peer's are in `process.env`. */
  readonly env: Readonly<Record<string, string>>
  /** The task's secrets by target: its own copies, overwritten when the function has ended. */
  readonly secrets: ReadonlyMap<string, Uint8Array>
  /** The task's configs by target: its own copies. */
  readonly configs: ReadonlyMap<string, Uint8Array>
  /** The command after the function's name. */
  readonly args: readonly string[]
  /** Which task this is. */
  readonly task: Pick<Assigned, 'id' | 'service' | 'slot'>
  /** Adds to the task's stdout. */
  log(line: string): void
  /** Adds to the task's stderr. */
  error(line: string): void
}

/** A task as a function. It returns the exit code, or nothing for 0. A throw is exit code 1. */
export type InlineFunction = (context: InlineContext) => Promise<number | undefined> | Promise<void>

/** The functions that tasks may run inside the peer's own process, by name. */
export interface InlineDriverOptions {
  /** The available functions. A task selects one by its `command[0]`. */
  readonly functions: Readonly<Record<string, InlineFunction>>
}

const logBounds = { dir: undefined, bytesMax: 256 * 1024, filesMax: 2, endedBytesMax: 64 * 1024 * 1024 }
/** The exit code of a process killed by SIGKILL. */
const abandonedCode = 137

/**
 * Runs each task as a function of the host process: no isolation, no limits, and nothing that can be killed. A function that ignores
 * its signal is abandoned after the grace (exit code 137): the task counts as ended, whatever the function does later is ignored.
 * The driver holds 512 KiB of each task's lines in memory, and 64 MiB of all that have ended. The node keeps more: see docs/guides/logs.md.
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION for an unknown option
 * @example
 * import { once } from 'node:events'
 * import { createPeer, inlineDriver } from 'skein'
 *
 * const inline = inlineDriver({
 *   functions: {
 *     async greet({ args, log, signal }) {
 *       log(`hello, ${args[0]}`)
 *       await once(signal, 'abort')
 *     },
 *   },
 * })
 * const peer = await createPeer({ drivers: [inline] })
 * await peer.services.create({ name: 'greeter', task: { driver: 'inline', command: ['greet', 'world'] } })
 */
export function inlineDriver(options: InlineDriverOptions): RuntimeDriver {
  rejectUnknownOptions('inlineDriver', options, ['functions'])
  const { functions = {} } = options
  const logs = new LogStore(logBounds)
  return {
    name: 'inline',
    abilities: [],
    async describe() {
      const { cpus, memoryBytes } = hostShare()
      return {
        cpus,
        memoryBytes,
        platform: `${process.platform}/${process.arch}`,
        limits: 'ignored',
      }
    },
    async prepare(task) {
      const [name] = task.spec.command
      if (name !== undefined && Object.hasOwn(functions, name))
        return new InlineUnit(
          task,
          rejectGenerator(`the function ${name}`, functions[name] as InlineFunction),
          logs,
          await logs.open(task.id),
        )
      const known = Object.keys(functions).sort()
      const offer = known.length === 0 ? 'this node has none' : `this node has: ${known.join(', ')}`
      throw new SkeinError('ERR_SKEIN_TASK_REJECTED', `no function "${name ?? ''}"; ${offer}`, { task: task.id })
    },
  }
}

class InlineUnit implements Unit {
  readonly #task: Assigned
  readonly #work: InlineFunction
  readonly #logs: LogStore
  readonly #log: TaskLog
  readonly #stopping = new AbortController()
  readonly #ended = Promise.withResolvers<UnitEnd>()
  #state: 'prepared' | 'started' | 'ended' = 'prepared'

  constructor(task: Assigned, work: InlineFunction, logs: LogStore, log: TaskLog) {
    this.#task = task
    this.#work = work
    this.#logs = logs
    this.#log = log
  }

  async start(signal: AbortSignal): Promise<void> {
    if (signal.aborted || this.#state === 'ended') {
      throw abortedError('start', 'stopped before it started')
    }
    assert(this.#state === 'prepared', 'a unit is started once')
    this.#state = 'started'
    // Not awaited: the function may run for months. A rejection is handled even after the task was abandoned.
    void this.#run().then(
      (code) => this.#end(endOf(code)),
      (error: unknown) => this.#end({ code: 1, why: messageOf(error) }),
    )
  }

  wait(): Promise<UnitEnd> {
    return this.#ended.promise
  }

  async stop(graceMs: number): Promise<void> {
    if (this.#state === 'prepared') this.#end({ code: abandonedCode, why: legacyTaskText({ code: 'never-started' }) })
    if (this.#state === 'ended') return void (await this.#ended.promise)
    this.#stopping.abort(abortedError(this.#task.id, 'the task was asked to stop'))
    const timer = realTimers.setTimeout(() => this.#end({ code: abandonedCode, why: 'did not stop within its grace' }), graceMs)
    await this.#ended.promise
    realTimers.clearTimeout(timer)
  }

  async remove(): Promise<void> {
    await this.stop(0)
    await this.#log.remove()
    await this.#logs.remove(this.#task.id)
  }

  logs(options: LogOptions): AsyncIterable<UnitLogLine> {
    return this.#log.read(options)
  }

  copyOutput(sink: RecordSink): void {
    this.#log.copy = sink
  }

  async #run(): Promise<unknown> {
    const { id, service, slot, spec, secrets, configs } = this.#task
    return await this.#work({
      signal: this.#stopping.signal,
      env: spec.env,
      secrets,
      configs,
      args: spec.command.slice(1),
      task: { id, service, slot },
      log: (line) => this.#write('stdout', line),
      error: (line) => this.#write('stderr', line),
    })
  }

  #write(stream: UnitLogLine['stream'], text: string): void {
    const splitter = new LineSplitter()
    // `log()` is synchronous, so there is no backpressure. The log is in memory, and has the line at once.
    void this.#log.append(stream, splitter.push(Buffer.from(`${text}\n`)))
  }

  #end(end: UnitEnd): void {
    if (this.#state === 'ended') return
    this.#state = 'ended'
    // Abort the signal so that servers and other resources that use it close when the task ends.
    this.#stopping.abort(abortedError(this.#task.id, 'the task has ended'))
    for (const data of this.#task.secrets.values()) data.fill(0)
    void this.#log.close().then(() => {
      this.#logs.ended(this.#task.id, this.#log)
      this.#ended.resolve(end)
    })
  }
}

function endOf(code: unknown): UnitEnd {
  if (code === undefined) return { code: 0 }
  if (typeof code === 'number' && Number.isInteger(code) && code >= 0 && code <= 255) return { code }
  return {
    code: 1,
    why: `the function returned ${inspect(code, { depth: 0, breakLength: Number.POSITIVE_INFINITY, maxStringLength: 80 })}; expected a whole number from 0 to 255, or nothing`,
  }
}
