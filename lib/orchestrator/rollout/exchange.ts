/**
 * Chooses the exchanges that begin and end now. Updates and drains replace a running task in the same way: its successor is
 * created first. With start-first the task stops once the successor runs. With stop-first it stops once the successor is
 * prepared, so a failed pull costs nothing. Only if the successor finds no room does the task stop before that. Pure.
 */

import { isFailing } from '../../model/health.js'
import type { Task } from '../../model/task.js'
import { hasRoomFor, hasRoomInPlaceOf, volumeGiverOf } from '../../scheduler/index.js'
import { homesOfTask } from '../../store/nouns/volume/queries.js'
import { isServing, mustLeave } from '../task-facts.js'
import type { Place } from '../update.js'
import { type Course, isHeld, versionForMove } from './course.js'
import { retryAtMs } from './failure.js'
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
  const interrupted = interruptedTasks(course, tally, { isFull })
  const begun = [...beginMoves(course, tally, { isFull }), ...beginUpdates(course, tally, resting)]
  const replaced = isHeld(course) ? [] : tally.idle.filter((task) => freshness.canReplace(task))
  return { begun, stopped: [...tally.overdue, ...relieved, ...stranded, ...interrupted], stranded, replaced }
}

/** True if the successor has run for long enough to take over. */
function isRelieved({ view, policy }: Course, tally: Tally, { task, successor }: Exchange): boolean {
  if (!isServing(successor) || isFailing(successor)) return false
  return mustLeave(view, task) || !tally.waitsUntil(successor.observedAtMs + overlapMs(policy, tally.total))
}

/** Tasks that no other node can take stop at once, unless the drain holds them or the budget needs them. */
function strandedTasks({ view, policy }: Course, tally: Tally): readonly Task[] {
  const tasks: Task[] = []
  for (const { task, isUnplaced } of tally.exchanges) {
    if (!isUnplaced || !mustLeave(view, task)) continue
    const drain = view.node(task.node ?? '')?.drain
    if (drain?.isHolding || tally.serving <= policy.minRunning) {
      if (drain !== undefined) tally.waitsUntil(drain.untilMs)
      continue
    }
    tally.serving--
    tasks.push(task)
  }
  return tasks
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
  const tasks = [...prepared, ...(canWait ? [] : cramped.filter(needsItsRoom))]
    .slice(0, stopsAllowed(policy, tally))
    .map(({ task }) => task)
  tally.serving -= tasks.length
  tally.doubled -= tasks.length
  tally.down += tasks.length
  return tasks
}

function beginMoves(course: Course, tally: Tally, { isFull }: { readonly isFull: boolean }): Moves['begun'] {
  const begun = tally.leaving
    .map(({ place, task }) => ({ place, specVersion: versionForMove(course, task) }))
    .filter(({ place, specVersion }) => !tally.waitsUntil(retryAtMs(course, place, specVersion)))
    // Without room no successor starts, so there is nothing to pace.
    .slice(0, isFull ? undefined : movesAllowed(course.policy, tally))
  tally.doubled += begun.length
  return begun
}

/** Takes the lowest slots first. A slot whose successor has failed gets one more attempt, after all other slots. */
function beginUpdates(course: Course, tally: Tally, resting: Resting): Moves['begun'] {
  const count = isHeld(course) ? 0 : updatesAllowed(course.policy, tally)
  if (count === 0) return []
  const { specVersion } = course.service
  const lowest = (excluded: ReadonlySet<number>): readonly Place[] => {
    const accepts = (place: Place): boolean =>
      !excluded.has(place.slot.number) &&
      place.occupancy.state === 'filled' &&
      course.freshness.canReplace(place.occupancy.task) &&
      !tally.waitsUntil(retryAtMs(course, place, specVersion))
    const places = [
      ...tally.outdated.map(({ place }) => place).filter(accepts),
      ...restingOutdated(course, resting, count, accepts),
    ]
    // A slot is in both lists if it came to rest between two steps of this plan.
    const bySlot = new Map(places.map((place) => [place.slot.number, place]))
    return [...bySlot.values()].sort((a, b) => a.slot.number - b.slot.number).slice(0, count)
  }
  const untried = lowest(tally.failed)
  const hasRoom = untried.length < count && tally.failed.size > 0
  const retried = hasRoom ? lowest(new Set([...tally.failedAgain, ...untried.map(({ slot }) => slot.number)])) : []
  return [...untried, ...retried].slice(0, count).map((place) => ({ place, specVersion }))
}
