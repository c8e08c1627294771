/**
 * Plans replicated services: one slot per desired replica, and one live task per slot. A single pure function handles scaling,
 * restarts, lost nodes and rolling updates, because they all act on the same slots.
 * Source: SwarmKit's replicated orchestrator.
 */

import type { Service } from '../model/service.js'
import type { Task } from '../model/task.js'
import type { View } from '../store/view.js'
import { fencedUntilMs, noSilence, type Silence } from './fencing.js'
import { gateOf } from './gate.js'
import { globalPlaces } from './global.js'
import { planJob } from './jobs/plan-job.js'
import { earlier, type PlanStep, TaskChanges } from './plan.js'
import { startsAtMs } from './restart.js'
import { keptOf } from './shrink.js'
import { type Occupancy, occupancyOf, type Slot, slotsOf } from './slots.js'
import { isAway, isMeantToRun } from './task-facts.js'
import { Freshness, nextReplacements, type Place } from './update.js'

/** Tasks looked at between two steps while searching for tasks of removed services. */
const tasksPerStep = 2_000

/** Plans each service in turn, then removes tasks whose service is gone. */
export function* planServices(view: View, nowMs: number, silence: Silence = noSilence): Generator<PlanStep, void> {
  // Copy the ids first. The view may change between steps, and no service may be planned twice.
  const ids = Array.from(view.services(), ({ id }) => id)
  for (const id of ids) {
    const service = view.service(id)
    if (service?.spec.mode?.job !== undefined) yield planJob(view, service, nowMs, silence)
    else if (service !== undefined) yield* planService(view, service, nowMs, silence)
  }
  yield* planLeftovers(view)
}

/** Slots looked at between two steps: some milliseconds of work. */
const slotsPerStep = 2_000
const nothing: PlanStep = { ops: [], wakeAtMs: undefined }

/**
 * Plans one service. The last step carries all operations. Earlier steps only read, so that a large service does not block the
 * event loop. A task that changes between steps is treated as if it had changed just after the plan.
 */
function* planService(view: View, service: Service, nowMs: number, silence: Silence): Generator<PlanStep, void> {
  const spec = view.spec(service.id, service.specVersion)
  if (spec === undefined) return
  const gate = gateOf(view, service, spec)
  if (gate.state !== 'open') return yield { ops: (gate.state === 'wait' && gate.ops) || [], wakeAtMs: undefined }
  const changes = new TaskChanges()
  const all: Place[] = []
  for (const slot of slotsOf(view, service.id)) {
    all.push({ slot, occupancy: occupancyOf(view, slot, service, spec, nowMs) })
    if (all.length % slotsPerStep === 0) yield nothing
  }
  const taken = all.filter(({ occupancy }) => occupancy.state !== 'vacant')
  const pinned = spec.mode.isGlobal && globalPlaces(view, spec, all)
  const { places, undecidedUntilMs } = pinned
    ? { ...pinned, undecidedUntilMs: undefined }
    : keptOf(taken, spec.mode.replicas, service.updatedAtMs, nowMs)
  yield nothing
  if (pinned) for (const task of pinned.surplus) changes.remove(task)
  else if (places.length < taken.length) removeOthers(taken, places, changes)
  yield nothing
  const freshness = new Freshness(view, service, spec, spec.placement.maxPerNode > 0 ? tasksIn(places) : undefined)
  // Update nothing while a scale-down is undecided, because the updated slot might be removed.
  const next =
    undecidedUntilMs === undefined ? nextReplacements(places, freshness, nowMs) : { tasks: [], wakeAtMs: undecidedUntilMs }
  yield nothing
  const replaced = new Set(next.tasks)
  let { wakeAtMs } = next
  let looked = 0

  const startsAtOf = (predecessors: readonly Task[], startAfterMs: number | undefined, createdAtMs: number): number =>
    Math.max(startsAtMs(view, predecessors, startAfterMs, createdAtMs), fencedUntilMs(view, predecessors, silence, nowMs))
  const fill = (slot: Slot, startAfterMs: number | undefined, node: string | undefined): void => {
    const startsAt = startsAtOf(slot.tasks, startAfterMs, nowMs)
    changes.create(slot.number, startsAt <= nowMs ? 'running' : 'ready', startAfterMs, node)
    if (startsAt > nowMs) wakeAtMs = earlier(wakeAtMs, startsAt)
  }
  for (const { slot, occupancy, node } of withNewPlaces(places, all, spec.mode.replicas)) {
    if (++looked % slotsPerStep === 0) yield nothing
    const keeps = occupancy.state === 'filled' && !replaced.has(occupancy.task) ? occupancy.task : undefined
    const stays = occupancy.state === 'ended' ? occupancy.last : keeps
    for (const task of slot.tasks) {
      if (task === keeps || !isMeantToRun(task)) continue
      // The original task's node has returned. Remove the replacement, so that it does not appear in the slot's history.
      if (stays !== undefined && task.generation > stays.generation) changes.remove(task)
      else if (!(isAway(view, task) && mayComeBack(occupancy, task) && freshness.isCurrent(task))) changes.shutdown(task)
    }
    if (occupancy.state === 'ended') continue
    if (occupancy.state === 'empty' && occupancy.createAfterMs !== undefined) {
      wakeAtMs = earlier(wakeAtMs, occupancy.createAfterMs)
      continue
    }
    if (keeps === undefined) fill(slot, occupancy.state === 'empty' ? occupancy.startAfterMs : undefined, node)
    else if (keeps.desired === 'ready') {
      // Ignore a delay from an earlier spec version. A user who updates or restarts the service expects an attempt now.
      const startAfterMs = keeps.specVersion === service.specVersion ? keeps.startAfterMs : undefined
      const startsAt = startsAtOf(predecessorsOf(keeps, slot), startAfterMs, keeps.createdAtMs)
      if (startsAt <= nowMs) changes.run(keeps)
      else wakeAtMs = earlier(wakeAtMs, startsAt)
    }
  }
  // Discard the plan if the service was changed or removed meanwhile. That change triggers another pass.
  if (view.service(service.id) === service) yield { ops: changes.ops(service.id, service.specVersion), wakeAtMs }
}

