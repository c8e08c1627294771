/**
 * Decides which running tasks may be stopped voluntarily although no replacement runs yet, much like a Kubernetes disruption
 * budget. Rollouts, drains, rebalances, volume moves and the autoscaler all ask here, and their own policies only set the pace. A
 * task is unknown if its node cannot currently confirm whether it works. `members.ts` has the rule for clustered software.
 */

import { isUnderWay } from '../../../model/tasks/rollout.js'
import type { Task } from '../../../model/tasks/task.js'
import { sharesOf } from '../../../protocol/store/resources/task/task-counts.js'
import { desiredOf } from '../global.js'
import { isMeantToRun, isOver, nodeIsGone } from '../task-predicates.js'
import { type Members, type MemberWait, membersOf } from './members.js'
import { type TaskRanking, taskTier } from './task-ranking.js'
import { waitText } from './uncertainty.js'

export interface StopDecision {
  /** The tasks that may stop, all at once. The least valuable come first. */
  readonly going: readonly Task[]
  readonly spared: readonly Task[]
  /** Why the first task in `spared` must keep running. */
  readonly reason: string | undefined
  /** An unknown task that keeps the spared tasks from stopping. */
  readonly awaited?: Task | undefined
  /** Set if `reason` is the wait for another member of the service's group. */
  readonly member?: MemberWait | undefined
  /** `availability.minRunning` does not let all candidates go, even if every unknown task works. */
  readonly isOverBudget: boolean
}

/**
 * @param candidates Running tasks of the service, at most one for each slot.
 * @param purpose `replace`: the slot gets another task. `remove`: the slot goes, which is never urgent.
 */
export function evaluateStops(ranking: TaskRanking, candidates: readonly Task[], purpose: 'replace' | 'remove'): StopDecision {
  const { spec, policy } = ranking
  const members = purpose === 'replace' ? membersOf(ranking) : undefined
  if (members !== undefined) return evaluateMembers(ranking, members, candidates)
  const ranked = inStopOrder(ranking, candidates)
  const best = ranked.at(-1)
  if (best === undefined) return { going: [], spared: [], reason: undefined, isOverBudget: false }
  const leaving = new Set(ranked.map(({ slot }) => slot))
  const isBestNeeded = purpose === 'remove' || isLastThatWorks(ranking, best, leaving)
  const isReady = (task: Task): boolean => ranking.works(task) === 'yes'
  let ready = policy.minRunning === 0 ? Number.POSITIVE_INFINITY : countSlots(ranking, isReady)
  const blockerFor = (task: Task): string | undefined => {
    const left = ready - Number(isReady(task))
    if (left < policy.minRunning && ranking.works(task) !== 'no' && !isInOutage(ranking, task))
      return `${spec.name} has availability.minRunning ${policy.minRunning}, but only ${left} would keep running`
    if (task === best && isBestNeeded) return `${spec.name}.${task.slot} is the only task of ${spec.name} that works`
    const isBusy = purpose === 'remove' && ranking.of(task) === taskTier.good && ranking.hasLongJob(task)
    return isBusy ? `${spec.name}.${task.slot} runs a job` : undefined
  }
  const [going, spared]: [Task[], Task[]] = [[], []]
  let reason: string | undefined
  for (const task of ranked) {
    const blocker = blockerFor(task)
    reason ??= blocker
    if (blocker !== undefined) spared.push(task)
    else {
      going.push(task)
      if (isReady(task)) ready--
    }
  }
  if (reason === undefined) return { going, spared, reason, isOverBudget: false }
  const gone = new Set(going)
  const mayWork = (task: Task): boolean => ranking.works(task) !== 'no'
  const isOverBudget =
    ready <= policy.minRunning && countSlots(ranking, mayWork) - going.filter(mayWork).length <= policy.minRunning
  for (const task of ranking.view.tasksOfService(ranking.service.id)) {
    const isOther = task.slot !== best.slot && isMeantToRun(task) && !isOver(task) && !gone.has(task)
    const uncertainty = isOther ? ranking.uncertaintyOf(task) : undefined
    if (uncertainty !== undefined)
      return { going, spared, reason: `${reason}; ${waitText(ranking.view, task, uncertainty)}`, awaited: task, isOverBudget }
  }
  return { going, spared, reason, isOverBudget }
}

function evaluateMembers(ranking: TaskRanking, members: Members, candidates: readonly Task[]): StopDecision {
  const [going, spared]: [Task[], Task[]] = [[], []]
  let member: MemberWait | undefined
  for (const task of inStopOrder(ranking, candidates)) {
    const wait = members.waitOf(task)
    member ??= wait
    if (wait !== undefined) spared.push(task)
    else {
      going.push(task)
      members.recordStop(task)
    }
  }
  return { going, spared, reason: member?.reason, member, isOverBudget: false }
}

/**
 * True if an outage of its engine or network hides the task. It may stay unknown indefinitely, so it is not kept for the sake of
 * other unknown tasks.
 */
function isInOutage(ranking: TaskRanking, task: Task): boolean {
  return ranking.uncertaintyOf(task)?.isBrief === false
}

/** Sorts the least valuable tasks first. Tasks of equal worth keep their order. */
export function inStopOrder({ worthOf }: TaskRanking, tasks: readonly Task[]): readonly Task[] {
  const weighed = tasks.map((task) => ({ task, worth: worthOf(task) }))
  return weighed.sort((a, b) => a.worth - b.worth).map(({ task }) => task)
}

/**
 * True if none of the remaining slots works, but one may soon. If none can, waiting would not avoid the downtime, as with a
 * single replica. A fixed `parallelism` does not wait for monitor periods, and may ask for all slots at once.
 */
function isLastThatWorks(ranking: TaskRanking, best: Task, leaving: ReadonlySet<number>): boolean {
  const { view, service, spec, policy } = ranking
  // The lowest tier that counts as working. An `onTrial` task runs healthily. From `canary` up, it has also passed its monitor
  // period.
  const working = policy.parallelism === undefined ? taskTier.canary : taskTier.onTrial
  if (ranking.of(best) < working || (policy.parallelism ?? 0) >= desiredOf(view, spec)) return false
  const tolerated = new Set(isUnderWay(service.rollout) ? service.rollout?.failed : [])
  let isWorthWaiting = false
  for (const task of view.tasksOfService(service.id)) {
    if (leaving.has(task.slot)) continue
    const works = ranking.works(task, working)
    if (works === 'yes' || (works === 'unknown' && isInOutage(ranking, best))) return false
    const isAlive = task.node !== undefined && isMeantToRun(task) && !isOver(task) && !nodeIsGone(view, task)
    isWorthWaiting ||= (isAlive || ranking.returnsAfterReboot(task)) && !tolerated.has(task.slot)
  }
  return isWorthWaiting
}

/**
 * Counts the slots (replicas) that have a matching task. One steady slot, which runs healthily, is checked on behalf of all with
 * the same version and node, unless a volume transfer may stop some, or some may be unobserved.
 */
function countSlots(ranking: TaskRanking, counts: (task: Task) => boolean): number {
  const { view, service, spec } = ranking
  const taskCounts = view.taskCounts(service.id)
  const isReady = (slot: number): boolean => [...view.tasksOfSlot(service.id, slot)].some(counts)
  let count = [...taskCounts.unsteady.unordered].filter(isReady).length
  for (const { steady, node } of sharesOf(taskCounts)) {
    const [first] = steady.unordered
    if (spec.task.mounts !== undefined || ranking.hasGapsOn(node)) count += [...steady.unordered].filter(isReady).length
    else if (first !== undefined && isReady(first)) count += steady.size
  }
  return count
}
