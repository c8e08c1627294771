/** Reports a problem in `skein status` when the cluster nears its limit on jobs. Pure. */

import type { FoundProblem, ProblemContext } from '../../../control/manager/problem-context.js'
import { jobsBytesMax, jobsMax } from '../../../model/apps/queue.js'
import { mebibytes } from '../../../model/nodes/manager-memory.js'

const warningRatio = 0.9
/** From here on, the largest `addMany` is refused. */
const fullRatio = 0.995

export function findFullStorage({ view: { queues } }: Pick<ProblemContext, 'view'>): readonly FoundProblem[] {
  // Completed jobs are evicted for new ones, so they do not count.
  const kept = (unit: 'jobs' | 'bytes'): number =>
    queues.use[unit].of(undefined) + queues.use[unit].ofTenants - queues.spent[unit].of(undefined) - queues.spent[unit].ofTenants
  const ratio = Math.max(kept('jobs') / jobsMax, kept('bytes') / jobsBytesMax)
  if (ratio < warningRatio) return []
  const isFull = ratio >= fullRatio
  return [
    {
      id: 'jobStorage',
      kind: 'queue',
      severity: isFull ? 'critical' : 'warning',
      title: `The storage for jobs is ${isFull ? 'full' : 'almost full'}`,
      detail: `${kept('jobs')} of ${jobsMax} jobs take ${mebibytes(kept('bytes'))} of ${mebibytes(jobsBytesMax)}; new jobs ${isFull ? 'are' : 'will be'} refused`,
      remedy: 'add workers, or purge the jobs that you no longer need',
    },
  ]
}
