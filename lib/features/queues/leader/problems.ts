/**
 * Reports problems of job queues in `skein status`: dead (dead-letter) jobs, stuck flows and groups, hung or blocking handlers, schedules that add no
 * jobs, and jobs that no worker takes. Pure.
 */

import { type FoundProblem, type ProblemContext, pluralize } from '../../../control/manager/problem-context.js'
import {
  closedBecause,
  headOf,
  type ProblemOutcome,
  recovered,
  unknownBecause,
} from '../../../control/manager/problem-outcome.js'
import { partsOfJobKey, progressOfDependency } from '../../../model/apps/job-flow.js'
import { nameKey } from '../../../model/apps/lease.js'
import { isFinished, type QueueRecord } from '../../../model/apps/queue.js'
import { autoscaleDefaults } from '../../../model/spec/autoscale.js'
import { inNamespace, namespaceOf, qualifiedName } from '../../../model/tenants/namespace.js'
import { shareOfQueueStorage } from '../../../protocol/store/resources/queue/capacity.js'
import { findFullStorage } from './full-storage.js'
import { oldestBlockedMs } from './present.js'

/** Dead jobs are never evicted, so the problem escalates while most of the storage is still free. */
const deadShareMax = 0.25
/** Workers are absent for a shorter time during an election or a restart. */
const absentMs = 10_000
/** Time for an aborted handler to clean up. */
const hungMs = 30_000
/** A schedule with a short interval skips a few times whenever one job is slow. */
const skippingMs = 30_000
/** As in the shipped alert. */
const behindGroupMs = 600_000

export const queueProblems = {
  finders: [findQueues, findFullStorage],
  endings: { queue: endOfQueue, jobStorage: () => recovered },
}

export function* findQueues(context: ProblemContext): Generator<FoundProblem> {
  for (const queue of context.view.queues.all())
    yield* [
      ofDeadJobs,
      ofFailedDependencies,
      ofStuckGroup,
      ofHungHandlers,
      ofBlockedWorker,
      ofDelayedSchedules,
      ofSkippingSchedules,
      ofNoWorker,
    ].flatMap((find) => find(context, queue) ?? [])
}

function ofDeadJobs({ view }: ProblemContext, queue: QueueRecord): FoundProblem | undefined {
  const index = view.queues.index(nameKey(queue))
  const [oldest, name] = [index.first('dead'), asArgument(queue)]
  if (oldest === undefined) return undefined
  const jobs = index.count('dead')
  const share = shareOfQueueStorage(view, queue.namespace, { jobs, bytes: index.deadBytes })
  // A viewer reads the problems, but may not read jobs. So the entry quotes neither an id nor an error.
  return {
    ...commonFields(queue, 'dead', `has ${pluralize(jobs, 'dead job')}`),
    detail: 'a dead job has used up its attempts, or kept losing its worker',
    ...(share >= deadShareMax && {
      severity: 'critical',
      outage: false,
      detail: `they take ${Math.min(100, Math.floor(100 * share))}% of the storage for jobs, and new jobs are rejected once it is full; the setting keepDead limits them`,
    }),
    remedy: `skein queue jobs ${name} --state dead shows the errors; then run skein queue retry ${name}, or skein queue purge ${name} --state dead`,
    sinceMs: oldest.atMs,
  }
}

function ofFailedDependencies({ view: { queues } }: ProblemContext, queue: QueueRecord): FoundProblem | undefined {
  const key = nameKey(queue)
  const stuck = [...queues.dependencies.stuckIn(key)]
    .flatMap(({ id }) => queues.index(key).get(id) ?? [])
    .filter(({ flow }) => flow?.isHeld)
  if (stuck.length === 0) return undefined
  const oldest = stuck.reduce((a, b) => (b.seq < a.seq ? b : a))
  const [cause = ''] =
    oldest.flow?.after.find(([each, ignores]) => !ignores && progressOfDependency(queues.job(each)) === 'failed') ?? []
  const { name } = partsOfJobKey(cause)
  const state = queues.job(cause)?.state
  return {
    ...commonFields(queue, 'dependencies', `has ${pluralize(stuck.length, 'job')} blocked by a failed dependency`),
    detail: `${stuck.length === 1 ? 'it' : 'the oldest'} waits for a ${state} job of queue ${name}`,
    remedy: `skein queue jobs ${asArgument({ name })} --state ${state} lists it; resume the flow with skein queue retry ${asArgument({ name })} ID, or cancel the blocked jobs`,
  }
}

function ofStuckGroup({ view, nowMs }: ProblemContext, queue: QueueRecord): FoundProblem | undefined {
  const name = asArgument(queue)
  const isStuck = oldestBlockedMs(view.queues.index(nameKey(queue)), nowMs) >= behindGroupMs
  if (queue.isPaused || !isStuck) return undefined
  return {
    ...commonFields(queue, 'groups', 'has jobs that are stuck behind their group'),
    detail: 'they have been due for over ten minutes; the first job of a group hangs or is delayed, or the group cannot keep up',
    remedy: `skein queue jobs ${name} shows the groups; if a job hangs, run skein queue cancel ${name} ID --force, and give such jobs a timeoutMs`,
  }
}

function ofHungHandlers({ view, nowMs }: ProblemContext, queue: QueueRecord): FoundProblem | undefined {
  const { revoked } = view.queues.index(nameKey(queue))
  const name = asArgument(queue)
  const hung = [...revoked].filter(({ hold }) => nowMs - (hold?.revokedAtMs ?? nowMs) >= hungMs)
  if (hung.length === 0) return undefined
  return {
    ...commonFields(queue, 'hung', `still runs ${pluralize(hung.length, 'cancelled or replaced job')}`),
    detail: 'a handler ignores its signal, and its group and its replacement wait for it',
    remedy: `skein queue jobs ${name} --state active shows the node; restart that worker, or run skein queue cancel ${name} ID --force`,
  }
}

