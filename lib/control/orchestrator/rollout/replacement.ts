/**
 * Chooses the exchanges that begin and end now. Updates and drains replace a running task in the same way: its successor is
 * created first. With start-first the task stops once the successor runs. With stop-first it stops once the successor is
 * prepared, so a failed pull costs nothing. Only if the successor finds no room does the task stop before that. Pure.
 */

import { isFailing } from '../../../model/spec/health.js'
import { trialFromMs } from '../../../model/tasks/rollout.js'
import type { Task } from '../../../model/tasks/task.js'
import { homesOfTask } from '../../../protocol/store/nouns/volume/queries.js'
import { hasRoomFor, hasRoomInPlaceOf, volumeGiverOf } from '../../../scheduler/index.js'
import { inOrderOfGoing, judgeStops } from '../stops/judge.js'
import { isServing, mustLeave } from '../task-facts.js'
import type { Place } from '../update.js'
import { awaitedPortsOf } from './arrivals.js'
import { type Course, isHeld } from './context.js'
import { retryAtMs } from './failure.js'
import { versionForMove } from './next-version.js'
import { movesAllowed, overlapMs, stopsAllowed, updatesAllowed } from './policy.js'
import { type Resting, restingOutdated } from './resting.js'
import type { Exchange, Tally } from './tally.js'

export interface Moves {
  /** Slots that get a successor. */
  readonly begun: readonly { readonly place: Place; readonly specVersion: number }[]
  /** Tasks that stop while the other task of their exchange stays. */
  readonly stopped: readonly Task[]
  /** The tasks in `stopped` that leave their node although no other node can take them. */
  readonly stranded: readonly Task[]
  /** Tasks that stop, after which their slots are filled again. */
  readonly replaced: readonly Task[]
}

export const noMoves: Moves = { begun: [], stopped: [], stranded: [], replaced: [] }

/** Updates the tally's counts with each choice, so that later choices see what is left of the budget. */
export function nextMoves(course: Course, tally: Tally, resting: Resting): Moves {
  const { view, service, spec, freshness } = course
  const needsRoom = tally.leaving.length > 0 || tally.exchanges.some(({ isUnplaced }) => isUnplaced)
  const isFull = needsRoom && !hasRoomFor(view, service, spec, () => true)
  const relieved = tally.exchanges.filter((exchange) => isRelieved(course, tally, exchange)).map(({ task }) => task)
  const stranded = strandedTasks(course, tally)
  // The judge reads the tables, which do not have this plan's stops yet.
  const interrupted = stranded.length > 0 ? [] : interruptedTasks(course, tally, { isFull })
  const begun = [...beginMoves(course, tally, { isFull }), ...beginUpdates(course, tally, resting)]
  const replaced = isHeld(course) ? [] : tally.idle.filter((task) => freshness.canReplace(task))
  return { begun, stopped: [...tally.overdue, ...relieved, ...stranded, ...interrupted], stranded, replaced }
}

/** True if the successor has run for long enough to take over. */
function isRelieved(course: Course, tally: Tally, { task, successor }: Exchange): boolean {
  const { view, service, policy, port, freshness } = course
  if (!isServing(successor) || isFailing(successor)) return false
  const isSilent = awaitedPortsOf(view, service, task, successor).length > 0
  if (isSilent && tally.waitsUntil(successor.observedAtMs + policy.progressDeadlineMs)) return false
  if (mustLeave(view, task) && successor.specVersion === versionForMove(course, task)) return true
  if (port !== undefined && freshness.isCurrent(successor) && !freshness.isCurrent(task)) return false
  return !tally.waitsUntil(trialFromMs(service, successor.observedAtMs) + overlapMs(policy, tally.total))
}

/** Tasks that no other node can take stop at once, unless the drain holds them or the service needs them. */
function strandedTasks({ view, policy, standings }: Course, tally: Tally): readonly Task[] {
  const drainOf = ({ node = '' }: Task) => view.node(node)?.drain
  const all = tally.exchanges.flatMap(({ task, isUnplaced }) => (isUnplaced && mustLeave(view, task) ? task : []))
  const due = all.filter((task) => !drainOf(task)?.isHolding)
  const going = new Set(judgeStops(standings, due, 'replace').going.slice(0, Math.max(0, tally.serving - policy.minRunning)))
  for (const task of all) if (!going.has(task)) tally.waitsUntil(drainOf(task)?.untilMs ?? 0)
  tally.serving -= going.size
  return [...going]
}

