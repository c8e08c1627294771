/**
 * The client side of an attached one-off job, like `docker run -i`. The job's task waits in `starting` until the caller attaches.
 * Input and output are then streamed until it exits.
 */

import { pause } from '../../base/pause.js'
import { isTerminal } from '../../model/tasks/task.js'
import type { JobEvent, JobExit, JobStreams } from '../../protocol/contract/jobs.js'
import type { Service } from '../../protocol/contract/service-state.js'
import type { Task } from '../../protocol/contract/tasks.js'
import type { ClientCalls } from './calls.js'
import { channelTo } from './task-channel.js'

type RunCalls = Pick<ClientCalls, 'caller' | 'call' | 'clock'>
type Stream = 'stdout' | 'stderr'

/** Most tasks start within a second, but a pull can take minutes. */
const pollMs = { first: 25, max: 500 }
/** How long to wait for a dependency that is unhealthy or keeps failing. */
const stuckMsMax = 30_000
/** A longer unfinished line is emitted in parts. Task logs have the same limit. */
const lineCharsMax = 16 * 1024

export async function* attachedOutputOf(
  calls: RunCalls,
  job: Service,
  { input, onOutput, signal }: JobStreams & { readonly signal?: AbortSignal | undefined },
): AsyncGenerator<JobEvent, JobExit> {
  const task = await awaitTask(calls, job, signal, ({ observed }) => observed === 'starting' || isTerminal(observed))
  // Only an exit event has `type`: the job failed before a task started.
  if ('type' in task) return task
  if (isTerminal(task.observed)) return exitOf(task)
  const lines = new LineSplitter(task, calls)
  const request = { type: 'attach', hasInput: input !== undefined } as const
  for await (const response of channelTo(calls, { name: 'jobs.run', ref: task.id, request, input, signal })) {
    if (response.type !== 'output') continue
    if (onOutput === undefined) yield* lines.push(response.stream, response.data)
    else await onOutput(response.stream, response.data)
  }
  yield* lines.end()
  // Only the task's stored state shows whether the command finished or was stopped by its node. `away` means that the node is
  // down, so no final state may arrive.
  const ended = await awaitTask(calls, job, signal, ({ id, observed, away }) => id === task.id && (away || isTerminal(observed)))
  return 'type' in ended ? ended : exitOf(ended)
}

/**
 * Polls until one of the job's tasks matches `isAwaited`. Returns an exit event instead if the job fails first, for example
 * because a dependency failed.
 */
async function awaitTask(
  { call, clock }: RunCalls,
  job: Service,
  signal: AbortSignal | undefined,
  isAwaited: (task: Task) => boolean,
): Promise<Task | JobExit> {
  const o = { signal, deadlineMs: 60_000 }
  let lastNotStuckMs = clock.now()
  for (let waitMs = pollMs.first; ; waitMs = Math.min(waitMs * 1.5, pollMs.max)) {
    const { job: status, gate, why = 'failed' } = await call('services.get', { ref: job.id }, o)
    const { items } = await call('tasks.list', { service: job.id }, o)
    const task = items.find(isAwaited)
    if (task !== undefined) return task
    if (status?.exitCode !== undefined) return { type: 'exit', exitCode: status.exitCode || 1, why }
    // `gate` is the status of the job's wait for the services that it depends on.
    if (gate?.state !== 'stuck') lastNotStuckMs = clock.now()
    else if (clock.now() - lastNotStuckMs > stuckMsMax) return { type: 'exit', exitCode: 1, why }
    await pause(clock, waitMs, signal)
  }
}

function exitOf({ observed, exitCode, why }: Task): JobExit {
  return { type: 'exit', exitCode: observed === 'complete' ? 0 : exitCode || 1, why }
}

/** Splits output chunks into line events, for a caller without `onOutput`. */
class LineSplitter {
  readonly #task: Task
  readonly #calls: RunCalls
  readonly #decoders = { stdout: new TextDecoder(), stderr: new TextDecoder() }
  readonly #partialLines = { stdout: '', stderr: '' }

  constructor(task: Task, calls: RunCalls) {
    this.#task = task
    this.#calls = calls
  }

  *push(stream: Stream, data: Uint8Array): Generator<JobEvent> {
    const texts = (this.#partialLines[stream] + this.#decoders[stream].decode(data, { stream: true })).split('\n')
    const rest = texts.pop() ?? ''
    this.#partialLines[stream] = rest.length > lineCharsMax ? '' : rest
    for (const text of texts) yield this.#line(stream, text)
    if (rest.length > lineCharsMax) yield { ...this.#line(stream, rest), continues: true }
  }

  *end(): Generator<JobEvent> {
    for (const stream of ['stdout', 'stderr'] as const) {
      const rest = this.#partialLines[stream] + this.#decoders[stream].decode()
      if (rest !== '') yield this.#line(stream, rest)
    }
  }

  #line(stream: Stream, text: string) {
    const { id, nodeName = '' } = this.#task
    return { type: 'output', task: id, node: nodeName, stream, at: new Date(this.#calls.clock.wallMs()), text } as const
  }
}
