/**
 * The public `Queue` object, with which an app adds jobs, awaits their results and starts workers. It validates and encodes the
 * arguments in the app's process; the jobs themselves are stored by the managers.
 */
import { customAlphabet } from 'nanoid'
import { awaitStop } from '../../base/async/handler-group.js'
import { timerMaxMs } from '../../base/clock.js'
import { copyInput } from '../../base/copy.js'
import { batchError } from '../../base/errors.js'
import { setImmediate } from '../../base/timers.js'
import { rejectGenerator } from '../../base/user-code.js'
import { checkLongDeadline } from '../../control/client/calls.js'
import type { JobGraph } from '../../model/apps/job-flow.js'
import { transactionBytesMax } from '../../model/apps/kv.js'
import { jobsMax, jobsPerCommand, type NewJob } from '../../model/apps/queue.js'
import { passWarnings } from '../../model/call-warnings.js'
import { listenerOf } from '../../model/options.js'
import type { QueueSchedulePage } from '../../protocol/contract/apps/job-schedules.js'
import type { QueueEvent, QueueJob } from '../../protocol/contract/apps/queues.js'
import type { Subscription } from '../../protocol/contract/apps/topics.js'
import type { Call, CallHead } from '../../protocol/contract/call.js'
import { headOf, rejectUnknownOptions, sharedOptions } from '../../protocol/contract/call-options.js'
import type { Cluster } from '../../protocol/contract/cluster.js'
import { invalidOptionError, termsOf, unexpectedOptionError } from '../coordination/duty-options.js'
import { defaultStopMs } from '../coordination/graceful-stop.js'
import { holderOf, type LeaseProvider } from '../coordination/lease-provider.js'
import { subscribeToEvents } from './activity/event-stream.js'
import { JobAdder } from './adder.js'
import { countFitting } from './batch.js'
import { graphOf, preparedJob, type Wait, waitOf, weightOfGraph } from './graph.js'
import {
  bytesOfJob,
  defaultOptions,
  isReplacing,
  jobOptions,
  type KeyChanges,
  keyChangesOf,
  nameOf,
  newJobOf,
  numberOf,
  rejectMisplaced,
  tooLarge,
  weightOfKeys,
} from './input.js'
import { JobResults } from './results.js'
import { scheduledJobOptions, scheduleOf, scheduleOptions } from './schedules/request.js'
import { addChannel, traced } from './tracing.js'
import type { AddedJob, JobDefaults, JobKeys, Queue, QueueCall, QueueWorker, ResultOptions, WorkOptions } from './types.js'
import { JobWorker, type JobWorkerSettings } from './worker.js'

/**
 * Job ids have 82 random bits. A collision with any of a million retained jobs would drop the new job, so the 62 bits of skein's
 * other ids are too few.
 */
const newId = customAlphabet('0123456789abcdefghijklmnopqrstuvwxyz', 16)
const encodedPerTick = 10 * jobsPerCommand
const addOptions = [...jobOptions, 'checks', 'writes', ...sharedOptions]
const manyOptions = ['checks', 'writes', ...sharedOptions]
const preparedOptions = jobOptions.filter((option) => option !== 'replace')
const itemOptions = ['data', ...jobOptions]

/**
 * Returns a handle for the queue with this name. It makes no network call, because a queue is created with its first job.
 * @param cluster A peer, a client, or one of their namespaces
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION
 * @example
 * import { createQueue } from 'skein/queue'
 *
 * const mail = createQueue<{ to: string }>(cluster, 'mail')
 * mail.work(async ({ data }) => console.log(`sending to ${data.to}`), { concurrency: 10 })
 * await mail.add({ to: 'user@example.com' })
 */
