/**
 * Evaluates the progress of one wave (batch) of a rebalance. Each move replaces a task with a successor on another node, and the
 * service's own planner carries it out.
 */

import { earlier } from '../../../base/clock.js'
import { isFailing } from '../../../model/spec/health.js'
import type { RebalanceRecord } from '../../../model/tasks/rebalance.js'
import { isTerminal, type Task } from '../../../model/tasks/task.js'
import { taskText } from '../../../model/tasks/task-status.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { nodeIsLost } from '../../../scheduler/index.js'
import { silentPreparingMs } from '../rollout/failure.js'
import { type RolloutPolicy, timeToHealthMs } from '../rollout/policy.js'
import { isMeantToRun, isServing, nodeIsGone } from '../task-predicates.js'

export interface RebalanceWave {
  isOver: boolean
  moved: number
  /** Why the first move that failed did so. */
  failure: string | undefined
  /** Successors that have missed their deadline, and whose predecessors still run. */
  readonly overdue: number[]
  wakeAtMs: number | undefined
}

export function waveOf(view: StoreView, { moves }: RebalanceRecord, policy: RolloutPolicy, nowMs: number): RebalanceWave {
  const wave: RebalanceWave = { isOver: true, moved: 0, failure: undefined, overdue: [], wakeAtMs: undefined }
  for (const move of moves) {
    const [from, to] = [view.task(move.from), view.task(move.to)]
    const isScaledAway = [from, to].every((task) => task === undefined || task.desired === 'remove')
    if (isScaledAway) continue
    const where = to === undefined ? 'a replacement' : `the replacement on ${view.node(to.node ?? '')?.name ?? 'a removed node'}`
    if (to === undefined || isTerminal(to.observed)) wave.failure ??= `${where} has ended${to ? `: ${taskText(to)}` : ''}`
    else if (nodeIsLost(view, to) || !isMeantToRun(to)) wave.failure ??= `${where} has lost its node`
    else if (isServing(to) && !isFailing(to)) {
      if (from === undefined || isTerminal(from.observed) || nodeIsGone(view, from)) wave.moved++
      else wave.isOver = false
    } else if (nowMs < deadlineOf(to, policy)) {
      wave.isOver = false
      wave.wakeAtMs = earlier(wave.wakeAtMs, deadlineOf(to, policy))
    } else {
      wave.failure ??= `${where} did not get ready in time: ${taskText(to)}`
      if (from !== undefined && isServing(from)) wave.overdue.push(to.handle)
    }
  }
  return wave
}

function deadlineOf(task: Task, policy: RolloutPolicy): number {
  const hasStarted = task.observed === 'starting' || task.observed === 'running'
  return task.observedAtMs + (hasStarted ? timeToHealthMs(policy, task) : Math.max(policy.progressDeadlineMs, silentPreparingMs))
}
