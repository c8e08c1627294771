/**
 * Sends the jobs of `queue.add` from the app's process to the leader. Only one RPC is in flight at a time, which keeps the jobs
 * in order, and those added meanwhile are batched into the next. Consecutive additions also share one Raft command where they
 * can; if it is rejected, each is retried alone.
 */

import { whenAborted } from '../../base/async/abort.js'
import { abortedError, isSkeinError, SkeinError } from '../../base/errors.js'
import { makeId } from '../../base/ids.js'
import type { JobGraph } from '../../model/apps/job-flow.js'
import type { NewJob, QueueJobState } from '../../model/apps/queue.js'
import type { CallHead } from '../../protocol/contract/call.js'
import type { MethodResult } from '../../protocol/contract/control.js'
import { callClockOf, type HolderDeps } from '../coordination/deps.js'
import { afterMicrotasks, countFitting } from './batch.js'
import type { KeyChanges, RequestWeight } from './input.js'

/** The jobs and kv changes of one call, which are applied atomically. */
export interface JobAddition extends RequestWeight {
  readonly jobs: readonly NewJob[]
  /** For each job, whether it replaces an existing job with the same id. */
  readonly replaces: readonly boolean[]
  readonly keys: KeyChanges | undefined
  readonly graph: JobGraph | undefined
  readonly head: CallHead
  /** True if it needs a command of its own, because it has kv changes, a graph or a request id that the app chose. */
  readonly isAlone: boolean
  /** True for one of several parts of a long list, which share their call's request id. */
  readonly isPart: boolean
}

/** True for a new job, or else the state of the job that has its id. False if that is not known. */
type JobAddOutcome = boolean | QueueJobState

interface Added {
  /** One for each job. */
  readonly news: readonly JobAddOutcome[]
  /** The index of the command, or 0 from a manager that does not report it. */
  readonly version: number
}

interface PendingAddition extends RequestWeight {
  readonly addition: JobAddition
  readonly endMs: number
  /** The removals of its ids that the app began earlier, and that have not settled. */
  after: readonly Promise<unknown>[]
  isAlone: boolean
  /** It was sent under its call's request id, so the cluster recognises a retry. */
  hasOwnId?: boolean
  state: 'unsent' | 'sent' | 'settled'
  settle(outcome: Added | { readonly error: unknown }): void
}

export class JobAdder {
  readonly #deps: HolderDeps
  readonly #queue: string
  /** The latest unsettled call of each kind, by the job's id. */
  readonly #additions = new Map<string, Promise<unknown>>()
  readonly #removals = new Map<string, Promise<unknown>>()
  #pending: PendingAddition[] = []
  #isSending = false

  constructor(deps: HolderDeps, queue: string) {
    this.#deps = { ...deps, clock: callClockOf(deps) }
    this.#queue = queue
  }

