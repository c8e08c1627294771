/**
 * The client side of `cluster.queues`, which inspects and administers job queues. Adding and running jobs is done through
 * `skein/queue`.
 */

import { unpackData } from '../../base/wire/app-data.js'
import type { ClientCalls } from '../../control/client/calls.js'
import { settingNames } from '../../model/apps/queue.js'
import type { QueueJobSummary, Queues } from '../../protocol/contract/apps/queues.js'
import type { Call } from '../../protocol/contract/call.js'
import { invalidOption, rejectUnknownOptions } from '../../protocol/contract/call-options.js'
import type { Cluster } from '../../protocol/contract/cluster.js'
import type { MethodParams } from '../../protocol/contract/control.js'

/** The default timeout of `retry` and `purge`. They handle a thousand jobs per Raft command, and a queue may have a million. */
const bulkDeadlineMs = 300_000

export function queuesClient({ call }: ClientCalls): Pick<Cluster, 'queues'> {
  const configure = async (name: string, params: MethodParams<'queues.configure'>, o: Call | undefined): Promise<void> => {
    await call('queues.configure', params, o, { name })
  }
  const queues: Queues = {
    list: (o) => call('queues.list', {}, o),
    get: (queue, o) => call('queues.get', { queue }, o),
    async jobs(queue, o) {
      const { state, after, limit = 100 } = o ?? {}
      const params = { queue, limit, ...(state !== undefined && { state }), ...(after !== undefined && { after }) }
      const page = await call('queues.jobs', params, o, { own: ['state', 'limit', 'after'] })
      return { ...page, items: page.items.map(withProgress) }
    },
    async job(queue, id, o) {
      const job = await call('queues.job', { queue, id }, o)
      if (job === null) return undefined
      return { ...withProgress(job), data: unpackData(job.data), result: unpackData(job.result) }
    },
    async retry(queue, o) {
      const ids = o?.ids
      return await call('queues.retry', { queue, ...(ids !== undefined && { ids }) }, bulkCallOptions('queues.retry', o), {
        own: ['ids'],
      })
    },
    async cancel(queue, ids, o) {
      const { force = false, requestId } = o ?? {}
      if (typeof force !== 'boolean') throw invalidOption('force', 'queues.cancel: force: expected true or false', force)
      const cancelled = await call('queues.cancel', { queue, ids }, o, { own: ['force'] })
      if (!force) return cancelled
      // A worker is notified of a cancellation only while it holds the job, so the job is taken from it in a second step.
      const second = { ...o, ...(requestId !== undefined && { requestId: `${requestId}!` }) }
      return Math.max(cancelled, await call('queues.cancel', { queue, ids, force }, second, { own: ['force'] }))
    },
    promote: (queue, ids, o) => call('queues.promote', { queue, ids }, o),
    async purge(queue, o) {
      const ids = o?.ids
      const states = o?.states ?? [
        'completed',
        'dead',
        ...(ids === undefined ? [] : (['waiting', 'delayed', 'blocked'] as const)),
      ]
      const params = { queue, states, ...(ids !== undefined && { ids }) }
      return await call('queues.purge', params, bulkCallOptions('queues.purge', o), { own: ['ids', 'states'] })
    },
    pause: (queue, o) => configure('queues.pause', { queue, isPaused: true, settings: {} }, o),
    resume: (queue, o) => configure('queues.resume', { queue, isPaused: false, settings: {} }, o),
    async configure(queue, input, o) {
      rejectUnknownOptions('queues.configure', input, settingNames)
      const settings = Object.fromEntries(Object.entries(input).filter(([, value]) => value !== undefined))
      await configure('queues.configure', { queue, settings }, o)
    },
    async schedules(queue, o) {
      const { after, limit = 100 } = o ?? {}
      const page = await call('queues.schedules', { queue, limit, ...(after !== undefined && { after }) }, o, {
        own: ['limit', 'after'],
      })
      return { ...page, items: page.items.map((schedule) => ({ ...schedule, data: unpackData(schedule.data) })) }
    },
    unschedule: (queue, id, o) => call('queues.unschedule', { queue, id }, o),
  }
  return { queues }
}

function withProgress<Job extends QueueJobSummary>(job: Job): Job {
  return job.progress === undefined ? job : { ...job, progress: unpackData(job.progress as Uint8Array) }
}

/**
 * Applies the long default timeout. Also rejects an id that is passed instead of the options, which would otherwise select all
 * jobs.
 */
function bulkCallOptions(name: string, o: Call | undefined): Call {
  if (typeof o !== 'object' || Array.isArray(o)) rejectUnknownOptions(name, o === undefined ? o : String(o), ['ids'])
  return { ...o, deadlineMs: o?.deadlineMs ?? bulkDeadlineMs }
}
