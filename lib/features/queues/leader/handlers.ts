/**
 * The leader's RPC handlers for job queues. Each change to a job is a Raft command; progress and logs stay in the leader's
 * memory.
 * A worker listens on `queues.follow`, and calls `queues.exchange` to report finished jobs and take new ones. Its `turn`
 * identifies that exchange. To save a round trip, the leader may take jobs for a worker before it asks (an "early take").
 */

import type { ControlDeps } from '../../../control/manager/api/deps.js'
import type { CallContext, Handlers } from '../../../control/manager/api/handlers.js'
import { responsesOf } from '../../../control/manager/api/small-writes.js'
import { requestIdIn } from '../../../control/manager/api/visibility.js'
import { submissionOf } from '../../../control/manager/api/writer.js'
import { keyIn, nameKey } from '../../../model/apps/lease.js'
import { jobsPerCommand, type QueueJobState, type QueueRecord } from '../../../model/apps/queue.js'
import { inNamespace } from '../../../model/tenants/namespace.js'
import type { jobFlowMethods } from '../../../protocol/contract/apps/job-flows.js'
import type { queueMethods } from '../../../protocol/contract/apps/queues.js'
import type { MethodParams } from '../../../protocol/contract/control.js'
import { fingerprintsOf } from '../../../protocol/contract/fingerprint.js'
import type { Op } from '../../../protocol/store/command.js'
import { namespacesSeen } from '../../../protocol/store/resources/namespace/queries.js'
import { jobAsOf } from '../../../protocol/store/resources/queue/queries.js'
import { emptyQueue } from '../../../protocol/store/resources/queue/transitions.js'
import { transactionOps } from '../../kv/writes.js'
import type { BacklogHandover } from '../../topics/handover.js'
import type { JobActivity } from '../activity/job-activity.js'
import { pageOfJobs, presentFullJob, presentQueue, takenJob } from './present.js'
import { linksOf, pageOfDependencies } from './present-flows.js'
import type { QueueController } from './queue-controller.js'

export interface QueueDeps extends Pick<ControlDeps, 'clock' | 'leaderWaitMs' | 'leading' | 'linearizable' | 'store'> {
  /** @throws {SkeinError} ERR_SKEIN_NOT_LEADER */
  queueController(): QueueController
  readonly handover: Pick<BacklogHandover<JobActivity>, 'ready' | 'page'>
  status(): { readonly term: number }
}

type QueueOp = Extract<Op, { op: `queue.${string}`; queue: string }>

/** Blocked jobs go first, because removing the head of a group would let its next job start. */
const purgeOrder = ['blocked', 'waiting', 'delayed', 'completed', 'dead'] as const

/** Early takes are put back before these operations, so that a job that no worker has received does not count as active. */
const opsOnUnstartedJobs = new Set<QueueOp['op']>(['queue.purge', 'queue.cancel', 'queue.configure'])

