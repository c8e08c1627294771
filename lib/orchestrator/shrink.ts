/**
 * Chooses the slots to keep in a scale-down. Pure.
 * Source: SwarmKit's replicated/slot.go, and the preference of Kubernetes' ReplicaSets for old pods.
 */
import type { Placement } from '../model/service.js'
import { endedWithNode, settledMs, type Task, wasDisplaced } from '../model/task.js'
import { inSteps, nothing, type PlanStep } from './plan.js'
import type { Slot } from './slots.js'
import type { Place } from './update.js'

/**
 * A broken process exits soon after it starts. For this long after a service changes, a scale-down does not choose between newly
 * started tasks, because it might keep a task that is about to fail. A larger value delays scale-downs. With a smaller value, a
 * busy host reports the failure too late.
 */
export const provenMs = 2_000

export interface Kept {
  readonly places: readonly Place[]
  /** All slots are kept until this time or until a task changes, because it is not yet known which tasks are stable. */
  readonly undecidedUntilMs: number | undefined
}

/**
 * Returns the slots to keep, sorted by number. Failing slots are removed first, then slots without a node, then slots on the most
 * crowded nodes. Within a node, slots that are not running go first, then the highest numbers.
 * @param taken The occupied slots, sorted by number.
 * @param changedAtMs When the service was last changed.
 * @param strategy With `binpack`, the nodes with the fewest slots are emptied first.
 */
export function* keptOf(
  taken: readonly Place[],
  replicas: number,
  changedAtMs: number,
  nowMs: number,
  strategy?: Placement['strategy'],
): Generator<PlanStep, Kept> {
  if (taken.length <= replicas) return { places: taken, undecidedUntilMs: undefined }
  if (replicas === 0) return { places: [], undecidedUntilMs: undefined }
  const { ranked, placedCount } = yield* inOrderOfKeeping(taken, nowMs, strategy)
  const kept = ranked.slice(0, replicas)
  // A slot that would go could take the place of a kept slot that turns out to fail.
  if (placedCount > replicas) {
    const provenAtMs = kept.reduce((latest, place) => Math.max(latest, provenAt(place, nowMs)), nowMs)
    const undecidedUntilMs = Math.min(provenAtMs, changedAtMs + provenMs)
    if (undecidedUntilMs > nowMs) return { places: taken, undecidedUntilMs }
  }
  yield nothing
  const stays = new Set(kept)
  return { places: taken.filter((place) => stays.has(place)), undecidedUntilMs: undefined }
}

/** Runs in linear time and in steps, because a service may have 100,000 slots. The first `placedCount` have a node and do not fail. */
function* inOrderOfKeeping(
  places: readonly Place[],
  nowMs: number,
  strategy: Placement['strategy'],
): Generator<PlanStep, { ranked: Place[]; placedCount: number }> {
  const counts = new Map<string, number>()
  /** Round 0 holds the first slot of each node, round 1 the second, and so on. */
  const rounds: Place[][] = []
  const homeless: Place[] = []
  const failing: Place[] = []
  const rank = (place: Place): void => {
    const node = onNode(place)
    if (isFailing(place, nowMs)) failing.push(place)
    else if (node === undefined) homeless.push(place)
    else {
      const nth = counts.get(node) ?? 0
      counts.set(node, nth + 1)
      const round = rounds[nth] ?? []
      round.push(place)
      rounds[nth] = round
    }
  }
  yield* inSteps(places, (place) => runs(place) && rank(place))
  yield* inSteps(places, (place) => runs(place) || rank(place))
  const placed: Place[] = []
  yield* inSteps(rounds, (round) => placed.push(...round))
  if (strategy === 'binpack') {
    const ranks = new Map([...counts].sort(([, a], [, b]) => b - a).map(([node], at) => [node, at]))
    const rankOf = (place: Place): number => ranks.get(onNode(place) ?? '') ?? 0
    placed.sort((a, b) => rankOf(a) - rankOf(b))
  }
  return { ranked: placed.concat(homeless, failing), placedCount: placed.length }
}

function onNode({ occupancy }: Place): string | undefined {
  return occupancy.state === 'filled' ? occupancy.task.node : undefined
}

function runs({ occupancy }: Place): boolean {
  return occupancy.state === 'filled' && occupancy.task.observed === 'running'
}

/** True if the slot's last attempt failed and its current task, if any, has not yet run for `settledMs`. */
function isFailing({ slot, occupancy }: Place, nowMs: number): boolean {
  switch (occupancy.state) {
    case 'vacant':
      return false
    case 'ended':
      return occupancy.verdict.kind === 'exhausted'
    case 'empty':
      return hasFailed(occupancy.last)
    case 'filled':
      return !hasRunFor(settledMs, occupancy.task, nowMs) && hasFailed(before(occupancy.task, slot))
  }
}

function before(task: Task, { tasks }: Slot): Task | undefined {
  return tasks.findLast(({ generation }) => generation < task.generation)
}

/** A task that lost its node has not failed. */
function hasFailed(task: Task | undefined): boolean {
  if (task === undefined || (task.observed !== 'failed' && task.observed !== 'rejected')) return false
  return !wasDisplaced(task) && !endedWithNode(task)
}

function hasRunFor(ms: number, { observed, observedAtMs }: Task, nowMs: number): boolean {
  return observed === 'running' && nowMs - observedAtMs >= ms
}

/** When the slot's task will have run for `provenMs`. Infinity while the task is starting, and now if it has no node. */
function provenAt({ occupancy }: Place, nowMs: number): number {
  if (occupancy.state !== 'filled' || occupancy.task.node === undefined) return nowMs
  const { observed, observedAtMs } = occupancy.task
  return observed === 'running' ? observedAtMs + provenMs : Number.POSITIVE_INFINITY
}
