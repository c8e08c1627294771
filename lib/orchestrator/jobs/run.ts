/**
 * Reads the current run of a job from its tasks. Each completion is one slot. A new task template or a restart begins a new run
 * in the same slots, so the slots' history is the history of runs. Pure.
 */
import type { ResolvedServiceSpec, Service } from '../../model/service.js'
import type { Task } from '../../model/task.js'
import type { View } from '../../store/view.js'
import { globalPlaces } from '../global.js'
import { isSameProgram } from '../program.js'
import { occupancyOf, slotsOf } from '../slots.js'
import type { Place } from '../update.js'

/** The version of a service that its slots follow. */
export interface RunVersion {
  readonly service: Service
  readonly spec: ResolvedServiceSpec
}

export interface Run extends RunVersion {
  /** Slots that have not begun this run. Slots that never had a task are listed only as far as they could start at once. */
  readonly waiting: readonly Place[]
  /** Slots whose task is on its way, runs, or will be retried. */
  readonly active: readonly Place[]
  /** The final tasks of the slots that have ended. */
  readonly succeeded: readonly Task[]
  readonly failed: readonly Task[]
  /** Tasks of slots that the job no longer has. */
  readonly surplus: readonly Task[]
}

export type RunOutcome =
  | { readonly state: 'running' }
  | { readonly state: 'succeeded'; readonly endedAtMs: number }
  | { readonly state: 'failed'; readonly endedAtMs: number; readonly task: Task }

/**
 * A scheduled job follows the version with which its last run began, so an update takes effect at the next run. Every other
 * service follows its current version. Undefined before a scheduled job's first run.
 */
export function runVersionOf(view: View, service: Service): RunVersion | undefined {
  const specVersion = service.spec.mode?.schedule === undefined ? service.specVersion : (service.restartedVersion ?? 0)
  const spec = view.spec(service.id, specVersion)
  return spec && { service: specVersion === service.specVersion ? service : { ...service, specVersion }, spec }
}

/** @param nowMs Affects only when retries start. */
export function runOf(view: View, job: Service, nowMs = 0): Run | undefined {
  const version = runVersionOf(view, job)
  if (version === undefined) return undefined
  const { service, spec } = version
  const all = Array.from(slotsOf(view, job.id), (slot) => ({ slot, occupancy: occupancyOf(view, slot, service, spec, nowMs) }))
  const { places, surplus } = spec.mode.isGlobal ? globalPlaces(view, spec, all) : numberedPlaces(spec, all)
  const run = { waiting: [] as Place[], active: [] as Place[], succeeded: [] as Task[], failed: [] as Task[] }
  for (const place of places) {
    const { occupancy } = place
    if (occupancy.state === 'ended') run[occupancy.verdict.kind === 'finished' ? 'succeeded' : 'failed'].push(occupancy.last)
    else run[hasBegun(view, version, place) ? 'active' : 'waiting'].push(place)
  }
  // A node that joins between two scheduled runs waits for the next run.
  const isClosed = spec.mode.isGlobal && spec.mode.schedule && run.active.length === 0 && run.waiting.length < places.length
  return { ...version, ...run, ...(isClosed && { waiting: [] }), surplus }
}

/** A run ends when no slot is active and no further slot will begin. */
export function outcomeOf(run: Run): RunOutcome {
  const { service, active, succeeded, failed } = run
  if (active.length > 0 || nextPlaces(run).length > 0) return { state: 'running' }
  const endedAtMs = [...succeeded, ...failed].reduce((latest, task) => Math.max(latest, task.observedAtMs), service.updatedAtMs)
  const [task] = failed
  return task === undefined ? { state: 'succeeded', endedAtMs } : { state: 'failed', endedAtMs, task }
}

/** The slots that may begin now. After a slot has failed for good, the job cannot succeed, so only a global job continues. */
export function nextPlaces({ spec: { mode }, waiting, active, failed }: Run): readonly Place[] {
  if (failed.length > 0 && !mode.isGlobal) return []
  return waiting.slice(0, Math.max(0, (mode.job?.parallel ?? mode.replicas) - active.length))
}

function hasBegun(view: View, { service, spec }: RunVersion, { occupancy }: Place): boolean {
  if (occupancy.state === 'vacant') return false
  const task = occupancy.state === 'filled' ? occupancy.task : occupancy.last
  if (task.specVersion === service.specVersion) return true
  // Work under way continues through a change of placement or restart policy.
  const isUnderWay = occupancy.state === 'filled' && task.node !== undefined && task.desired === 'running'
  return isUnderWay && isSameProgram(view, service, spec, task.specVersion)
}

function numberedPlaces({ mode }: ResolvedServiceSpec, all: readonly Place[]): ReturnType<typeof globalPlaces> {
  const places = all.filter(({ slot }) => slot.number <= mode.replicas)
  const surplus = all.slice(places.length).flatMap(({ slot }) => slot.tasks.filter(({ desired }) => desired !== 'remove'))
  const taken = new Set(places.map(({ slot }) => slot.number))
  const placesMax = Math.min(mode.replicas, places.length + (mode.job?.parallel ?? mode.replicas))
  for (let number = 1; places.length < placesMax; number++) {
    if (!taken.has(number)) places.push({ slot: { number, tasks: [] }, occupancy: { state: 'vacant' } })
  }
  return { places, surplus }
}
