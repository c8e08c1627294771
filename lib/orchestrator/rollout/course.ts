/** What all rules of one plan know about a service, and how they read a slot that holds two live tasks. Pure. */

import type { OpenCanary } from '../../model/canary.js'
import { isUnderWay, lastGood, wasGood } from '../../model/rollout.js'
import type { ResolvedServiceSpec, Service } from '../../model/service.js'
import { rank, type Task } from '../../model/task.js'
import { hasRoomFor } from '../../scheduler/index.js'
import type { PortWait } from '../../store/nouns/service/port-wait.js'
import type { View } from '../../store/view.js'
import type { Gate } from '../gate-state.js'
import { isSameProgram } from '../program.js'
import { ableTasks, occupancyOf, type Slot } from '../slots.js'
import { type Standings, standing } from '../stops/standing.js'
import { isMeantToRun, isServing, mustLeave } from '../task-facts.js'
import type { Freshness, Place } from '../update.js'
import { type Policy, timeToHealthMs } from './policy.js'

export interface Course {
  readonly view: View
  readonly service: Service
  readonly spec: ResolvedServiceSpec
  readonly nowMs: number
  readonly policy: Policy
  readonly freshness: Freshness
  readonly standings: Standings
  readonly gate: Gate
  /** Set while a canary holds the rollout back. */
  readonly canary?: OpenCanary | undefined
  /** Set until the version's routed ports have accepted a connection. Its running tasks prove nothing meanwhile. */
  readonly port?: PortWait | undefined
}

/**
 * With start-first, canaries run beside the old tasks of their slots. The usual rules then see only the old tasks, and treat them as
 * during a pause, while `canary-tasks` keeps the canaries. With stop-first, the usual rules update the canaries' slots.
 */
export function hasCanariesBeside({ canary, policy }: Course): boolean {
  return canary !== undefined && policy.order === 'start-first'
}

/** True while no further slot may get the current version. */
export function isHeld(course: Course): boolean {
  return isStopped(course) || hasCanariesBeside(course)
}

/** True while no task of the current version may be added, not even a canary. */
export function isStopped({ service, gate }: Course): boolean {
  return service.rollout?.phase === 'paused' || gate.state !== 'open'
}

/**
 * The spec version of a slot's next task. While an update is held, slots that it has not reached stay on their version, and new
 * slots get the last good version. Undefined if no version may start.
 */
export function versionFor(course: Course, { tasks }: Slot): number | undefined {
  const { specVersion, rollout, kept } = course.service
  if (rollout?.rollback !== undefined) return specVersion
  const firstCanary = isHeld(course) ? undefined : course.canary?.fromVersion
  if (!isHeld(course) && firstCanary === undefined)
    return versionForLoad(course, tasks) ?? versionDuringTrial(course, tasks) ?? specVersion
  const last = tasks.find(isMeantToRun) ?? tasks.findLast(({ desired }) => desired !== 'remove')
  const fallback = rollout?.phase === 'completed' ? undefined : lastGood(kept)
  if (last === undefined) return fallback?.specVersion ?? (course.gate.state === 'open' ? specVersion : undefined)
  return last.specVersion < (firstCanary ?? rollout?.specVersion ?? 0) ? last.specVersion : specVersion
}

/**
 * A slot that wakes or is added for the load has clients waiting. While the new version is unproven, the last good version starts in
 * it, and is exchanged as usual. That version may be broken by now, so it gets one attempt. Undefined for all other slots.
 */
function versionForLoad(course: Course, tasks: readonly Task[]): number | undefined {
  const { view, service, spec, policy, nowMs } = course
  const { rollout, kept, previous, autoscaled } = service
  if (rollout?.phase !== 'updating' || rollout.done > 0) return undefined
  const good = lastGood(kept)?.specVersion
  // An operator who scales to zero around a deploy does not want the old version to run again.
  if (good === undefined || view.spec(service.id, good)?.source?.autoscale === undefined) return undefined
  if ((autoscaled ?? previous?.autoscale) === undefined || isSameProgram(view, service, spec, good)) return undefined
  const [first, second] = tasks.filter(({ desired }) => desired !== 'remove')
  // With stop-first, the first slot must try the new version.
  if (first === undefined) return policy.order === 'start-first' || isOnTrial(course) ? good : undefined
  const isStarting = second === undefined && first.specVersion === good && rank(first.observed) < rank('running')
  return isStarting && nowMs < attemptEndMs(course, first) ? good : undefined
}

