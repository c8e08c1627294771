/**
 * Reports slow crash loops as problems in `skein status`. With a memory leak, for example, a task runs nearly all the time but
 * keeps dying. A slot is one replica, such as `web.2`, across its successive tasks. Pure.
 */

import { dayMs } from '../../base/clock.js'
import {
  crashOf,
  type FoundProblem,
  type ProblemContext,
  pluralize,
  tasksProblemId,
} from '../../control/manager/problem-context.js'
import { closedBecause, type ResolutionCheck, recovered, serviceOutcome } from '../../control/manager/problem-outcome.js'
import { isCurrent } from '../../control/orchestrator/index.js'
import { formatRoundedDuration } from '../../model/nodes/host-measures.js'
import type { Service } from '../../model/spec/service.js'
import { ranAtMostMs, settledMs, type Task, taskId } from '../../model/tasks/task.js'
import { hasReason, taskFailureText } from '../../model/tasks/task-status.js'
import { namespaceOf, qualifiedName } from '../../model/tenants/namespace.js'
import type { StoreView } from '../../protocol/store/view.js'
import { hasCrashed, isServer, slotsRead } from './slot-problems.js'

/** For one slot, so that a large service is not listed for its size. The default task history holds five. */
const crashesMin = 3

export function crashLoopProblem({ view, nowMs }: ProblemContext, service: Service): FoundProblem | undefined {
  const crashes = recentCrashes(view, service, nowMs)
  const [first, last] = [crashes[0], crashes.at(-1)]
  if (first === undefined || last === undefined || crashes.length < crashesMin) return undefined
  const { id, spec } = service
  const count = `${spec.name}.${last.slot} crashed ${pluralize(crashes.length, 'time')} in ${formatRoundedDuration(nowMs - first.observedAtMs)}`
  return {
    id: `crashes/${id}`,
    kind: 'tasks',
    severity: 'warning',
    title: `${qualifiedName(service, spec.name)} crashes repeatedly`,
    detail: `${count}, most recently ${formatRoundedDuration(nowMs - last.observedAtMs)} ago: ${taskFailureText(last)}`,
    remedy: `read its output with skein task logs ${taskId(last)}; a new version or skein service restart ${spec.name} resets the count`,
    scope: namespaceOf(service),
    service: id,
    sinceMs: first.observedAtMs,
    // If the service also lacks tasks, this is shown as a part of that problem, with the text `asEffect`.
    causes: [tasksProblemId(id)],
    asEffect: count,
    ...crashOf(last),
  }
}

export const endOfCrashes: ResolutionCheck = (context, id) =>
  serviceOutcome(context, id, (_, service) =>
    crashesBySlot(context.view, service, context.nowMs).some((crashes) => crashes.some((task) => !isCurrent(context.view, task)))
      ? closedBecause('the service was updated or restarted')
      : recovered,
  )

/** The last day's crashes of the current version, in the slot that has the most. Oldest first. */
export function recentCrashes(view: StoreView, service: Service, nowMs: number): readonly Task[] {
  return crashesBySlot(view, service, nowMs)
    .map((crashes) => crashes.filter((task) => isCurrent(view, task)))
    .reduce((most, crashes) => (crashes.length > most.length ? crashes : most), [])
}

function crashesBySlot(view: StoreView, service: Service, nowMs: number): readonly (readonly Task[])[] {
  if (service.spec.mode?.job !== undefined) return []
  // Failed starts are left out. They are listed while they last, and often end for good once a dependency is up.
  const counts = (task: Task): boolean =>
    nowMs - task.observedAtMs < dayMs &&
    ranAtMostMs(task) >= settledMs &&
    task.observed !== 'rejected' &&
    task.desired !== 'remove' &&
    hasCrashed(task, service) &&
    !hasReason(task, 'never-healthy', 'fenced', 'evicted', 'peer-stopped')
  const { failures, steadyCount, unsteady } = view.taskCounts(service.id)
  // A server that exits with 0 is not among the failures, so its first slots are read as a sample.
  const length = isServer(service.spec) ? Math.min(slotsRead.least, steadyCount + unsteady.size) : 0
  const slots = new Set(Array.from({ length }, (_, at) => at + 1))
  for (const task of failures) if (counts(task) && slots.add(task.slot).size >= slotsRead.most) break
  return [...slots].sort((a, b) => a - b).map((slot) => [...view.tasksOfSlot(service.id, slot)].filter(counts))
}
