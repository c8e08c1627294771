/**
 * Reads the current run of a job from its tasks. Each completion is one slot. A new task template or a restart begins a new run
 * in the same slots, so the slots' history is the history of runs. Pure.
 */

import type { ResolvedServiceSpec, Service } from '../../../model/spec/service.js'
import { overdueOf, type RunRecord } from '../../../model/tasks/job-run.js'
import { isSkipped } from '../../../model/tasks/short-runs.js'
import type { Task } from '../../../model/tasks/task.js'
import { taskText } from '../../../model/tasks/task-status.js'
import type { TaskCounts } from '../../../protocol/store/resources/task/task-counts.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { globalSlots } from '../global.js'
import { inSteps, type PlanStep } from '../plan.js'
import { isSameProgram } from '../program.js'
import { occupancyOf, slotsOf } from '../slots.js'
import { isLingering, isMeantToRun, isOver, nodeIsGone } from '../task-predicates.js'
import type { SlotState } from '../update.js'

/** The version of a service that its slots follow. */
export interface RunVersion {
  readonly service: Service
  readonly spec: ResolvedServiceSpec
}

export interface ServiceRun extends RunVersion {
  /** Slots that have not begun this run. Slots that never had a task are listed only as far as they could start at once. */
  readonly waiting: readonly SlotState[]
  /** Slots whose task is on its way, runs, or will be retried. */
  readonly active: readonly SlotState[]
  /** The final tasks of the slots that have ended. */
  readonly succeeded: readonly Task[]
  readonly failed: readonly Task[]
  /** Tasks of slots that the job no longer has. */
  readonly surplus: readonly Task[]
  /** Set once the run has reached its deadline or was cancelled. Its unfinished slots then count as waiting, and none begins. */
  readonly overdue?: RunRecord
}

export type RunOutcome =
  | { readonly state: 'running' }
  | { readonly state: 'succeeded'; readonly endedAtMs: number }
  | { readonly state: 'failed'; readonly endedAtMs: number; readonly reason: string; readonly exitCode: number }

/**
 * A scheduled job follows the version with which its last run began, so an update takes effect at the next run. Every other
 * service follows its current version. Undefined before a scheduled job's first run.
 */
export function runVersionOf(view: StoreView, service: Service): RunVersion | undefined {
  const specVersion = service.spec.mode?.schedule === undefined ? service.specVersion : (service.restartedVersion ?? 0)
  const spec = view.spec(service.id, specVersion)
  return spec && { service: specVersion === service.specVersion ? service : { ...service, specVersion }, spec }
}

const settledRuns = new WeakMap<TaskCounts, { readonly job: Service; readonly revision: number; readonly run: ServiceRun }>()

/** A run that has succeeded and needs no more planning. It is not read again until the job or one of its tasks changes. */
export function settledRunOf(view: StoreView, job: Service): ServiceRun | undefined {
  const taskCounts = view.taskCounts(job.id)
  const known = settledRuns.get(taskCounts)
  return known?.job === job && known.revision === taskCounts.revision ? known.run : undefined
}

export function runOf(view: StoreView, job: Service): ServiceRun | undefined {
  const steps = readRun(view, job, 0)
  for (let step = steps.next(); ; step = steps.next()) if (step.done) return step.value
}

/** Reads in steps, so that a large job does not block the event loop. @param nowMs Affects only when retries start. */
export function* readRun(view: StoreView, job: Service, nowMs: number): Generator<PlanStep, ServiceRun | undefined> {
  const settled = settledRunOf(view, job)
  if (settled !== undefined) return settled
  const version = runVersionOf(view, job)
  if (version === undefined) return undefined
  const { service, spec } = version
  const taskCounts = view.taskCounts(job.id)
  const { revision } = taskCounts
  const all: SlotState[] = []
  // A slot is `vacant` (no task), `filled` (a live task), `empty` (its last task needs a retry) or `ended` (no retry follows).
  yield* inSteps(slotsOf(view, job.id), (slot) => all.push({ slot, occupancy: occupancyOf(view, slot, service, spec, nowMs) }))
  const run = sortedRun(view, version, all)
  if (isSettled(run, all)) settledRuns.set(taskCounts, { job, revision, run })
  return run
}

/** A global run or a failed run is never settled, because it also depends on the nodes. */
function isSettled({ spec: { mode }, succeeded, surplus }: ServiceRun, all: readonly SlotState[]): boolean {
  if (mode.isGlobal || all.length === 0 || succeeded.length < mode.replicas || surplus.length > 0) return false
  return !all.some(({ slot }) => slot.tasks.some(isMeantToRun))
}

