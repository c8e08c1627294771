/** Runs one-off jobs: creates a job, follows its output, and removes it. */

import { customAlphabet } from 'nanoid'
import { abortable } from '../../base/async/abort.js'
import { timerMaxMs } from '../../base/clock.js'
import { abortedError, isSkeinError, SkeinError } from '../../base/errors.js'
import { pause, settlesWithin } from '../../base/pause.js'
import { retryClassOf } from '../../base/retry.js'
import { oneOffLabel, stemLengthMax } from '../../model/spec/one-off.js'
import type { ServiceSpec } from '../../model/spec/service.js'
import { LogPosition } from '../../model/tasks/log-position.js'
import { invalidSpecError, plainData } from '../../model/validate.js'
import { headOf, invalidOption, rejectUnknownOptions, sharedOptions } from '../../protocol/contract/call-options.js'
import type { LogRequest } from '../../protocol/contract/insight/logs.js'
import type { JobEvent, JobExit, JobRun, JobRunOptions, JobSpec, Jobs } from '../../protocol/contract/jobs.js'
import type { Service } from '../../protocol/contract/service-state.js'
import { type ClientCalls, checkLongDeadline } from './calls.js'
import { startFailureOf } from './follow/start-failure.js'
import type { PlainServices } from './services.js'

interface JobsDeps extends Pick<ClientCalls, 'caller' | 'call' | 'clock' | 'warnings'> {
  readonly services: PlainServices
}

/** Half of Linux's size limit for one environment variable. */
const payloadBytesMax = 64 * 1024
const retryMs = 250
const startPollMs = 1_000
const suffix = customAlphabet('0123456789abcdefghijklmnopqrstuvwxyz', 8)

export const streamOptions = ['input', 'terminal', 'onOutput'] as const

export function jobsOver(deps: JobsDeps): Jobs {
  return { run: (spec, o = {}) => iterableRun(start(deps, spec, o)) }
}

/** Lets the caller iterate over a run without awaiting its start first. */
export function iterableRun(started: Promise<JobRun>): Promise<JobRun> & AsyncIterable<JobEvent> {
  return Object.assign(started, {
    async *[Symbol.asyncIterator]() {
      yield* await started
    },
  })
}

async function start(deps: JobsDeps, spec: JobSpec, o: JobRunOptions): Promise<JobRun> {
  /** Called only to validate the options. */
  headOf('jobs.run', o, ['payload', ...streamOptions])
  const { payload, input, terminal, onOutput, ...call } = o
  const isAttached = (input ?? terminal ?? onOutput) !== undefined
  const runSpec = runSpecOf(spec, payload)
  const job = await deps.services.create(isAttached ? attached(runSpec, o) : runSpec, call)
  let exit: JobExit | undefined
  async function* read(): AsyncGenerator<JobEvent> {
    const reading = new AbortController()
    // The reader of the output reports any lasting error.
    warnUnlessStarted(deps, job, o, reading.signal).catch(() => undefined)
    try {
      exit = yield* isAttached
        ? (await import('./attached-run.js')).attachedOutputOf(deps, job, o)
        : outputOf(deps, job, o.signal)
    } finally {
      reading.abort()
      // A failed removal must not hide the result. The leader removes the job later.
      await deps.services.remove(job.id, { wait: true, deadlineMs: 15_000 }).catch(() => {})
    }
    yield exit
  }
  const events = read()
  let ended: Promise<JobExit> | undefined
  const drain = async (): Promise<JobExit> => {
    for await (const event of events) if (event.type === 'exit') break
    if (exit === undefined) throw aborted(job, o.signal)
    return exit
  }
  return {
    id: job.id,
    name: job.name,
    [Symbol.asyncIterator]: () => events,
    async wait(limits) {
      rejectUnknownOptions('job.wait', limits, sharedOptions)
      const { signal, deadlineMs } = limits ?? {}
      checkLongDeadline('job.wait', deadlineMs)
      ended ??= drain()
      ended.catch(() => undefined) // every wait may have given up by then
      const waited = signal === undefined ? ended : abortable(ended, signal, 'job.wait')
      if (deadlineMs === undefined || (await settlesWithin(waited, deps.clock, Math.min(deadlineMs, timerMaxMs))))
        return await waited
      const message = `job ${job.name} has not finished after ${deadlineMs} ms, and continues`
      throw new SkeinError('ERR_SKEIN_TIMEOUT', message, { what: 'job', timeoutMs: deadlineMs })
    },
  }
}

/**
 * Warns if the job's task cannot start. A job that cannot be scheduled produces no output and never exits, so its caller would
 * wait without explanation.
 */