export function createQueue<Data = unknown, Result = unknown>(
  cluster: Pick<Cluster, 'duties' | 'queues'>,
  name: string,
  jobDefaults: JobDefaults = {},
): Queue<Data, Result> {
  const defaults = copyInput(jobDefaults)
  const holder = holderOf(cluster)
  if (holder === undefined)
    throw invalidOptionError('createQueue', 'cluster', 'expected a peer or a client as the first argument; await it first')
  const label = `queue ${nameOf('createQueue', 'name', name)}`
  rejectUnknownOptions(label, defaults, defaultOptions)
  /** Called only to validate the defaults. */
  newJobOf(label, undefined, {}, defaults, 'id')
  const { queues } = cluster
  const adder = new JobAdder(holder.deps, name)
  const results = new JobResults(holder, name)
  const [addLabel, manyLabel, prepareLabel] = [`${label}: add`, `${label}: addMany`, `${label}: prepare`]
  const { namespace, caller } = holder.deps

  const result = async (id: string, version: number, o?: ResultOptions): Promise<Result> => {
    rejectUnknownOptions(`${label}: result`, o, ['signal', 'deadlineMs'], sharedOptions)
    checkLongDeadline(`${label}: result`, o?.deadlineMs)
    const timeoutMs = Math.min(o?.deadlineMs ?? 0, timerMaxMs)
    return (await results.of(nameOf(`${label}: result`, 'id', id), version, o?.signal, timeoutMs)) as Result
  }
  const warned = new Set<string>()
  /** Logs once for each state, because an app may rely on this for thousands of ids. */
  const warnOfEnded = (id: string, state: string, onWarning: QueueCall['onWarning']): void => {
    const message = `${label}: job ${id} was not added and will not run, because a ${state} job has its id; pass { replace: true } to add it anyway`
    if (onWarning !== undefined) passWarnings({ onWarning }, 'queue', { warning: message })
    else if (!warned.has(state)) {
      warned.add(state)
      holder.deps.logger.warn({ queue: name, id }, message)
    }
  }
  const warnOfFinished = (id: string, onWarning: QueueCall['onWarning']): void => {
    const message = `${label}: schedule ${id} has finished and adds no more jobs; to restart it, call unschedule first, or raise runsMax`
    if (onWarning !== undefined) passWarnings({ onWarning }, 'queue', { warning: message })
    else holder.deps.logger.warn({ queue: name, id }, message)
  }
  /** @param replaces One for each job. */
  const send = async (
    jobs: readonly NewJob[],
    replaces: readonly boolean[],
    { keys, graph }: { readonly keys?: KeyChanges | undefined; readonly graph?: JobGraph | undefined },
    head: CallHead,
    o: (QueueCall & { readonly isPart?: true }) | undefined,
  ) => {
    const [ofKeys, ofGraph] = [weightOfKeys(keys), weightOfGraph(graph)]
    const bytes = jobs.reduce((sum, job) => sum + bytesOfJob(job), ofKeys.bytes + ofGraph.bytes)
    const hint = graph ? 'split the graph, or give its jobs less data' : 'add less together with checks and writes'
    if (jobs.length > jobsPerCommand) throw tooLarge(label, 'jobs', jobs.length, jobsPerCommand, hint)
    if (bytes > transactionBytesMax) throw tooLarge(label, 'bytes', bytes, transactionBytesMax, hint)
    const isAlone = keys !== undefined || graph !== undefined || o?.requestId !== undefined
    const { onWarning } = listenerOf(o)
    // For each job, `news` has true if it was added, or else the state of the job that already has its id (false if unknown).
    const { news, version } = await adder.add({
      jobs,
      replaces,
      keys,
      graph,
      head,
      isAlone,
      isPart: o?.isPart === true,
      items: jobs.length + ofKeys.items + ofGraph.items,
      bytes,
    })
    return jobs.map(([id], at): AddedJob<Result> => {
      const state = news[at]
      const added = { queue: name, id, isNew: news[at] === true, result: (o?: ResultOptions) => result(id, version, o) }
      if (state === 'dead' || state === 'cancelled') warnOfEnded(id, state, onWarning)
      return typeof state === 'string' ? { ...added, existingState: state } : added
    })
  }

  const untraced: Pick<Queue<Data, Result>, 'add' | 'addMany'> = {
    async add(data, o) {
      // BullMQ's `add(name, data)` passes its data as the options.
      if (typeof data === 'string')
        rejectUnknownOptions(`${addLabel} (a job has no name, so the string is its data)`, o, addOptions)
      const head = headFor(addLabel, o, addOptions)
      const job = newJobOf(addLabel, data, o ?? {}, defaults, head.requestId)
      const graph = graphOf(addLabel, namespace, [waitOf(addLabel, o ?? {})])
      const [added] = await send([job], [isReplacing(addLabel, o ?? {})], { keys: keysOf(addLabel, o), graph }, head, o)
      return added as AddedJob<Result>
    },
    async addMany(items, o) {
      rejectMisplaced(manyLabel, o, jobOptions, (option) => `{ data, ${option} }`)
      const [head, keys] = [headFor(manyLabel, o, manyOptions), keysOf(manyLabel, o)]
      if (!Array.isArray(items as unknown)) throw unexpectedOptionError(manyLabel, 'jobs', 'expected an array of { data }', items)
      if (items.length > jobsMax) throw tooLarge(manyLabel, 'jobs', items.length, jobsMax, 'a cluster holds no more')
      const jobs: NewJob[] = []
      const replaces: boolean[] = []
      const waits: (Wait | undefined)[] = []
      // The app may change a long list while it is being encoded.
      const taken = items.length > encodedPerTick ? copyInput(items) : items
      for (const [at, item] of taken.entries()) {
        // Encoding a long list at once would keep this process from renewing its leases.
        if (at > 0 && at % encodedPerTick === 0) await setImmediate()
        const own = `${manyLabel}: jobs.${at}`
        if (typeof item !== 'object' || item === null || !('data' in item))
          throw unexpectedOptionError(own, 'data', 'expected { data }', item)
        rejectUnknownOptions(own, item, itemOptions)
        replaces.push(isReplacing(own, item))
        waits.push(waitOf(own, item))
        jobs.push(newJobOf(own, item.data, item, defaults, `${head.requestId}.${at}`))
      }
      const weights = jobs.map((job) => ({ items: 1, bytes: bytesOfJob(job) }))
      const graph = graphOf(manyLabel, namespace, waits)
      if (keys !== undefined || graph !== undefined || countFitting(weights) === jobs.length)
        return jobs.length === 0 && keys === undefined ? [] : await send(jobs, replaces, { keys, graph }, head, o)
      // The ids of the jobs make a repetition safe, so the parts need no request ids.
      const added: AddedJob<Result>[] = []
      while (added.length < jobs.length) {
        const part = jobs.slice(added.length, added.length + countFitting(weights, added.length))
        const partReplaces = replaces.slice(added.length, added.length + part.length)
        try {
          added.push(...(await send(part, partReplaces, {}, head, { ...listenerOf(o), isPart: true })))
        } catch (error) {
          throw batchError(manyLabel, added.length, jobs.length, error)
        }
      }
      return added
    },
  }
  /** Waits for a pending add of the same job. */
  const changeJob = async <O>(call: string, id: string, o: O, change: (o: O) => Promise<number>): Promise<boolean> => {
    const copy = copyInput(o)
    return (await adder.serially(nameOf(`${label}: ${call}`, 'id', id), () => change(copy))) > 0
  }

  return {
    name,
    add: (data, o) =>
      traced(
        addChannel,
        () => ({ queue: name, namespace, jobs: [{ ...o, data }] }),
        () => untraced.add(data, o),
      ),
    addMany: (jobs, o) =>
      traced(
        addChannel,
        () => ({ queue: name, namespace, jobs }),
        () => untraced.addMany(jobs, o),
      ),
    prepare(data, o) {
      rejectUnknownOptions(prepareLabel, o, preparedOptions)
      return preparedJob(namespace, name, newJobOf(prepareLabel, data, o ?? {}, defaults, newId()), waitOf(prepareLabel, o ?? {}))
    },
    result: (id, o) => result(id, 0, o),
    work: (handler, o) => startWorker(holder, name, handler, o),
    status: (o) => queues.get(name, o),
    get: (id, o) => queues.job(name, id, o) as Promise<QueueJob<Data, Result> | undefined>,
    list: (o) => queues.jobs(name, o),
    cancel: (id, o) => changeJob('cancel', id, o, (copy) => queues.cancel(name, [id], copy)),
    promote: (id, o) => changeJob('promote', id, o, (copy) => queues.promote(name, [id], copy)),
    remove: (id, o) => changeJob('remove', id, o, (copy) => queues.purge(name, { deadlineMs: 10_000, ...copy, ids: [id] })),
    retry: (o) => queues.retry(name, o),
    purge: (o) => queues.purge(name, o),
    pause: (o) => queues.pause(name, o),
    resume: (o) => queues.resume(name, o),
    configure: (settings, o) => queues.configure(name, settings, o),
    async schedule(id, data, o) {
      rejectMisplaced(`${label}: schedule`, o, scheduledJobOptions, (option) => `{ job: { ${option} } }`)
      const head = headOf(`${label}: schedule`, o, scheduleOptions)
      const request = scheduleOf(`${label}: schedule`, id, data, o ?? {}, defaults)
      const { onWarning } = listenerOf(o)
      const stored = await caller.call('queues.schedule', { queue: name, ...request }, head)
      if (stored.nextAt === undefined) warnOfFinished(id, onWarning)
      return { id, ...stored }
    },
    unschedule: (id, o) => queues.unschedule(name, id, o),
    schedules: (o) => queues.schedules(name, o) as Promise<QueueSchedulePage<Data>>,
    events(o) {
      rejectUnknownOptions(`${label}: events`, o, ['signal', 'onGap'])
      if (o?.onGap !== undefined && typeof o.onGap !== 'function')
        throw unexpectedOptionError(`${label}: events`, 'onGap', 'expected a function', o.onGap)
      return subscribeToEvents(holder, name, copyInput(o ?? {})) as Subscription<QueueEvent>
    },
  }
}