function ofBlockedWorker({ hasBlockedWorker }: ProblemContext, queue: QueueRecord): FoundProblem | undefined {
  if (!hasBlockedWorker(nameKey(queue))) return undefined
  return {
    ...commonFields(queue, 'blocked', 'has a worker that blocks its event loop'),
    detail: 'the worker could not renew its lease during a job, so jobs may run twice',
    remedy: 'pass thread: true to createPeer or connect in that app',
  }
}

function ofDelayedSchedules({ view }: ProblemContext, queue: QueueRecord): FoundProblem | undefined {
  const delayed = view.queues.schedules.delayedOf(nameKey(queue))
  const [first] = delayed ?? []
  if (delayed === undefined || first === undefined) return undefined
  const found = commonFields(queue, 'schedules', `cannot add the jobs of ${pluralize(delayed.size, 'schedule')}`)
  if (first.delay?.reason === 'timezone')
    return {
      ...found,
      detail: "the leader's Node does not know a time zone",
      remedy: 'run the same Node version on all managers',
    }
  const raise = queue.namespace === undefined ? '' : ", or ask the cluster's admin to raise the quotas queueJobs and queueBytes"
  return {
    ...found,
    detail: 'the storage for jobs is full; each schedule adds one job once there is room',
    remedy: `skein queue ls shows the jobs; add workers, or remove jobs with skein queue purge QUEUE --state STATE${raise}`,
  }
}

function ofSkippingSchedules({ view, nowMs }: ProblemContext, queue: QueueRecord): FoundProblem | undefined {
  if (queue.isPaused) return undefined
  const [key, name] = [nameKey(queue), asArgument(queue)]
  const skipping = [...view.queues.schedules.skippingOf(key)].filter(({ lastJob = '' }) => {
    const job = view.queues.index(key).get(lastJob)
    return job !== undefined && (!isFinished(job) || job.hold !== undefined) && nowMs - job.addedAtMs >= skippingMs
  })
  if (skipping.length === 0) return undefined
  return {
    ...commonFields(queue, 'skips', `keeps skipping the jobs of ${pluralize(skipping.length, 'schedule')}`),
    detail: 'a schedule adds no job until its previous job has finished',
    remedy: `skein queue jobs ${name} shows the unfinished jobs; if one hangs, run skein queue cancel ${name} ID --force, and set job.timeoutMs in its schedule`,
  }
}

function ofNoWorker({ view, workersOf }: ProblemContext, queue: QueueRecord): FoundProblem | undefined {
  const key = nameKey(queue)
  const waiting = view.queues.index(key).count('waiting')
  if (waiting === 0 || queue.isPaused || workersOf(key) !== 0) return undefined
  const { spec: scaled, stopped } =
    [...view.servicesIn(namespaceOf(queue))].find(({ spec }) => spec.autoscale?.queue?.name === queue.name) ?? {}
  if (stopped) return undefined
  const start = scaled
    ? `check that the tasks of ${scaled.name} call work() on this queue`
    : 'start a process that calls work() on it'
  return {
    ...commonFields(queue, 'workers', 'has no worker'),
    detail: `${pluralize(waiting, 'job')} ${waiting === 1 ? 'waits' : 'wait'}`,
    remedy: `${start}; if the jobs are meant to wait, run skein queue pause ${asArgument(queue)}`,
    graceMs: scaled ? Math.max(absentMs, scaled.autoscale?.wakeTimeoutMs ?? autoscaleDefaults.wakeTimeoutMs) : absentMs,
  }
}

/** Decides how a problem that is no longer detected has ended. */
function endOfQueue({ view, workersOf }: ProblemContext, subject: string): ProblemOutcome {
  const [what, path] = headOf(subject)
  const [namespace, name] = headOf(path)
  const key = nameKey({ ...inNamespace(namespace), name })
  const [queue, workers] = [view.queues.record(key), workersOf(key)]
  if (queue === undefined) return closedBecause('the queue was removed')
  if (what === 'dead') return closedBecause('its dead jobs were retried or deleted')
  if (what === 'dependencies')
    return closedBecause('the dependencies were retried, or the blocked jobs were cancelled or deleted')
  if (what === 'groups')
    return closedBecause(queue.isPaused ? 'the queue was paused' : 'those jobs have started, or were cancelled or deleted')
  if (what === 'hung') return closedBecause('those handlers have finished, or were abandoned')
  if (what === 'schedules') return closedBecause('those schedules have added their jobs, or were removed')
  if (what === 'skips')
    return closedBecause(queue.isPaused ? 'the queue was paused' : 'those jobs have finished, or their schedules were changed')
  if (workers === undefined) return unknownBecause('only the leader knows the workers')
  if (what === 'blocked') return closedBecause('no connected worker has lost its lease that way for ten minutes')
  return workers > 0 ? recovered : closedBecause(queue.isPaused ? 'the queue was paused' : 'no job waits any more')
}

function commonFields(queue: QueueRecord, what: string, message: string) {
  const [scope, title] = [namespaceOf(queue), `Queue ${qualifiedName(queue, queue.name)} ${message}`]
  return { id: `queue/${what}/${scope}/${queue.name}`, kind: 'queue', severity: 'warning', title, scope } as const
}

/** A remedy may be pasted into a shell. */
function asArgument({ name }: Pick<QueueRecord, 'name'>): string {
  return /^\w[-\w.:/]*$/.test(name) ? name : 'NAME'
}