async function warnUnlessStarted(
  { call, clock, warnings }: JobsDeps,
  job: Service,
  o: JobRunOptions,
  signal: AbortSignal,
): Promise<void> {
  for (await pause(clock, startPollMs, signal); !signal.aborted; await pause(clock, startPollMs, signal)) {
    const { items } = await call('tasks.list', { service: job.id }, { signal })
    if (items.some(({ observed, exhausted }) => observed === 'running' || observed === 'complete' || exhausted)) return
    const text = startFailureOf(job, items, undefined)
    if (text !== undefined) return warnings.ofResult(text, 'task-start', o)
  }
}

/** Each run gets a name of its own, so that runs of one spec can overlap. `services.create` validates the rest. */
function runSpecOf(spec: JobSpec, payload: unknown): ServiceSpec {
  if (typeof spec?.task !== 'object' || spec.task === null) throw invalidSpecError('task', 'is missing; add it', undefined)
  const { name = 'job', mode = { job: {} }, task, labels, restart = { when: 'none' } } = spec
  if (mode?.job === undefined) throw invalidSpecError('mode', 'jobs.run expects { job }, or no mode for one task', undefined)
  if (mode.schedule !== undefined)
    throw invalidSpecError('mode.schedule', 'jobs.run runs a job now; use services.create', undefined)
  return {
    ...spec,
    name: typeof name === 'string' ? `${name.slice(0, stemLengthMax)}-run-${suffix()}` : name,
    labels: { ...labels, [oneOffLabel]: 'true' },
    mode,
    restart,
    task: payload === undefined ? task : { ...task, payload: payloadText(payload) },
  }
}

/** The input can be read only once, so the job is one task that is not retried. */
function attached(spec: ServiceSpec, { input, terminal, onOutput }: JobRunOptions): ServiceSpec {
  if (input !== undefined && typeof input?.[Symbol.asyncIterator] !== 'function')
    throw invalidOption('input', 'jobs.run: input: expected a stream, or another async iterable', undefined)
  if (onOutput !== undefined && typeof onOutput !== 'function')
    throw invalidOption('onOutput', 'jobs.run: onOutput: expected a function', undefined)
  const size = spec.mode?.job
  if (typeof size !== 'object' || (size.completions ?? size.parallel ?? 1) !== 1)
    throw invalidSpecError('mode.job', 'a job with input, terminal or onOutput has one task', undefined)
  if (spec.restart?.when !== 'none')
    throw invalidSpecError('restart', 'a job with input, terminal or onOutput is not retried', undefined)
  return { ...spec, task: { ...spec.task, attach: terminal === undefined ? {} : { terminal } } }
}

function payloadText(payload: unknown): string {
  if (payload instanceof Uint8Array)
    throw invalidSpecError('payload', 'expected text or JSON data; encode bytes as base64', undefined)
  const text = typeof payload === 'string' ? payload : JSON.stringify(plainData(payload, 'payload'))
  const size = Buffer.byteLength(text)
  if (size <= payloadBytesMax) return text
  const message = `payload: ${size} bytes, at most ${payloadBytesMax}; give larger data as a config`
  throw new SkeinError('ERR_SKEIN_TOO_LARGE', message, { what: 'payload', size, limit: payloadBytesMax })
}

/** Yields the output until the job has ended. After a leader change the output resumes without repeating a line. */
async function* outputOf(
  { caller, clock, services }: JobsDeps,
  service: Service,
  signal: AbortSignal | undefined,
): AsyncGenerator<JobEvent, JobExit> {
  const position = new LogPosition<LogRequest>({ service: service.id, follow: true, untilJobEnds: true })
  for (; !signal?.aborted; await pause(clock, retryMs, signal)) {
    let isComplete = false
    try {
      for await (const line of caller.stream('logs', position.request(), signal)) {
        if (position.isNew(line)) yield { type: 'output', ...line }
      }
      isComplete = true
    } catch (error) {
      // A lagging manager may not know the job yet. The read below finds out whether the job was removed.
      if (retryClassOf(error) === undefined && !isSkeinError(error, 'ERR_SKEIN_NOT_FOUND')) throw error
    }
    if (signal?.aborted) break
    const { job, why } = await services.get(service.id, { deadlineMs: 60_000, ...(signal && { signal }) })
    if (isComplete && job?.exitCode !== undefined) return { type: 'exit', exitCode: job.exitCode, why: why ?? 'finished' }
  }
  throw aborted(service, signal)
}

function aborted({ name }: Service, signal: AbortSignal | undefined): SkeinError<'ERR_SKEIN_ABORTED'> {
  return abortedError('jobs.run', `job ${name} was cancelled`, signal?.reason)
}
