/**
 * Awaits the results of one queue's jobs. Waits that begin together share a stream. A wait never joins an open stream, because
 * the result of an earlier job with its id may already be on the way.
 */

import { whenAborted } from '../../base/async/abort.js'
import { abortedError, SkeinError } from '../../base/errors.js'
import { unpackData } from '../../base/wire/app-data.js'
import type { JobEnding } from '../../protocol/contract/apps/job-flows.js'
import { awaitedIdsMax } from '../../protocol/contract/apps/queues.js'
import { callClockOf } from '../coordination/deps.js'
import { followStream } from '../coordination/follow.js'
import type { LeaseProvider } from '../coordination/lease-provider.js'
import { afterMicrotasks } from './batch.js'

interface Wait {
  readonly id: string
  /** The log index of the caller's add, which distinguishes jobs that reuse an id. 0 if it is unknown. */
  readonly version: number
  stream?: Stream
  resolve(result: unknown): void
  reject(error: unknown): void
}

interface Stream {
  /** By id. */
  readonly waits: Map<string, Set<Wait>>
  size: number
  readonly over: AbortController
}

/** Beyond this many streams, the smaller half is merged. A link has capacity for about a thousand calls and streams. */
const streamsMax = 32

export class JobResults {
  readonly #holder: LeaseProvider
  readonly #queue: string
  readonly #streams = new Set<Stream>()
  readonly #unsent = new Set<Wait>()

  constructor(holder: LeaseProvider, queue: string) {
    this.#holder = holder
    this.#queue = queue
  }

  /** @param timeoutMs 0 for no limit. */
  of(id: string, version: number, signal: AbortSignal | undefined, timeoutMs: number): Promise<unknown> {
    const label = `queue ${this.#queue}: job ${id}`
    const undo: (() => void)[] = []
    return new Promise((resolve, reject) => {
      const wait: Wait = { id, version, resolve, reject }
      if (this.#unsent.add(wait).size === 1) afterMicrotasks(() => this.#send())
      const giveUp = (error: SkeinError): void => {
        this.#end(wait)
        reject(error)
      }
      const aborted = () => abortedError('result', `${label}: aborted`, signal?.reason)
      const late = () =>
        new SkeinError('ERR_SKEIN_TIMEOUT', `${label}: not finished within ${timeoutMs} ms`, { what: 'result', timeoutMs })
      undo.push(whenAborted(signal, () => giveUp(aborted())))
      if (timeoutMs > 0) undo.push(callClockOf(this.#holder.deps).after(timeoutMs, () => giveUp(late())))
    }).finally(() => {
      for (const each of undo) each()
    })
  }

  #send(): void {
    const waits = [...this.#unsent]
    this.#unsent.clear()
    if (this.#streams.size >= streamsMax) {
      const small = [...this.#streams].sort((a, b) => a.size - b.size).slice(0, streamsMax / 2)
      for (const stream of small.filter(({ size }) => size < awaitedIdsMax / 2)) {
        waits.push(...waitsOf(stream))
        this.#close(stream)
      }
    }
    while (waits.length > 0) void this.#follow(waits.splice(0, awaitedIdsMax))
  }

  async #follow(waits: readonly Wait[]): Promise<void> {
    const [{ deps, stopped }, queue] = [this.#holder, this.#queue]
    const stream: Stream = { waits: new Map(), size: waits.length, over: new AbortController() }
    this.#streams.add(stream)
    for (const wait of waits) {
      wait.stream = stream
      stream.waits.set(wait.id, (stream.waits.get(wait.id) ?? new Set<Wait>()).add(wait))
    }
    const fail = (error: unknown): void => {
      for (const wait of waitsOf(stream)) wait.reject(error)
      this.#close(stream)
    }
    const open = (signal: AbortSignal) => {
      const left = waitsOf(stream)
      const request = { queue, ids: left.map(({ id }) => id), versions: left.map(({ version }) => version) }
      return deps.caller.stream('queues.results', request, signal)
    }
    const unlisten = whenAborted(stopped, () => fail(stopped.reason))
    await followStream(deps, stream.over.signal, open, (endings) => {
      for (const ending of endings) this.#deliver(stream, ending)
    }).catch(fail)
    unlisten()
  }

  #deliver(stream: Stream, ending: JobEnding): void {
    for (const wait of stream.waits.get(ending.id) ?? []) {
      if (ending.version !== undefined && ending.version !== wait.version) continue
      this.#end(wait)
      try {
        wait.resolve(resultOf(this.#queue, ending))
      } catch (error) {
        wait.reject(error)
      }
    }
  }

  #end(wait: Wait): void {
    const { id, stream } = wait
    this.#unsent.delete(wait)
    if (stream?.waits.get(id)?.delete(wait) && --stream.size === 0) this.#close(stream)
  }

  #close(stream: Stream): void {
    this.#streams.delete(stream)
    stream.waits.clear()
    stream.over.abort('over')
  }
}

function waitsOf({ waits }: Stream): readonly Wait[] {
  return [...waits.values()].flatMap((ofId) => [...ofId])
}

export function resultOf(queue: string, { id, state, result, error, stack }: JobEnding): unknown {
  if (state === 'completed' && error === undefined) return unpackData(result)
  const label = `queue ${queue}: job ${id}`
  if (state === 'cancelled') throw new SkeinError('ERR_SKEIN_JOB_CANCELLED', `${label} was cancelled`, { queue, id })
  if (state === 'dead') {
    const options = stack === undefined ? undefined : { cause: Object.assign(new Error(error), { stack }) }
    throw new SkeinError('ERR_SKEIN_JOB_FAILED', `${label} has failed for good: ${error}`, { queue, id }, options)
  }
  if (state === 'completed')
    throw new SkeinError('ERR_SKEIN_PRECONDITION', `${label} was completed, but without its ${error}`, {
      what: 'result',
      reason: 'result-lost',
    })
  const message = `${label} was never added, was removed, or is no longer retained; see keepCompleted and keepMs`
  throw new SkeinError('ERR_SKEIN_NOT_FOUND', message, { kind: 'job', ref: id })
}