/** Until when a rollout waits for a task of the good version to start. */
export function attemptEndMs({ policy }: Course, task: Task): number {
  return task.createdAtMs + timeToHealthMs(policy, task)
}

/**
 * While another slot tries the new version for the first time, a slot that loses its task restarts on its good version. Otherwise
 * one lost node and a bad version would take both replicas of a service. Undefined for all other slots.
 */
function versionDuringTrial(course: Course, tasks: readonly Task[]): number | undefined {
  const { rollout, kept } = course.service
  const last = tasks.at(-1)
  if (rollout?.phase !== 'updating' || rollout.done > 0 || last === undefined || last.desired === 'remove') return undefined
  if (course.freshness.isCurrent(last)) return undefined
  return wasGood(kept, last.specVersion) && isOnTrial(course) ? last.specVersion : undefined
}

const trials = new WeakMap<Course, boolean>()

/** True if some slot has a task of the new version that waits for no other slot. The answer holds for the whole plan. */
function isOnTrial(course: Course): boolean {
  const { view, service } = course
  const tries = (tasks: readonly Task[]): boolean =>
    ableTasks(view, tasks).some(
      ({ specVersion, node, desired }) =>
        specVersion === service.specVersion && node !== undefined && (desired === 'running' || !tasks.some(isServing)),
    )
  const { cohorts, unsteady } = view.census(service.id)
  const isTried =
    trials.get(course) ??
    (Boolean(cohorts.get(service.specVersion)?.steadySince.size) ||
      [...unsteady].some((slot) => tries([...view.tasksOfSlot(service.id, slot)])))
  trials.set(course, isTried)
  return isTried
}

/** The spec version of the successor of a task that leaves its node. A drain must not spread an unproven version. */
export function versionForMove(course: Course, task: Task): number {
  const { specVersion, rollout } = course.service
  const isUnproven = rollout?.rollback === undefined && (isUnderWay(rollout) || isHeld(course))
  return isUnproven && !course.freshness.isCurrent(task) ? task.specVersion : specVersion
}

/** Reads a slot. In an exchange, the slot is filled by its running task, the incumbent, and also has a `successor`. */
export function placeOf(course: Course, whole: Slot): Place {
  const { view, service, nowMs, canary } = course
  const slot =
    canary && hasCanariesBeside(course)
      ? { ...whole, tasks: whole.tasks.filter((task) => task.specVersion < canary.fromVersion) }
      : whole
  const specVersion = versionFor(course, slot) ?? service.specVersion
  const isCurrent = specVersion === service.specVersion
  const spec = isCurrent ? course.spec : (view.spec(service.id, specVersion) ?? course.spec)
  const place = { slot, occupancy: occupancyOf(view, slot, isCurrent ? service : { ...service, specVersion }, spec, nowMs) }
  const able = slot.tasks.length < 2 ? [] : ableTasks(view, slot.tasks)
  const [incumbent, successor] = [able.find(isServing), able.at(-1)]
  if (incumbent === undefined || successor === undefined || incumbent === successor) return place
  const occupancy = { state: 'filled', task: incumbent } as const
  if (movesBeforeUpdate(course, incumbent, successor)) return { slot, occupancy }
  if (isSuccessorWanted(course, incumbent, successor)) return { slot, occupancy, successor }
  // A task whose node has returned gives way to its running replacement, but never to a version that is being rolled back.
  return course.freshness.isCurrent(successor) || successor.specVersion === incumbent.specVersion ? place : { slot, occupancy }
}

/** A drain has a deadline, so a good task does not wait for an unproven successor that may never serve. It moves as it is. */
function movesBeforeUpdate(course: Course, incumbent: Task, successor: Task): boolean {
  const { view, service, standings } = course
  if (service.rollout?.done !== 0 || !mustLeave(view, incumbent)) return false
  if (successor.specVersion === versionForMove(course, incumbent) || standings.of(successor) >= standing.onTrial) return false
  const own = view.spec(service.id, incumbent.specVersion)
  return own !== undefined && standings.of(incumbent) === standing.good && hasRoomFor(view, service, own, () => true)
}

function isSuccessorWanted(course: Course, incumbent: Task, successor: Task): boolean {
  const { view, freshness } = course
  if (course.service.rebalance?.moves.some(({ to }) => to === successor.handle)) return true
  if (mustLeave(view, incumbent) && successor.specVersion === versionForMove(course, incumbent)) return true
  return !freshness.isCurrent(incumbent) && freshness.isCurrent(successor) && (!isHeld(course) || isServing(successor))
}
