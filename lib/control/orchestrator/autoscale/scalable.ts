/**
 * Gathers from the store what the autoscaler needs to know about one service, and builds the operations that change its replica
 * count. A sleeping service is scaled to zero until something wakes it.
 */

import { isSkeinError, SkeinError } from '../../../base/errors.js'
import { keyIn } from '../../../model/apps/lease.js'
import type { Node } from '../../../model/nodes/node.js'
import { minReplicasAwake, type ScalingObstacle } from '../../../model/spec/autoscale.js'
import type { Service } from '../../../model/spec/service.js'
import { instantReports } from '../../../model/tasks/reports.js'
import { hasEnded, isProven, lastGood } from '../../../model/tasks/rollout.js'
import type { Op } from '../../../protocol/store/command.js'
import { admitService } from '../../../protocol/store/resources/namespace/admit.js'
import { backlogOf } from '../../../protocol/store/resources/queue/queries.js'
import { startsLeft } from '../../../protocol/store/resources/queue/rate.js'
import { withReplicas } from '../../../protocol/store/resources/service/autoscale.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { policyOf } from '../rollout/policy.js'
import { evaluateStops } from '../stops/evaluate-stops.js'
import { TaskRanking, taskTier } from '../stops/task-ranking.js'
import { isNodeAway, isServing } from '../task-predicates.js'
import type { ScalableService } from './decide.js'
import { hasSlotData } from './parking.js'
import type { QueueBacklog } from './recommend.js'

/** A task counts as young for this long after it began to run. */
const youngMs = 15_000
/**
 * How long a new version may take to serve before the last good version is started as a stand-in. With less, healthy updates
 * would start a second replica.
 */
const ordinaryStartMs = 2_000
/** For this long after growth, a rising rate of requests counts as the same surge. */
export const surgeMs = 10_000

/** @param nowMs The leader's time. */
export function scalableOf(
  view: StoreView,
  service: Service,
  nowMs: number,
  reports = instantReports,
): ScalableService | undefined {
  const { id, spec, autoscaled: count, rollout } = service
  const { autoscale, name } = spec
  const resolved = view.spec(id, service.specVersion)
  if (autoscale === undefined || count === undefined || resolved === undefined || service.stopped) return undefined
  let running = 0
  for (const [node, tasks] of view.runningOfService(id)) if (!isNodeAway(view.node(node))) running += tasks
  // `unsteady` lists the replicas that are starting, stopping or failing. `cohorts` has the start times of the others, by
  // version.
  const { cohorts, unsteady } = view.taskCounts(id)
  const isRolling = rollout !== undefined && !hasEnded(rollout)
  const { order, minRunning } = policyOf(view, service, resolved)
  // A stop-first update needs one replica more than `minRunning`, or it could not stop any task.
  const replicasForRollout = isRolling && order === 'stop-first' && minRunning > 0 ? minRunning + 1 : 0
  return {
    name,
    autoscale,
    count,
    reserve: resolved.task.reserve,
    backlog: autoscale.queue && backlogIn(view, keyIn(service.namespace, autoscale.queue.name), nowMs),
    running,
    countAgeMs: nowMs - count.atMs,
    isGrowing: count.hasGrown === true && nowMs - count.atMs < surgeMs,
    hasYoungTask:
      unsteady.size > 0 ||
      [...cohorts.values()].some(({ steadySince }) => [...steadySince.keys()].some((sinceMs) => nowMs - sinceMs < youngMs)),
    least: Math.max(minReplicasAwake(spec), replicasForRollout),
    needed() {
      const bySlot = new Map([...view.tasksOfService(id)].filter(isServing).map((task) => [task.slot, task]))
      // Spared tasks must not be removed: the best one, those that `minRunning` needs, and those with a long queue job.
      const { spared } = evaluateStops(new TaskRanking(view, service, nowMs, reports), [...bySlot.values()], 'remove')
      // A stop-first update needs an extra replica to try its version, or it would take the place of the last good task.
      return Math.max(1, spared.length) + Number(isRolling && order === 'stop-first')
    },
    lacksStandIn:
      isRolling &&
      count.replicas === 1 &&
      autoscale.max > 1 &&
      lacksStandIn(new TaskRanking(view, service, nowMs, reports), nowMs),
    isOnTrial: isRolling || !isProven(service),
    overQuota(replicas) {
      try {
        admitService(view, { id, spec, resolved: withReplicas(resolved, replicas), isRescue: false })
        return undefined
      } catch (error) {
        if (!(error instanceof SkeinError)) throw error
        // The rejection's own text has the present use, and so would differ at every count.
        if (!isSkeinError(error, 'ERR_SKEIN_OVER_QUOTA')) return error.message
        return `namespace ${service.namespace} has reached its quota ${error.detail.quota}, which the cluster's admin can raise`
      }
    },
  }
}

/**
 * True if a new version is slow to serve, and a second replica could run the last good version meanwhile. That is impossible if
 * each replica has its own data.
 */
function lacksStandIn(ranking: TaskRanking, nowMs: number): boolean {
  const { view, service, spec } = ranking
  if (service.rollout?.rollback !== undefined || lastGood(service.kept) === undefined || hasSlotData(service, spec)) return false
  const tasks = [...view.tasksOfService(service.id)]
  const isSlow = tasks.some((task) => task.specVersion === service.specVersion && nowMs - task.createdAtMs >= ordinaryStartMs)
  // A task below the tier `onTrial` gets no traffic, or is not known to work.
  return isSlow && tasks.every((task) => ranking.of(task) < taskTier.onTrial)
}

function backlogIn({ queues }: StoreView, key: string, nowMs: number): QueueBacklog {
  const [record, jobs] = [queues.record(key), backlogOf(queues, key)]
  const { completed = 0, failed = 0, settings } = record ?? {}
  const withinRate = record === undefined ? jobs : queues.index(key).count('active') + Math.max(1, startsLeft(record, nowMs))
  return { jobs, ended: completed + failed, concurrencyMax: Math.min(settings?.concurrencyMax ?? jobs, withinRate) }
}

export function countOp({ id, version, autoscaled }: Service, to: number, reason: string, obstacle?: ScalingObstacle): Op {
  return { op: 'service.autoscaled', id, version, from: autoscaled?.replicas ?? 0, to, reason, ...(obstacle && { obstacle }) }
}

/** Empty unless the service sleeps. @param node Where the client waits. */
export function wakeOps(service: Service | undefined, node: Node | undefined): readonly Op[] {
  return service?.autoscaled?.replicas === 0 && !service.stopped
    ? [countOp(service, 1, `woken by a client at node ${node?.name}`)]
    : []
}
