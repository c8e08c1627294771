/**
 * Decides whether a rebalance may move a service's tasks to other nodes, and how many at a time. A share counts the service's
 * tasks of one version on one node: `holding` is all that have not ended, and `steady` is those that run healthily and are not
 * being replaced.
 */

import type { ResolvedServiceSpec, Service } from '../../../model/spec/service.js'
import { hasEnded } from '../../../model/tasks/rollout.js'
import { claimsOfTask } from '../../../model/traffic/port.js'
import { followsMemberRule } from '../../../protocol/store/resources/routed/groups.js'
import { sharesOf } from '../../../protocol/store/resources/task/task-counts.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { hasSlotData } from '../autoscale/parking.js'
import { movesAllowed, orderAcrossNodes, policyOf, type RolloutPolicy } from '../rollout/policy.js'
import { TaskFreshness } from '../update.js'

export interface RebalanceBlocker {
  /**
   * `pinned`: the tasks cannot move with this spec. `restless`: some tasks are changing state, which passes by itself. So does
   * `rollout`, unless it is paused. `budget`: `minRunning` lets no task stop.
   */
  readonly kind: 'pinned' | 'rollout' | 'restless' | 'budget'
  readonly reason: string
}

export interface RebalanceLimits {
  readonly policy: RolloutPolicy
  /** The most moves at once. */
  readonly width: number
}

/**
 * The most moves in one wave (batch). A wave is one Raft command, and is stored in the service's record, so more would make both
 * large.
 */
const waveMax = 250

export function paceOf(view: StoreView, service: Service, spec: ResolvedServiceSpec): RebalanceLimits {
  // Only a stop-first move asks the rule for members.
  const order = followsMemberRule(view, service) ? 'stop-first' : orderAcrossNodes(service, spec)
  const policy = { ...policyOf(view, service, spec), order }
  let serving = 0
  for (const { node, steady } of sharesOf(view.taskCounts(service.id)))
    if (view.node(node)?.state !== 'down') serving += steady.size
  // Apply the update policy's limit as if no replica were down or being replaced.
  const counts = { total: spec.mode.replicas, serving, down: 0, doubled: 0, settling: 0, done: 0 }
  return { policy, width: Math.min(waveMax, movesAllowed(policy, counts)) }
}

export function rebalanceBlocker(view: StoreView, service: Service, spec: ResolvedServiceSpec): RebalanceBlocker | undefined {
  const pin = service.stopped ? 'it is stopped' : pinOf(service, spec)
  if (pin !== undefined) return { kind: 'pinned', reason: pin }
  const shares = [...sharesOf(view.taskCounts(service.id))].filter(({ node }) => view.node(node)?.state !== 'down')
  if (shares.length === 0) return undefined
  if (service.rollout !== undefined && !hasEnded(service.rollout))
    return { kind: 'rollout', reason: 'its rollout has not finished' }
  const freshness = new TaskFreshness(view, service, spec)
  const isRestless = shares.some(
    (share) =>
      share.holding > share.steady.size || view.node(share.node)?.availability === 'drain' || !freshness.isCurrent(share),
  )
  if (isRestless) return { kind: 'restless', reason: 'some of its tasks are starting, stopping or failing' }
  const { policy, width } = paceOf(view, service, spec)
  if (width > 0) return undefined
  return { kind: 'budget', reason: `its tasks stop first, and availability.minRunning ${policy.minRunning} lets none stop` }
}

function pinOf(service: Service, spec: ResolvedServiceSpec): string | undefined {
  const { mode, task, placement } = spec
  if (mode.job !== undefined) return 'the tasks of a job never move'
  if (mode.isGlobal) return 'the tasks of a global service never move'
  const writes = task.mounts?.some((mount) => mount.type !== 'tmpfs' && mount.readOnly !== true && mount.shared !== true)
  if (writes || hasSlotData(service, spec)) return 'its tasks have data on their nodes'
  if (claimsOfTask(task).length > 0) return 'its tasks hold ports of their nodes'
  return placement.strategy === 'binpack' && placement.spread.length === 0 ? 'its strategy is binpack' : undefined
}
