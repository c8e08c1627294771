/**
 * The app's handle on the worker thread that runs skein (`thread: true`). It uses three ports: one for asynchronous calls, one
 * for synchronous calls ("questions"), and one for urgent lease and leadership messages, which the app can read without yielding
 * to its event loop.
 */

import { setMaxListeners } from 'node:events'
import { receiveMessageOnPort, type Worker } from 'node:worker_threads'
import { whenAborted } from '../../base/async/abort.js'
import { SkeinError } from '../../base/errors.js'
import type { Logger } from '../../base/logger.js'
import { runtimeName } from '../../base/runtime-name.js'
import { systemClock } from '../../base/system.js'
import { deathGraceMs } from '../../model/apps/lease.js'
import { type CallResult, type FirstArgument, ThreadChannel } from './channel.js'
import {
  type AppCalls,
  sharedCells,
  type ThreadCalls,
  type ThreadNotice,
  type ThreadPorts,
  type UrgentMessage,
} from './protocol.js'
import { spawnThread, threadDied } from './spawn.js'
import { packThreadValue, unpackThreadValue } from './values.js'

/** The longest that an unresponsive thread can block the app. With less, a thread that is only busy would lose its leases. */
export const responseMsMax = 10_000
/** The wait is counted in slices, so that a pause of the whole process does not use it up. */
const sliceMs = 20

export class ThreadHandle {
  readonly channel: ThreadChannel<AppCalls, ThreadCalls>
  readonly logger: Logger
  readonly cells = new Int32Array(new SharedArrayBuffer(4 * Object.keys(sharedCells).length))
  /** The receivers of urgent messages, by the numbers of `nextId`. */
  readonly receivers = new Map<number, (message: UrgentMessage) => void>()
  onNotice: ((notice: ThreadNotice) => void) | undefined
  onLeads: ((term: number | undefined) => void) | undefined
  /** Set if the thread has ended by itself. */
  failure: SkeinError | undefined
  readonly #worker: Worker
  readonly #ports: ThreadPorts
  readonly #ended = new AbortController()
  #lastId = 0
  #syncCallCount = 0
  /** How long the app has waited for the pending synchronous call. */
  #waitedMs = 0