function headFor(label: string, o: QueueCall | undefined, known: readonly string[]): CallHead {
  if (typeof o === 'number') throw unexpectedOptionError(label, 'options', 'expected an object, such as { delayMs }', o)
  rejectUnknownOptions(label, o, known)
  const { requestId = newId(), deadlineMs, signal } = o ?? {}
  return headOf(label, { requestId, deadlineMs, signal } as Call)
}

function keysOf(label: string, o: JobKeys | undefined): KeyChanges | undefined {
  return o?.checks === undefined && o?.writes === undefined ? undefined : keyChangesOf(label, o)
}

function startWorker(
  holder: LeaseProvider,
  queue: string,
  handler: JobWorkerSettings['handler'],
  o: WorkOptions<never> | undefined,
): QueueWorker {
  const label = `queue ${queue}: work`
  if (typeof handler !== 'function') throw unexpectedOptionError(label, 'handler', 'expected a function', handler)
  if (typeof o === 'number') throw unexpectedOptionError(label, 'options', 'expected an object, such as { concurrency }', o)
  rejectUnknownOptions(label, o, ['concurrency', 'prefetch', 'leaseMs', 'stopMs', 'onFailed'])
  const onFailed = o?.onFailed
  if (onFailed !== undefined && typeof onFailed !== 'function')
    throw unexpectedOptionError(label, 'onFailed', 'expected a function', onFailed)
  rejectGenerator(`${label}: handler`, handler)
  const concurrency = numberOf(label, 'concurrency', o?.concurrency, 1)
  const prefetch = numberOf(label, 'prefetch', o?.prefetch, 0)
  const stopMs = o?.stopMs === undefined ? undefined : numberOf(label, 'stopMs', o.stopMs, defaultStopMs)
  const lease = termsOf(label, o?.leaseMs === undefined ? {} : { leaseMs: o.leaseMs })
  const worker = new JobWorker(holder, { queue, handler, onFailed, concurrency, prefetch, lease, stopMs })
  worker.start()
  const stop: QueueWorker['stop'] = async (input) => {
    // As a listener, `stop` receives the name of a signal or an event, which are not options.
    const isListener = input instanceof Event || (typeof input === 'string' && /^SIG[A-Z\d]+$/.test(input))
    const o = isListener ? undefined : input
    rejectUnknownOptions(`queue ${queue}: stop`, o, ['timeoutMs'])
    const withinMs = o?.timeoutMs === 0 ? 0 : numberOf(`queue ${queue}: stop`, 'timeoutMs', o?.timeoutMs, stopMs ?? defaultStopMs)
    await awaitStop(worker.stop(withinMs), [worker.handlers])
  }
  return { stop, [Symbol.asyncDispose]: () => stop() }
}
