/**
 * Classifies a service's version at the moment it is replaced: `good` if it has run healthy, `failed`, or `unproven` if it is too
 * early to tell. By default, a rollback restores only a good version. Every manager computes this when it applies the update.
 * Pure.
 */

import { supports } from '../../../../model/capabilities.js'
import type { Service } from '../../../../model/spec/service.js'
import { openCanaryOf } from '../../../../model/tasks/canary.js'
import {
  defaultMonitorMs,
  hasEnded,
  isProven,
  isUnderWay,
  lastGood,
  type RetainedVersion,
  trialFromMs,
  wasUnobserved,
} from '../../../../model/tasks/rollout.js'
import { endedByNodeDeathOrStop, wasDisplaced } from '../../../../model/tasks/task.js'
import type { StoreView } from '../../view.js'
import { isCutOff } from '../routed/tunnels.js'
import { sharesOf } from '../task/task-counts.js'
import { verdictWithoutProof } from './legacy/version-verdict.js'
import { portWaitOf } from './port-wait.js'

type VersionVerdict = RetainedVersion['verdict']

/** A version is good only if it has run healthy: the leader has recorded that, or its tasks show it now. */
export function verdictOnReplaced(view: StoreView, service: Service, atMs: number): VersionVerdict {
  if (!supports(view.cluster, 'provenVersions')) return verdictWithoutProof(view, service)
  const { id, rollout } = service
  // `failed` lists the slots (replicas) in which the version failed, and `done` counts those in which it ran for `monitorMs`. A
  // finished rollout counts as failed only if the failures outnumber those.
  if (rollout !== undefined && rollout.failed.length > (hasEnded(rollout) ? rollout.done : 0)) return 'failed'
  // A canary still awaits promotion.
  if (openCanaryOf(service) !== undefined) return 'unproven'
  // The leader has recorded that the version ran for `monitorMs`.
  if (isProven(service)) return 'good'
  // A task's node has a broken WireGuard tunnel, so the tasks' state is no evidence.
  if (isCutOff(view, service)) return 'unproven'
  const first = rollout?.specVersion ?? 0
  const taskCounts = view.taskCounts(id)
  // Tasks of older versions are still meant to run.
  if ([...sharesOf(taskCounts)].some((share) => share.specVersion < first && share.meantToRun > 0)) return 'unproven'
  const hasFailed = [...taskCounts.failures].some(
    (task) => task.specVersion >= first && !endedByNodeDeathOrStop(task) && !wasDisplaced(task),
  )
  // A version in a crash loop runs much of the time, so after a failure only a task that has lasted counts. The same holds if
  // an earlier version was good, because a rollback would prefer this version to it.
  const needsFullMonitorPeriod = hasFailed || lastGood(service.kept) !== undefined
  const latestMs = needsFullMonitorPeriod ? atMs - requiredUptimeMs(view, service) : Number.POSITIVE_INFINITY
  // The version's routed ports have not accepted a connection yet.
  const port = portWaitOf(view, service)
  if (port !== undefined) return hasFailed || port.hasFailed ? 'failed' : 'unproven'
  // Only the leader knows whether a node has reported on the whole monitor period. It counts such slots as done.
  const isUnreported =
    (supports(view.cluster, 'observedMonitoring') && needsFullMonitorPeriod && isUnderWay(rollout) && rollout?.done === 0) ||
    (wasUnobserved(service) && !rollout?.done)
  // The monitor period starts no earlier than the first accepted connection, so that must have happened by `latestMs` too.
  if (!isUnreported && trialFromMs(service, latestMs) === latestMs && runsHealthy(view, id, first, latestMs)) return 'good'
  if (hasFailed) return 'failed'
  return rollout === undefined && hasCompletedTask(view, id) ? 'good' : 'unproven'
}

/**
 * How long a task must have run. During a pause the leader counts no slot as done, and an unresponsive node may hide a crash. So
 * the time for which a node can be unresponsive without being marked down is added.
 */
function requiredUptimeMs({ cluster }: StoreView, { spec, rollout }: Service): number {
  const isUncounted = supports(cluster, 'unobservedTasks') && rollout?.phase === 'paused' && rollout.done === 0
  return (spec.update?.monitorMs ?? defaultMonitorMs) + (isUncounted ? (cluster?.settings.pauseToleranceMs ?? 0) : 0)
}

/** True if a task of version `first` or later passes its probes on a node that responds, and began to run by `latestMs`. */
function runsHealthy(view: StoreView, service: string, first: number, latestMs: number): boolean {
  // For each spec version, `steadySince` has the start times of its healthy tasks, and `shares` has those tasks by node.
  return [...view.taskCounts(service).cohorts].some(
    ([specVersion, { shares, steadySince }]) =>
      specVersion >= first &&
      [...steadySince.keys()].some((sinceMs) => sinceMs <= latestMs) &&
      [...shares.values()].some(({ node, steady }) => steady.size > 0 && view.node(node)?.state === 'ready'),
  )
}

/** A service that relies on restarts to repeat its task may never run for long. */
export function hasCompletedTask(view: StoreView, service: string): boolean {
  for (const { observed } of view.tasksOfService(service)) if (observed === 'complete') return true
  return false
}
