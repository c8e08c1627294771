/**
 * Decides when a job or a global service has converged, for a client that is waiting for it. In the result, `onTrial` lists the
 * tasks that must still stay up for a while, and `exhausted` is a failed task that will not be restarted.
 */

import { isUnready } from '../../../model/spec/health.js'
import type { Service } from '../../../protocol/contract/service-state.js'
import type { Task } from '../../../protocol/contract/tasks.js'
import type { ProgressCheck } from './progress.js'

/** @param replicated The progress of a replicated service, from which the other modes differ. */
export function progressInMode(
  service: Service,
  tasks: readonly Task[],
  replicated: (service: Service, tasks: readonly Task[]) => ProgressCheck,
): ProgressCheck {
  const { job, desired, spec } = service
  // A paused or down node gets the new version when it returns, so its task (marked `suspended`) is not waited for.
  const awaited = tasks.filter(({ suspended }) => !suspended)
  if (service.isRunSkipped) {
    // An earlier migration that has started is left to finish, and is not waited for.
    const { progress } = replicated({ ...service, desired: 0 }, awaited)
    const isLive = awaited.some(({ observed, away }) => observed === 'running' && !away)
    return { progress, isReached: !isLive || service.gate?.previousRunOf !== undefined, onTrial: [], exhausted: undefined }
  }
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

/**
 * True while the service is doing something that may legitimately take long: running a job or a pre-deploy task, waiting for a
 * dependency, or starting slowly for the first time.
 */
export function isAtWork({ job, gate, portCheck, specVersion, spec }: Service, tasks: readonly Task[]): boolean {
  // `gate` is set while a dependency or the pre-deploy task blocks the start. Its other states are `stuck` and `failed`.
  if (gate !== undefined) return gate.state === 'waiting'
  // Unready tasks do not count, because no node stops a task that never becomes ready.
  const own = tasks.filter((task) => task.specVersion === specVersion && !task.away && !isUnready(task))
  const states = new Set(own.map(({ observed }) => observed))
  if (job !== undefined) return states.has('running') || states.has('starting')
  // The leader limits the wait for a task's port to open, unless the task keeps restarting.
  if (portCheck !== undefined && states.has('running')) return !states.has('failed') && !states.has('complete')
  // This wait is bounded too, because the node fails a starting task that never becomes healthy.
  return states.has('starting') && !states.has('failed') && (spec.task.health ?? spec.task.image) !== undefined
}

function runsOnPausedNode({ suspended, observed, desired, away }: Task): boolean {
  return suspended === true && observed === 'running' && desired === 'running' && !away
}
