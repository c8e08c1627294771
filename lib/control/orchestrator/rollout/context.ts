/** The facts about one service that the rollout rules share during a planning pass. A slot is one replica of the service. */

import type { ResolvedServiceSpec, Service } from '../../../model/spec/service.js'
import type { OpenCanary } from '../../../model/tasks/canary.js'
import type { NodeReports } from '../../../model/tasks/reports.js'
import type { PortWait } from '../../../protocol/store/resources/service/port-wait.js'
import type { StoreView } from '../../../protocol/store/view.js'
import type { StartGate } from '../start-condition-state.js'
import type { TaskRanking } from '../stops/task-ranking.js'
import type { TaskFreshness } from '../update.js'
import type { RolloutPolicy } from './policy.js'

export interface RolloutContext {
  readonly view: StoreView
  readonly service: Service
  readonly spec: ResolvedServiceSpec
  readonly nowMs: number
  readonly policy: RolloutPolicy
  /** Tells whether a task matches the current spec, and whether it can be replaced. */
  readonly freshness: TaskFreshness
  /** Rates each task by how much the service would lose if it stopped. */
  readonly ranking: TaskRanking
  /** Up to when each node has reported on its tasks. */
  readonly reports: NodeReports
  /** Whether the current version may start, or must wait for a dependency or a pre-deploy task. */
  readonly gate: StartGate
  /** Set while a canary holds the rollout back. */
  readonly canary?: OpenCanary | undefined
  /** Set until the version's routed ports have accepted a connection. Until then, a running task does not count as a success. */
  readonly port?: PortWait | undefined
  /** Set until an update's new version has succeeded in at least one slot. */
  readonly trial?: VersionTrial | undefined
}

export interface VersionTrial {
  /** The slots that may depend on the new version. */
  readonly slots: ReadonlySet<number>
  /** One of them has a task of that version that will pass or fail. */
  readonly isActive: boolean
  /** The slots that give up the new version now, because they have no node and another slot is trying it. */
  readonly left?: ReadonlySet<number>
  /** The slots that have no node, and whose data the new version may have changed. No other slot tries it meanwhile. */
  readonly awaited?: ReadonlySet<number>
}

/**
 * With start-first, canaries run beside the old tasks of their slots. The usual rules then see only the old tasks, and treat them as
 * during a pause, while `canary-tasks` keeps the canaries. With stop-first, the usual rules update the canaries' slots.
 */
export function hasCanariesBeside({ canary, policy }: RolloutContext): boolean {
  return canary !== undefined && policy.order === 'start-first'
}

/** True while no further slot may get the current version. */
export function isHeld(context: RolloutContext): boolean {
  return isStopped(context) || hasCanariesBeside(context)
}

/** True while no task of the current version may be added, not even a canary. */
export function isStopped({ service, gate }: RolloutContext): boolean {
  return service.rollout?.phase === 'paused' || gate.state !== 'open'
}

/** True while the tasks cannot reach each other. An update could then stop the members that hold a quorum. A rollback goes on. */
export function awaitsNetwork({ service, ranking }: RolloutContext): boolean {
  return service.rollout?.phase === 'updating' && ranking.isCutOff
}
