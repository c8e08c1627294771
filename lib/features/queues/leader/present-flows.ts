/** Turns a job's dependencies and dependents into what users and workers receive. Pure. */

import { SkeinError } from '../../../base/errors.js'
import { neededBy, partsOfJobKey, progressOfDependency } from '../../../model/apps/job-flow.js'
import { dataBytesMax, isFinished, type JobRecord, jobKey } from '../../../model/apps/queue.js'
import type { DependencyEnding, DependencyPage, LinkedJobs } from '../../../protocol/contract/apps/job-flows.js'
import type { QueueJob } from '../../../protocol/contract/apps/queues.js'
import type { MethodParams } from '../../../protocol/contract/control.js'
import type { QueueView } from '../../../protocol/store/resources/queue/tables.js'
import { endingOf } from './present.js'

const listedMax = 100
const listOrder = { failed: 0, open: 1, completed: 2 } as const

export function linksOf(queues: QueueView, job: JobRecord): Pick<QueueJob, 'dependencies' | 'dependents'> {
  const key = jobKey(job.queue, job.id)
  const rankOf = (each: JobRecord): number => listOrder[progressOfDependency(each)]
  const dependencies = (neededBy(job) ?? []).flatMap(([each]) => queues.job(each) ?? []).sort((a, b) => rankOf(a) - rankOf(b))
  const dependents = [...queues.dependencies.dependentsOf(key)]
    .flatMap(({ queue, id }) => queues.index(queue).get(id) ?? [])
    .sort((a, b) => a.addedAtMs - b.addedAtMs || a.seq - b.seq)
  return {
    ...(dependencies.length > 0 && { dependencies: listOf(dependencies) }),
    ...(dependents.length > 0 && { dependents: listOf(dependents) }),
  }
}

function listOf(jobs: readonly JobRecord[]): LinkedJobs {
  const itemOf = ({ queue, id, state }: JobRecord) => ({ queue: partsOfJobKey(jobKey(queue, id)).name, id, state })
  return { total: jobs.length, items: jobs.slice(0, listedMax).map(itemOf) }
}

/**
 * Never answers with a part of the outcomes, because a handler would take that for all of them.
 * @throws {SkeinError} ERR_SKEIN_PRECONDITION
 */
export function pageOfDependencies(
  queues: QueueView,
  job: JobRecord | undefined,
  { queue, id, of, from }: MethodParams<'queues.dependencies'>,
): DependencyPage {
  const changed = (what: string): SkeinError =>
    new SkeinError('ERR_SKEIN_PRECONDITION', `queue ${queue}: job ${id}: ${what}`, { what: 'dependencies', reason: 'changed' })
  const [after, items] = [neededBy(job), [] as DependencyEnding[]]
  if (after === undefined) throw changed('its dependencies are no longer kept, because it has finished or was replaced')
  let bytes = 0
  for (const [at, [key]] of after.entries().drop(from)) {
    if (bytes >= dataBytesMax / 2) return { items, next: at }
    const { name, id } = partsOfJobKey(key)
    const dependency = queues.job(key)
    if (of !== undefined && name !== of) continue
    if (dependency !== undefined && !isFinished(dependency))
      throw changed(`job ${id} of queue ${name} was retried or replaced meanwhile; the next attempt waits for it`)
    const ending = endingOf(id, dependency)
    bytes += key.length + (ending.result?.length ?? 0) + (ending.error?.length ?? 0) + (ending.stack?.length ?? 0) + 50
    items.push({ queue: name, ...ending })
  }
  return { items }
}
