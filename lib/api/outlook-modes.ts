/** What "converged" means for jobs and global services. Pure. */
import { SkeinError } from '../base/errors.js'
import type { Outlook } from './outlook.js'
import type { Service, Task } from './types.js'

/** @param replicated The outlook of a replicated service, from which the other modes differ. */
export function outlookInMode(
  service: Service,
  tasks: readonly Task[],
  replicated: (service: Service, tasks: readonly Task[]) => Outlook,
): Outlook {
  const { job, desired, spec } = service
  // A paused or down node gets the new version when it returns, so its slot is not waited for.
  const awaited = tasks.filter(({ suspended }) => !suspended)
  if (job === undefined) return replicated({ ...service, desired: desired - tasks.filter(runsOnPausedNode).length }, awaited)
  const { progress } = replicated(service, awaited)
  // A scheduled job has converged once its schedule is stored.
  const isScheduled = spec.mode?.schedule !== undefined
  return {
    progress: { ...progress, phase: 'rolling', running: job.completed },
    isReached: isScheduled || job.state === 'succeeded',
    onTrial: [],
    exhausted: job.state === 'failed' && !isScheduled ? awaited.find(({ exhausted }) => exhausted) : undefined,
  }
}

/** A job may work, or wait for a dependency that works, for any length of time. Only the caller's timeout ends that wait. */
export function isJobAtWork({ job, why }: Service, tasks: readonly Task[]): boolean {
  if (job?.state !== 'running') return false
  return why?.endsWith('to complete') === true || tasks.some(({ observed, away }) => observed === 'running' && !away)
}

/** The error of a job that failed without a failed task of its own, because a dependency failed. */
export function jobFailure({ name, job, why, spec }: Service): SkeinError | undefined {
  if (job?.state !== 'failed' || spec.mode?.schedule !== undefined) return undefined
  return new SkeinError('ERR_SKEIN_PRECONDITION', `${name}: ${why}`, { what: 'dependency' })
}

function runsOnPausedNode({ suspended, observed, desired, away }: Task): boolean {
  return suspended === true && observed === 'running' && desired === 'running' && !away
}
