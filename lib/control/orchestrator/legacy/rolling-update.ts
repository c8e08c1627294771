/**
 * The rolling update of clusters below the capability `rollouts`. An older manager may lead next, so the update must proceed as
 * that release would do it, and its progress is derived from the tasks alone.
 *
 * Running slots (replicas) are replaced one at a time, stop-first, once all earlier replacements run. Slots that find no node
 * within `searchMs` of losing theirs do not block the update. The first replacements are monitored before more follow. Slots that
 * are not running are replaced at once.
 */

import { earlier } from '../../../base/clock.js'
import type { Task } from '../../../model/tasks/task.js'
import type { SlotLayout } from '../layout.js'
import type { RolloutContext } from '../rollout/context.js'
import { noRolloutDecision, type Steering } from '../rollout/decision.js'
import { noMoves } from '../rollout/replacement.js'
import type { SlotOccupancy } from '../slots.js'
import { endedByItself } from '../task-predicates.js'
import { type SlotState, TaskFreshness } from '../update.js'

/** A task of the new version is on trial until it has run this long. */
export const trialMs = 5_000

/** After the new version has failed in a slot, the update waits until that slot has run this long. */
const trialAfterFailureMs = 30_000

interface DueReplacements {
  /** The tasks to replace now. */
  readonly tasks: readonly Task[]
  /** When more tasks may become replaceable even if the view stays the same. */
  readonly wakeAtMs: number | undefined
}

export function steerWithoutRecord({ view, service, spec, nowMs }: RolloutContext, layout: SlotLayout): Steering {
  if (layout.undecidedUntilMs !== undefined) return { moves: noMoves, decision: noRolloutDecision }
  const slotStates = layout.slotStates.filter(({ occupancy }) => occupancy.state !== 'vacant')
  const retained =
    spec.placement.maxPerNode > 0
      ? new Set(slotStates.flatMap(({ occupancy }) => (occupancy.state === 'filled' ? [occupancy.task] : [])))
      : undefined
  const { tasks, wakeAtMs } = nextReplacements(slotStates, new TaskFreshness(view, service, spec, retained), nowMs)
  return { moves: { ...noMoves, replaced: tasks }, decision: { ...noRolloutDecision, wakeAtMs } }
}

function nextReplacements(slotStates: readonly SlotState[], freshness: TaskFreshness, nowMs: number): DueReplacements {
  const outdated: Extract<SlotOccupancy, { readonly state: 'filled' }>[] = []
  for (const { occupancy } of slotStates)
    if (occupancy.state === 'filled' && !freshness.isCurrent(occupancy.task)) outdated.push(occupancy)
  const idle = outdated.filter((each) => isDown(each) && freshness.canReplace(each.task)).map(({ task }) => task)
  const running = outdated.find((each) => !isDown(each) && freshness.canReplace(each.task))?.task
  if (running === undefined) return { tasks: idle, wakeAtMs: undefined }
  const down = slotStates.filter(({ occupancy }) => isDown(occupancy))
  const waits = [trialUntilMs(slotStates, freshness, nowMs), ...down.map(({ slot }) => freshness.holdsUpUntilMs(slot, running))]
  const underWay = waits.filter((untilMs) => untilMs === undefined || untilMs > nowMs)
  const wakeAtMs = underWay.reduce(earlier, undefined)
  return underWay.length > 0 ? { tasks: idle, wakeAtMs } : { tasks: [...idle, running], wakeAtMs: undefined }
}

/**
 * When the next slot may be updated. No more slots are on trial than have passed their trial. A version that crashes late
 * therefore affects few slots, while a large service still updates quickly. After a failure the update waits for
 * `trialAfterFailureMs`.
 */
function trialUntilMs(slotStates: readonly SlotState[], freshness: TaskFreshness, nowMs: number): number {
  let proved = 0
  let failedUntilMs = Number.NEGATIVE_INFINITY
  const onTrial: number[] = []
  for (const { slot, occupancy } of slotStates) {
    if (occupancy.state !== 'filled' || isDown(occupancy) || !freshness.isCurrent(occupancy.task)) continue
    const { task } = occupancy
    const sinceMs = task.observedAtMs
    if (sinceMs + trialMs > nowMs) onTrial.push(sinceMs + trialMs)
    else proved++
    if (freshness.hasFailed(slot, task)) failedUntilMs = Math.max(failedUntilMs, sinceMs + trialAfterFailureMs)
  }
  return onTrial.length < Math.max(1, proved)
    ? failedUntilMs
    : Math.max(
        failedUntilMs,
        onTrial.reduce((least, ms) => Math.min(least, ms)),
      )
}

/** True if the slot should run but does not, which blocks an update. A slot that ended by losing its node does not count. */
function isDown(occupancy: SlotOccupancy): boolean {
  if (occupancy.state === 'filled') return occupancy.task.observed !== 'running' || occupancy.task.desired !== 'running'
  if (occupancy.state !== 'ended') return occupancy.state === 'empty'
  const { last, decision } = occupancy
  return decision.kind === 'exhausted' && endedByItself(last)
}
