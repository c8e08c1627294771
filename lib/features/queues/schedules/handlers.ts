/** The RPC handlers for queue schedules, which add a job at a fixed interval or by a cron expression. */

import type { ControlDeps } from '../../../control/manager/api/deps.js'
import type { Handlers } from '../../../control/manager/api/handlers.js'
import { submissionOf } from '../../../control/manager/api/writer.js'
import { type JobScheduleRecord, nextDueMs } from '../../../model/apps/job-schedule.js'
import { keyIn } from '../../../model/apps/lease.js'
import { asBytes, dataBytesMax, jobKey } from '../../../model/apps/queue.js'
import { inNamespace } from '../../../model/tenants/namespace.js'
import type { jobScheduleMethods, QueueSchedule } from '../../../protocol/contract/apps/job-schedules.js'
import { checkCron, neverFires } from '../../coordination/duty-options.js'
import { firstDueMs } from './plan.js'

export function scheduleHandlers({
  store,
  clock,
}: Pick<ControlDeps, 'store' | 'clock'>): Handlers<keyof typeof jobScheduleMethods> {
  const schedules = () => store.view().queues.schedules
  return {
    async 'queues.schedule'(request, context) {
      const { queue, job, timing } = request
      const wallMs = Math.floor(clock.wallMs())
      const [label, key] = [`queue ${queue}: schedule`, jobKey(keyIn(context.namespace, queue), job[0])]
      // Validated again here, because the caller's version of Node may know time zones that the leader's does not.
      if ('cron' in timing) checkCron(label, timing)
      const was = schedules().get(key)
      // `used` holds the time ranges that have already fired, so that a changed schedule repeats none of them.
      const dueMs = firstDueMs(timing, was?.used ?? [], wallMs)
      if (dueMs === undefined && 'cron' in timing) throw neverFires(label, 'cron', timing.cron)
      const op = {
        op: 'queue.schedule',
        ...request,
        ...(dueMs !== undefined && { dueMs }),
        wallMs,
        ...inNamespace(context.namespace),
      } as const
      const { result } = await store.submit([op], submissionOf(context))
      return { isNew: result === 1, ...nextAtOf(schedules().get(key)) }
    },
    async 'queues.unschedule'({ queue, id }, context) {
      const op = { op: 'queue.unschedule', queue, ids: [id], ...inNamespace(context.namespace) } as const
      return (await store.submit([op], submissionOf(context))).result === 1
    },
    async 'queues.schedules'({ queue, after, limit }, { namespace }) {
      const items: QueueSchedule<Uint8Array>[] = []
      let bytes = 0
      for (const schedule of schedules().ofQueue(keyIn(namespace, queue), after)) {
        const last = items.at(-1)
        bytes += schedule.data.length
        if (last !== undefined && (items.length === limit || bytes > dataBytesMax)) return { items, next: last.id }
        items.push(presentSchedule(schedule))
      }
      return { items }
    },
  }
}

function nextAtOf(schedule: JobScheduleRecord | undefined): { readonly nextAt?: Date } {
  const dueMs = schedule && nextDueMs(schedule)
  return dueMs === undefined ? {} : { nextAt: new Date(dueMs) }
}

function presentSchedule(schedule: JobScheduleRecord): QueueSchedule<Uint8Array> {
  const { id, data, timing, runsMax, priority, group, policy, runs, skipped, delay, lastJob } = schedule
  const [attemptsMax, backoffMs, backoffMaxMs, timeoutMs] = policy
  return {
    id,
    data: asBytes(data),
    ...timing,
    ...(runsMax !== undefined && { runsMax }),
    job: { priority, attemptsMax, backoffMs, backoffMaxMs, ...(timeoutMs > 0 && { timeoutMs }), ...(group !== '' && { group }) },
    runs,
    skipped,
    ...nextAtOf(schedule),
    isDelayed: delay !== undefined,
    ...(lastJob !== undefined && { lastJob }),
  }
}