  add(addition: JobAddition): Promise<Added> {
    const ids = addition.jobs.map(([id]) => id)
    const after = this.#removals.size === 0 ? [] : ids.flatMap((id) => this.#removals.get(id) ?? [])
    return tracked(this.#additions, ids, this.#enqueue(addition, after))
  }

  /** Removes, cancels or promotes a job after the earlier additions of its id, and before the later ones. */
  serially<T>(id: string, remove: () => Promise<T>): Promise<T> {
    return tracked(this.#removals, [id], this.#additions.get(id)?.then(remove, remove) ?? remove())
  }

  #enqueue(addition: JobAddition, after: PendingAddition['after']): Promise<Added> {
    const { clock } = this.#deps
    const { items, bytes, isAlone, head } = addition
    return new Promise((resolve, reject) => {
      let unlisten: (() => void) | undefined
      const settle: PendingAddition['settle'] = (outcome) => {
        pending.state = 'settled'
        cancel()
        unlisten?.()
        if ('news' in outcome) resolve(outcome)
        else reject(outcome.error)
      }
      const endMs = clock.now() + head.deadlineMs
      const pending: PendingAddition = { addition, items, bytes, isAlone, endMs, after, state: 'unsent', settle }
      const cancel = clock.after(head.deadlineMs, () => settle({ error: this.#timeoutError(pending) }))
      if (head.signal !== undefined) unlisten = whenAborted(head.signal, () => settle({ error: this.#abortedError(head) }))
      if (after.length > 0) void Promise.allSettled(after).then(() => (pending.after = []))
      this.#pending.push(pending)
      if (this.#isSending) return
      this.#isSending = true
      afterMicrotasks(() => void this.#sendAll())
    })
  }

  async #sendAll(): Promise<void> {
    const { after } = this.#pending[0] as PendingAddition
    if (after.length > 0) await Promise.allSettled(after)
    const batch = this.#pending.splice(0, this.#nextBatchLength()).filter(({ state }) => state === 'unsent')
    if (batch.length > 0) await this.#send(batch)
    // Callers that have just been resolved may add more jobs. Waiting for their microtasks lets those join the next batch.
    if (this.#pending.length > 0) afterMicrotasks(() => void this.#sendAll())
    else this.#isSending = false
  }

  /** How many pending additions go into the next call. */
  #nextBatchLength(): number {
    const next = this.#pending.slice(0, countFitting(this.#pending))
    const waitingAt = next.findIndex(({ after }) => after.length > 0)
    return waitingAt < 0 ? next.length : waitingAt
  }

  async #send(batch: readonly PendingAddition[]): Promise<void> {
    const { caller, clock, random } = this.#deps
    const commands = commandsOf(batch)
    const entries = commands.map((parts) => {
      const first = parts[0] as PendingAddition
      const { head, keys, graph, isPart } = first.addition
      first.hasOwnId = parts.length === 1 && !isPart
      const jobs = parts.flatMap(({ addition }) => addition.jobs)
      const replace = positionsToReplace(parts)
      return {
        requestId: first.hasOwnId ? head.requestId : makeId(random),
        jobs,
        ...(keys && { keys }),
        ...(graph && { graph }),
        ...(replace && { replace }),
      }
    })
    for (const pending of batch) pending.state = 'sent'
    const deadlineMs = Math.max(1, Math.max(...batch.map(({ endMs }) => endMs)) - clock.now())
    try {
      const responses = await caller.call(
        'queues.add',
        { queue: this.#queue, entries },
        { requestId: makeId(random), deadlineMs },
      )
      const again = commands.flatMap((parts, at) => deliver(parts, responses[at] as MethodResult<'queues.add'>[number]))
      if (again.length > 0) this.#pending = [...again, ...this.#pending]
    } catch (error) {
      const isOpen = isSkeinError(error, 'ERR_SKEIN_OUTCOME_UNKNOWN')
      for (const pending of batch) pending.settle({ error: isOpen ? this.#outcomeUnknownError(pending, error) : error })
    }
  }

  #timeoutError(pending: PendingAddition): SkeinError {
    if (pending.state === 'sent') return this.#outcomeUnknownError(pending)
    const timeoutMs = pending.addition.head.deadlineMs
    const message = `queue ${this.#queue}: add: earlier jobs were still being sent after ${timeoutMs} ms; nothing was added`
    return new SkeinError('ERR_SKEIN_TIMEOUT', message, { what: 'queues.add', timeoutMs })
  }

  #outcomeUnknownError({ addition, hasOwnId }: PendingAddition, cause?: unknown): SkeinError {
    const { requestId } = addition.head
    // Otherwise the retry is recognised only by the ids of its jobs, which derive from the request id.
    const limit = hasOwnId ? '' : ' while the queue retains the job. Later, a retry may apply it twice; so retry at once'
    const message = `queue ${this.#queue}: add: no response came; it may have happened. A retry with requestId ${requestId} is safe${limit}`
    return new SkeinError('ERR_SKEIN_OUTCOME_UNKNOWN', message, { requestId }, { cause })
  }

  #abortedError({ signal }: CallHead): SkeinError {
    const cause: unknown = signal?.reason
    return abortedError('queues.add', `queue ${this.#queue}: add: aborted`, cause)
  }
}

/** Lists a call under its ids until it has settled. */
function tracked<T>(calls: Map<string, Promise<unknown>>, ids: readonly string[], call: Promise<T>): Promise<T> {
  const forget = (): void => {
    for (const id of ids) if (calls.get(id) === call) calls.delete(id)
  }
  for (const id of ids) calls.set(id, call)
  call.then(forget, forget)
  return call
}

function positionsToReplace(parts: readonly PendingAddition[]): readonly number[] | undefined {
  if (!parts.some(({ addition }) => addition.replaces.includes(true))) return undefined
  return parts.flatMap(({ addition }) => addition.replaces).flatMap((replaces, at) => (replaces ? at : []))
}

/** Groups consecutive additions into commands. One with `isAlone` gets its own. */
function commandsOf(batch: readonly PendingAddition[]): readonly (readonly PendingAddition[])[] {
  const commands: PendingAddition[][] = []
  for (const pending of batch) {
    const last = commands.at(-1)
    if (last === undefined || pending.isAlone || last[0]?.isAlone) commands.push([pending])
    else last.push(pending)
  }
  return commands
}

/**
 * Settles the additions of one command, and returns those to send again. When a shared command is rejected, some of its additions
 * may still succeed alone.
 */
function deliver(parts: readonly PendingAddition[], response: MethodResult<'queues.add'>[number]): readonly PendingAddition[] {
  if (!('code' in response)) {
    const last = response.at(-1)
    const version = typeof last === 'number' ? last : 0
    let at = 0
    for (const { addition, settle } of parts) {
      settle({ news: response.slice(at, at + addition.jobs.length) as JobAddOutcome[], version })
      at += addition.jobs.length
    }
    return []
  }
  if (parts.length === 1) parts[0]?.settle({ error: new SkeinError(response.code, response.message, response.detail) })
  return parts.filter(({ state }) => state === 'sent').map((part) => Object.assign(part, { isAlone: true, state: 'unsent' }))
}