  /** @throws {SkeinError} ERR_SKEIN_MODULE_MISSING, ERR_SKEIN_THREAD_FAILED */
  constructor(logger: Logger, o: { readonly hangMs: number; readonly hasLogger: boolean }) {
    const { worker, ports } = spawnThread({ ...o, cells: this.cells })
    this.logger = logger
    this.#worker = worker
    this.#ports = ports
    this.channel = new ThreadChannel(ports.calls)
    this.channel.serve({ ping: () => undefined, notices: (notices) => this.#takeNotices(notices) })
    setMaxListeners(0, this.ended)
    const stopTicking = systemClock.every(o.hangMs / 60, () => Atomics.add(this.cells, sharedCells.turns, 1))
    whenAborted(this.ended, stopTicking)
    ports.urgent.on('message', (message) => this.#takeUrgent(message))
    worker.on('error', (error) => this.#died(error)).on('exit', (code) => this.#died(`exit code ${code}`))
  }

  /** Aborts with the error that later calls get. */
  get ended(): AbortSignal {
    return this.#ended.signal
  }

  /**
   * Checks that both threads share the monotonic clock, because lease expiries and deadlines are sent as its readings. Bun
   * restarts that clock in each thread, so the app would see its leases expire early, or at once.
   * @throws {SkeinError} ERR_SKEIN_PRECONDITION, ERR_SKEIN_THREAD_FAILED
   */
  async requireSharedClock(): Promise<void> {
    await this.channel.call('ping') // the thread's start would hide a difference
    const beforeMs = systemClock.now()
    const threadMs = await this.channel.call('now')
    if (beforeMs <= threadMs && threadMs <= systemClock.now()) return
    const message = `thread: cannot be used on ${runtimeName()}, because its threads do not share the clock of process.hrtime; remove the option, or use Node.js`
    throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'runtime', reason: 'unsupported' })
  }

  nextId(): number {
    return ++this.#lastId
  }

  /** Calls a synchronous method. @throws {SkeinError} its error, ERR_SKEIN_STOPPED, ERR_SKEIN_THREAD_FAILED */
  callSync<M extends keyof ThreadCalls>(method: M, argument?: FirstArgument<ThreadCalls[M]>): CallResult<ThreadCalls[M]> {
    const response = this.tryCallSync(method, argument)
    if (response !== undefined) return response.value
    throw this.ended.reason ?? new SkeinError('ERR_SKEIN_THREAD_FAILED', "skein's thread does not respond", { what: 'silent' })
  }

  /** Like `callSync`, but returns undefined if the thread has exited or does not respond in time. */
  tryCallSync<M extends keyof ThreadCalls>(method: M, argument?: FirstArgument<ThreadCalls[M]>, withinMs = responseMsMax) {
    const port = this.#ports.questions
    if (this.ended.aborted || !this.#awaitResponse(withinMs)) return undefined
    receiveMessageOnPort(port) // drops an answer that came too late
    port.postMessage([method, packThreadValue(argument)])
    this.#syncCallCount++
    if (!this.#awaitResponse(withinMs)) return undefined
    const [outcome, value] = receiveMessageOnPort(port)?.message ?? []
    if (outcome === 'threw') throw unpackThreadValue(value)
    if (outcome === 'returned') return { value: unpackThreadValue(value) as CallResult<ThreadCalls[M]> }
    this.catchUp() // a dying thread wakes the app without an answer
    return undefined
  }

  /** Blocks until no synchronous call is pending. Returns false on timeout. */
  #awaitResponse(withinMs: number): boolean {
    for (const limitMs = Math.min(this.#waitedMs + withinMs, responseMsMax); ; this.#waitedMs += sliceMs) {
      const responseCount = Atomics.load(this.cells, sharedCells.responses)
      if (((this.#syncCallCount - responseCount) | 0) <= 0) break
      if (this.#waitedMs >= limitMs) return false
      Atomics.wait(this.cells, sharedCells.responses, responseCount, sliceMs)
    }
    this.#waitedMs = 0
    return true
  }

  /** Processes the queued urgent messages synchronously. */
  catchUp(): void {
    while (!this.ended.aborted) {
      const received = receiveMessageOnPort(this.#ports.urgent)
      if (received === undefined) return
      this.#takeUrgent(received.message)
    }
  }

  /**
   * Whether the thread is still running. One that runs out of memory closes its ports without notice, and the leader ends its
   * leases after `deathGraceMs`. So if its heartbeat in shared memory is late, it must respond to a ping.
   */
  provesAlive(untilMs: number): boolean {
    const nowMs = systemClock.now()
    if (((nowMs - Atomics.load(this.cells, sharedCells.beatMs)) | 0) < deathGraceMs / 2) return true
    return this.tryCallSync('ping', undefined, untilMs - nowMs) !== undefined
  }

  /** Never rejects. Idempotent. */
  async close(): Promise<void> {
    await this.channel.notify('flush')
    this.#end(new SkeinError('ERR_SKEIN_STOPPED', 'this peer or client has stopped', { what: 'peer' }))
    await this.#worker.terminate()
  }

  #takeNotices(notices: readonly ThreadNotice[]): void {
    this.catchUp()
    for (const notice of notices) {
      if (notice.type === 'log') this.logger[notice.level](notice.fields, notice.words)
      else this.onNotice?.(notice)
    }
  }

  #takeUrgent(packed: unknown): void {
    const message = unpackThreadValue(packed) as UrgentMessage
    if (message.type === 'died') this.#died(unpackThreadValue(message.cause))
    else if (message.type === 'leads') this.onLeads?.(message.term)
    else this.receivers.get(message.to)?.(message)
  }

  #died(cause: unknown): void {
    if (this.ended.aborted) return
    this.failure = threadDied(cause)
    this.#end(this.failure)
    this.logger.error({ error: this.failure.message }, 'this peer or client failed and stops')
  }

  #end(error: SkeinError): void {
    this.channel.close(error)
    this.#ended.abort(error)
  }
}