/** Tasks that stop before their successor runs, because it is prepared or needs their room. */
function interruptedTasks(course: Course, tally: Tally, { isFull }: { readonly isFull: boolean }): readonly Task[] {
  const { view, service, spec, policy, freshness } = course
  const cramped = tally.exchanges.filter(({ task, isUnplaced }) => isUnplaced && !mustLeave(view, task))
  // Another exchange will free its room, so start-first can wait for that instead of interrupting a slot.
  const canWait = policy.order === 'start-first' && tally.doubled > cramped.length
  const needsItsRoom = ({ task, successor }: Exchange): boolean => {
    const homes = [
      ...homesOfTask(view, successor).map(({ node }) => node),
      ...(successor.pinnedNode ? [successor.pinnedNode] : []),
    ]
    if (homes.length === 0 && isFull) return freshness.canReplace(task)
    if (homes.length === 0 && volumeGiverOf(view, successor)?.handle !== task.handle) return false
    return homes.every((node) => node === task.node) && hasRoomInPlaceOf(view, service, spec, task, () => true)
  }
  const prepared = tally.exchanges.filter(({ successor }) => successor.desired === 'ready' && successor.observed === 'ready')
  const due = [...prepared, ...(canWait ? [] : cramped.filter(needsItsRoom))].map(({ task }) => task)
  const paced = inOrderOfGoing(course.standings, due).slice(0, stopsAllowed(policy, tally))
  const { going: tasks, spared, why } = judgeStops(course.standings, paced, 'replace')
  tally.whySpared = why
  tally.serving -= tasks.length
  // A spared task must not hold up the replacement of the broken tasks for which it stands in.
  tally.doubled -= tasks.length + spared.length
  tally.down += tasks.length
  return tasks
}

function beginMoves(course: Course, tally: Tally, { isFull }: { readonly isFull: boolean }): Moves['begun'] {
  const { worthOf } = course.standings
  const begun = tally.leaving
    .toSorted((a, b) => worthOf(a.task) - worthOf(b.task))
    .map(({ place, task }) => ({ place, specVersion: versionForMove(course, task) }))
    .filter(({ place, specVersion }) => !tally.waitsUntil(retryAtMs(course, place, specVersion)))
    // Without room no successor starts, so there is nothing to pace.
    .slice(0, isFull ? undefined : movesAllowed(course.policy, tally))
  tally.doubled += begun.length
  return begun
}

/**
 * Takes the tasks that are missed least first, and of these the lowest slots. A slot whose successor has failed gets one more
 * attempt, after all other slots.
 */
function beginUpdates(course: Course, tally: Tally, resting: Resting): Moves['begun'] {
  const count = isHeld(course) ? 0 : updatesAllowed(course.policy, tally)
  if (count === 0) return []
  const { specVersion } = course.service
  const { worthOf, busyCount } = course.standings
  const worthIn = ({ occupancy }: Place): number => (occupancy.state === 'filled' ? worthOf(occupancy.task) : 0)
  const lowest = (excluded: ReadonlySet<number>): readonly Place[] => {
    const accepts = (place: Place): boolean =>
      !excluded.has(place.slot.number) &&
      place.occupancy.state === 'filled' &&
      course.freshness.canReplace(place.occupancy.task) &&
      !tally.waitsUntil(retryAtMs(course, place, specVersion))
    const places = [
      ...tally.outdated.map(({ place }) => place).filter(accepts),
      ...restingOutdated(course, resting, count + busyCount, accepts),
    ]
    // A slot is in both lists if it came to rest between two steps of this plan.
    const bySlot = new Map(places.map((place) => [place.slot.number, place]))
    return [...bySlot.values()].sort((a, b) => worthIn(a) - worthIn(b) || a.slot.number - b.slot.number).slice(0, count)
  }
  const untried = lowest(tally.failed)
  const hasRoom = untried.length < count && tally.failed.size > 0
  const retried = hasRoom ? lowest(new Set([...tally.failedAgain, ...untried.map(({ slot }) => slot.number)])) : []
  return [...untried, ...retried].slice(0, count).map((place) => ({ place, specVersion }))
}