function sortedRun(view: StoreView, version: RunVersion, all: readonly SlotState[]): ServiceRun {
  const { spec } = version
  const { slotStates, surplus } = spec.mode.isGlobal ? globalSlots(view, spec, all) : numberedSlots(spec, all)
  // A global job's slot on a drained node is not among `slotStates`, but its task may still finish.
  const isFinishing = ({ occupancy }: SlotState): boolean => occupancy.state === 'filled' && isLingering(view, occupancy.task)
  const finishing = spec.mode.isGlobal && spec.mode.job ? all.filter(isFinishing) : []
  const run = { waiting: [] as SlotState[], active: finishing, succeeded: [] as Task[], failed: [] as Task[] }
  for (const slotState of slotStates) {
    const { occupancy } = slotState
    if (occupancy.state === 'ended') run[occupancy.decision.kind === 'finished' ? 'succeeded' : 'failed'].push(occupancy.last)
    else run[hasBegun(view, version, slotState) ? 'active' : 'waiting'].push(slotState)
  }
  const overdue = overdueOf(version.service)
  if (overdue !== undefined) return { ...version, ...run, waiting: [...run.waiting, ...run.active], active: [], surplus, overdue }
  // A skipped run lasts only until the tasks of the run before it have ended.
  const isLive = (task: Task): boolean => isMeantToRun(task) || !(isOver(task) || nodeIsGone(view, task))
  if (isSkipped(version.service)) run.waiting = run.waiting.filter(({ slot }) => slot.tasks.some(isLive))
  // A node that joins between two scheduled runs waits for the next run.
  const isClosed = spec.mode.isGlobal && spec.mode.schedule && run.active.length === 0 && run.waiting.length < slotStates.length
  return { ...version, ...run, ...(isClosed && { waiting: [] }), surplus }
}

/** A run ends when no slot is active and no further slot will begin. */
export function outcomeOf(run: ServiceRun): RunOutcome {
  const { service, active, succeeded, failed, overdue } = run
  if (overdue !== undefined) return { state: 'failed', endedAtMs: overdue.endedAtMs ?? 0, reason: overdue.why ?? '', exitCode: 1 }
  if (active.length > 0 || nextSlots(run).length > 0) return { state: 'running' }
  const endedAtMs = [...succeeded, ...failed].reduce((latest, task) => Math.max(latest, task.observedAtMs), service.updatedAtMs)
  const [task] = failed
  if (task === undefined) return { state: 'succeeded', endedAtMs }
  return { state: 'failed', endedAtMs, reason: taskText(task), exitCode: task.exitCode || 1 }
}

/** The slots that may begin now. After a slot has failed for good, the job cannot succeed, so only a global job continues. */
export function nextSlots({ spec: { mode }, waiting, active, failed, overdue }: ServiceRun): readonly SlotState[] {
  if (overdue !== undefined || (failed.length > 0 && !mode.isGlobal)) return []
  return waiting.slice(0, Math.max(0, (mode.job?.parallel ?? mode.replicas) - active.length))
}

function hasBegun(view: StoreView, { service, spec }: RunVersion, { occupancy }: SlotState): boolean {
  if (occupancy.state === 'vacant') return false
  const task = occupancy.state === 'filled' ? occupancy.task : occupancy.last
  if (task.specVersion === service.specVersion) return true
  // Work under way continues through a change of placement or restart policy.
  const isUnderWay = occupancy.state === 'filled' && task.node !== undefined && task.desired === 'running'
  return isUnderWay && isSameProgram(view, service, spec, task.specVersion)
}

function numberedSlots({ mode }: ResolvedServiceSpec, all: readonly SlotState[]): ReturnType<typeof globalSlots> {
  const slotStates = all.filter(({ slot }) => slot.number <= mode.replicas)
  const surplus = all.slice(slotStates.length).flatMap(({ slot }) => slot.tasks.filter(({ desired }) => desired !== 'remove'))
  const taken = new Set(slotStates.map(({ slot }) => slot.number))
  const slotsMax = Math.min(mode.replicas, slotStates.length + (mode.job?.parallel ?? mode.replicas))
  for (let number = 1; slotStates.length < slotsMax; number++) {
    if (!taken.has(number)) slotStates.push({ slot: { number, tasks: [] }, occupancy: { state: 'vacant' } })
  }
  return { slotStates, surplus }
}
