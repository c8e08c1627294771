/** A rebalance moves running tasks until their service is spread evenly over the nodes again. */

import { serviceReasonOf } from '../legacy-text/service.js'
import type { RebalanceReason } from '../reasons/service.js'
import type { UpdateOrder } from './rollout-policy.js'

/** What a rebalance would do, if every task starts and the cluster stays as it is. */
export interface RebalancePlan {
  /** The service's name. */
  readonly name: string
  /** The number of tasks that move. */
  readonly count: number
  /** The first 1,000 moves, in the order in which they begin. */
  readonly moves: readonly PlannedMove[]
  /** With 'start-first', each task runs until its replacement does. */
  readonly order: UpdateOrder
  /** Why nothing moves. Absent if the service is as even as the nodes allow. */
  readonly why?: string
  /** Set if an earlier rebalance is still moving tasks. */
  readonly reason?: RebalanceReason
}

/** A task that a rebalance would replace on another node. */
export interface PlannedMove {
  /** The task's name, such as `web.1`. */
  readonly task: string
  /** The name of the node that the task leaves. */
  readonly from: string
  /** The name of the node on which its replacement starts. */
  readonly to: string
}

/** The latest rebalance of a service. */
export interface Rebalance {
  /** `stopped`: it ended before the service was even. */
  readonly state: 'moving' | 'done' | 'stopped'
  /** The tasks that have moved so far. */
  readonly moved: number
  /** True if `placement.rebalance` started it. */
  readonly isAutomatic: boolean
  /** Why it stopped. */
  readonly reason?: string
}

export interface RebalanceRecord extends Rebalance {
  /** The leader's time of the last step. */
  readonly atMs: number
  /** The moves under way, as the handles of a task and of its successor. */
  readonly moves: readonly { readonly from: number; readonly to: number }[]
}

export function isAlreadyRebalancing({ reason, why }: RebalancePlan): boolean {
  return (reason ?? serviceReasonOf(why))?.code === 'already-rebalancing'
}

export function tasksText(count: number): string {
  return count === 1 ? '1 task' : `${count} tasks`
}