export function queueHandlers(deps: QueueDeps): Handlers<keyof typeof queueMethods | keyof typeof jobFlowMethods> {
  const { store } = deps
  const submit = (op: QueueOp, context: CallContext) => {
    if (opsOnUnstartedJobs.has(op.op)) controller()?.workers.earlyTakes.withdrawFrom(keyIn(context.namespace, op.queue))
    return store.submit([{ ...op, ...inNamespace(context.namespace) }], submissionOf(context))
  }
  const indexOf = (queue: string, { namespace }: CallContext) => store.view().queues.index(keyIn(namespace, queue))
  const controller = () => (deps.leading() ? deps.queueController() : undefined)
  const present = (record: QueueRecord) =>
    presentQueue(record, store.view(), store.time.peek(), controller()?.workers.workersOf(nameKey(record)) ?? 0)

  // Returns, for each job, true if it was added, or else the state of the job that has its id (false if unknown). The last
  // element is the command's log index.
  const add = async (
    queue: string,
    { requestId, ...entry }: MethodParams<'queues.add'>['entries'][number],
    context: CallContext,
  ) => {
    // Each entry is a request of its own, and its retry may arrive in another batch.
    const fingerprints = fingerprintsOf('queues.add', { queue, entries: [{ requestId, ...entry }] })
    const own = { ...context, requestId: requestIdIn(store.view(), context.namespace, requestId), fingerprints }
    if (entry.jobs.length === 0 && entry.keys !== undefined) {
      // `queue.add` treats a list without a new job as a retry, and would skip the kv changes. So they are submitted directly.
      const ops = transactionOps(entry.keys).map((op) => ({ ...op, ...inNamespace(context.namespace) }))
      await store.submit(ops, submissionOf(own))
      return []
    }
    const { result: firstSeq = 0, version } = await submit({ op: 'queue.add', queue, ...entry }, own)
    const { queues } = store.view()
    const key = keyIn(context.namespace, queue)
    const nowMs = store.time.peek()
    const [seen, replacing] = [new Set<string>(), new Set(entry.replace)]
    const outcomes = entry.jobs.map(([id], at) => {
      // Later commands may already have dropped the job, or reused its id.
      const [isFirst, job] = [seen.size < seen.add(id).size, jobAsOf(queues, key, id, version, nowMs)]
      // `addedIn` is the index of the command that added the job. Where it is 0 (unknown), the job's sequence number decides.
      const isAdded = job === undefined || (job.addedIn === 0 ? job.seq >= firstSeq : job.addedIn === version)
      return (isFirst && isAdded) || replacing.has(at) || (job?.state ?? false)
    })
    return [...outcomes, version]
  }

  /**
   * Retries or purges jobs in batches. It handles only as many as are in `states` now, so that jobs which keep arriving cannot
   * prolong the call.
   */
  const applyInBatches = async (
    op: Extract<QueueOp, { op: 'queue.retry' | 'queue.purge' }>,
    states: readonly QueueJobState[],
    context: CallContext,
  ): Promise<number> => {
    if (op.ids !== undefined) return (await submit(op, context)).result ?? 0
    await deps.linearizable(deps.leaderWaitMs)
    const uncollected = op.op === 'queue.purge' ? controller()?.workers.earlyTakes.countIn(keyIn(context.namespace, op.queue)) : 0
    let left = states.reduce((sum, state) => sum + indexOf(op.queue, context).count(state), uncollected ?? 0)
    for (let step = 0, total = 0; ; step++) {
      const own = { ...context, requestId: `${context.requestId}.${step}`, audit: step === 0 ? context.audit : undefined }
      // The steps of an earlier attempt of this call are already missing from `left`.
      const isRepeated = store.view().outcomeOf(own.requestId) !== undefined
      const { result = 0 } = await submit({ ...op, count: Math.min(left, jobsPerCommand) }, own)
      // Every call ends with an empty step. A retry stops there too, and spares the jobs that have arrived since.
      if (result === 0) return total
      total += result
      if (!isRepeated) left = Math.max(0, left - result)
    }
  }

  return {
    // The signal is dropped: aborting cannot undo a proposal, and one listener per entry would trigger Node's
    // MaxListenersExceededWarning.
    'queues.add': async ({ queue, entries }, { signal: _, ...context }) => {
      const added = Promise.allSettled(entries.map((entry) => add(queue, entry, context)))
      if (
        entries.some(
          ({ jobs, graph }) => graph === undefined && jobs.some(([, , delayMs, , group]) => delayMs === 0 && group === ''),
        )
      )
        controller()?.workers.proposed(keyIn(context.namespace, queue))
      return responsesOf('queues.add', await added, context)
    },
    'queues.exchange': async ({ worker, notes, nextTurn, ...exchange }, context) => {
      const { namespace } = context
      const { queue, lease, turn, ends, take, mayBlock } = exchange
      if (notes !== undefined) controller()?.activity.take(keyIn(namespace, queue), lease, notes)
      // An exchange that only takes jobs shares its request id with the early take for its turn, so that only one of the two is
      // applied.
      const isOnlyTake = nextTurn !== undefined && ends.length === 0
      const requestId = isOnlyTake ? requestIdIn(store.view(), namespace, turn) : context.requestId
      const isRepeated = store.view().outcomeOf(requestId) !== undefined
      const arrived = controller()?.workers.arrived(worker, { namespace, queue, lease, turn, mayBlock }, isRepeated)
      const isApplied = isOnlyTake && arrived?.early !== undefined && (await arrived.early)
      if (!isApplied) await submit({ op: 'queue.exchange', ...exchange }, { ...context, requestId })
      const jobs = store.view().queues.takenIn(lease, turn)
      arrived?.done(Math.max(0, take - jobs.length), nextTurn)
      return jobs.map(takenJob)
    },
    // Reports attempts that ended after their worker had lost its lease.
    'queues.endLate': async (late, context) => {
      await submit({ op: 'queue.endLate', ...late }, context)
      return null
    },
    // Stores progress and log lines. Returns the Raft term, by which the worker notices a new leader.
    'queues.note': async ({ queue, lease, notes }, { namespace }) => {
      deps.queueController().activity.take(keyIn(namespace, queue), lease, notes)
      return deps.status().term
    },
    'queues.handover': (params) => deps.handover.page(params),
    async *'queues.events'(request, { namespace, signal }) {
      // A deposed leader must not tell a reader that it is listening.
      await deps.linearizable(deps.leaderWaitMs)
      await deps.handover.ready()
      yield* deps.queueController().events(request, namespace, signal)
    },
    'queues.cancel': async (which, context) => (await submit({ op: 'queue.cancel', ...which }, context)).result ?? 0,
    'queues.promote': async (which, context) => (await submit({ op: 'queue.promote', ...which }, context)).result ?? 0,
    'queues.follow': (request, { namespace, signal }) =>
      deps.queueController().follow(keyIn(namespace, request.queue), request, signal),
    async *'queues.results'(request, { namespace, signal }) {
      // A new leader may not have applied a job yet that its predecessor acknowledged.
      await deps.linearizable(deps.leaderWaitMs)
      yield* deps.queueController().results(request, namespace, signal)
    },
    'queues.list': async (_, context) => {
      const view = store.view()
      const records = namespacesSeen(view, context).flatMap((namespace) => [...view.queues.allIn(namespace)])
      return { items: records.map(present), version: view.version, stale: false }
    },
    'queues.get': async ({ queue }, { namespace }) =>
      present(store.view().queues.record(keyIn(namespace, queue)) ?? emptyQueue(queue, namespace)),
    'queues.jobs': async ({ queue, ...filter }, { namespace }) =>
      pageOfJobs(store, keyIn(namespace, queue), filter, controller()?.activity.updates),
    'queues.job': async ({ queue, id }, context) => {
      const job = indexOf(queue, context).get(id)
      if (job === undefined) return null
      return { ...presentFullJob(store, job, controller()?.activity.updates), ...linksOf(store.view().queues, job) }
    },
    'queues.dependencies': async (request, context) =>
      pageOfDependencies(store.view().queues, indexOf(request.queue, context).get(request.id), request),
    'queues.retry': (params, context) => applyInBatches({ op: 'queue.retry', ...params, count: 0 }, ['dead'], context),
    'queues.purge': (params, context) => {
      const states: QueueJobState[] = purgeOrder.filter((state) => params.states.includes(state))
      if (states.includes('completed') || params.states.includes('cancelled')) states.push('cancelled')
      return applyInBatches({ op: 'queue.purge', ...params, states, count: 0 }, states, context)
    },
    'queues.configure': async (change, context) => {
      await submit({ op: 'queue.configure', ...change }, context)
      return null
    },
  }
}