function tasksIn(places: readonly Place[]): ReadonlySet<Task> {
  return new Set(places.flatMap(({ occupancy }) => (occupancy.state === 'filled' ? [occupancy.task] : [])))
}

/**
 * A task on a down node keeps its desired state until a replacement runs or the slot is finished.
 * If no replacement is allowed, the task keeps that state indefinitely.
 */
function mayComeBack(occupancy: Occupancy, task: Task): boolean {
  if (occupancy.state === 'ended') return occupancy.last === task || occupancy.verdict.kind === 'exhausted'
  return occupancy.state === 'empty' || (occupancy.state === 'filled' && occupancy.task.observed !== 'running')
}

function predecessorsOf(task: Task, { tasks }: Slot): readonly Task[] {
  return tasks.filter(({ generation }) => generation < task.generation)
}

function removeOthers(taken: readonly Place[], kept: readonly Place[], changes: TaskChanges): void {
  const stays = new Set(kept)
  for (const place of taken) {
    if (stays.has(place)) continue
    for (const task of place.slot.tasks) if (task.desired !== 'remove') changes.remove(task)
  }
}

/** Yields the kept slots, plus the lowest free slots needed to reach `replicas`, by number. `all` must be sorted by number. */
function* withNewPlaces(places: readonly Place[], all: readonly Place[], replicas: number): Generator<Place> {
  if (places.length >= replicas) return yield* places
  // There are too few slots, so every occupied slot is kept.
  let missing = replicas - places.length
  let at = 0
  for (let number = 1; missing > 0 || at < all.length; number++) {
    const known = all[at]?.slot.number === number ? all[at++] : undefined
    const isTaken = known !== undefined && known.occupancy.state !== 'vacant'
    if (isTaken) yield known
    else if (missing-- > 0) yield known ?? { slot: { number, tasks: [] }, occupancy: { state: 'vacant' } }
  }
}

/** The store marks a removed service's tasks for removal. This planner catches any task that an older plan added. */
function* planLeftovers(view: View): Generator<PlanStep, void> {
  let looked = 0
  let tasks: number[] = []
  const step = (): PlanStep => ({
    ops: tasks.length > 0 ? [{ op: 'tasks.desire', tasks, desired: 'remove' }] : [],
    wakeAtMs: undefined,
  })
  for (const task of view.tasks()) {
    if (task.desired !== 'remove' && view.service(task.service) === undefined) tasks.push(task.handle)
    if (++looked % tasksPerStep === 0) {
      yield step()
      tasks = []
    }
  }
  yield step()
}
