/**
 * Per-service task counts that every manager updates with each write, so that the orchestrator need not scan all tasks. A slot is
 * one replica. A cohort is the unfinished tasks of one spec version, and a share is a cohort's tasks on one node.
 *
 * The order of the maps and sets depends on each manager's history, so a plan must not depend on that order. Pure.
 */

import { isFailing } from '../../../../model/spec/health.js'
import { isTerminal, type Task, taskStateRank } from '../../../../model/tasks/task.js'

/** Slot numbers. Iteration is ascending, and skips the slots that are deleted meanwhile. */
export interface SlotNumbers extends Iterable<number> {
  readonly size: number
  /** Much cheaper to copy. */
  readonly unordered: ReadonlySet<number>
}

/** The unfinished tasks of one spec version of a service on one node. */
export interface NodeVersionTasks {
  readonly service: string
  readonly specVersion: number
  readonly node: string
  /** Tasks that have not ended, and so hold their reservations. At least 1. */
  readonly holding: number
  /** Tasks that have not ended and are not being stopped. */
  readonly meantToRun: number
  /** The steady slots whose running task belongs to this share. */
  readonly steady: SlotNumbers
}

/** The unfinished tasks of one spec version of a service. */
export interface VersionTasks {
  /** By node id. */
  readonly shares: ReadonlyMap<string, NodeVersionTasks>
  /** The number of steady slots, by the time at which their task began to run. */
  readonly steadySince: ReadonlyMap<number, number>
}

/** A slot is steady if one task runs as desired and passes its probes, and all its other tasks have ended and were replaced. */
export interface TaskCounts {
  /** Grows with every write to a task of the service. Local to this replica, and meant only for caches. */
  readonly revision: number
  readonly steadyCount: number
  /** Slots that have tasks and are not steady. */
  readonly unsteady: SlotNumbers
  /** The unsteady slots that are not new. A slot is new if its only task should run, and has not got that far. */
  readonly eventful: SlotNumbers
  /** The number of new slots, by spec version. */
  readonly newByVersion: ReadonlyMap<number, number>
  /** The slots in which a task waits for a node. */
  readonly pending: SlotNumbers
  /** By spec version. */
  readonly cohorts: ReadonlyMap<number, VersionTasks>
  /** Steady slots by their number of ended tasks, from 1. */
  readonly histories: ReadonlyMap<number, SlotNumbers>
  /** The number of tasks that wait for a node. */
  readonly pendingCount: number
  /** Tasks in the state `failed` or `rejected`. */
  readonly failures: ReadonlySet<Task>
}

class SlotSet implements SlotNumbers {
  readonly #slots = new Set<number>()
  /** Reset when a slot is added. Deleted slots stay in it, so that taking the lowest slot repeatedly never sorts again. */
  #sorted: Uint32Array | undefined

  get size(): number {
    return this.#slots.size
  }

  get unordered(): ReadonlySet<number> {
    return this.#slots
  }

  change(slot: number, by: 1 | -1): void {
    if (by === -1) this.#slots.delete(slot)
    else if (!this.#slots.has(slot)) {
      this.#slots.add(slot)
      this.#sorted = undefined
    }
  }

  *[Symbol.iterator](): Generator<number> {
    const sorted = this.#sorted ?? new Uint32Array([...this.#slots]).sort()
    const first = sorted.findIndex((slot) => this.#slots.has(slot))
    this.#sorted = sorted.subarray(first === -1 ? sorted.length : first)
    for (const slot of this.#sorted) if (this.#slots.has(slot)) yield slot
  }
}

interface MutableShare extends NodeVersionTasks {
  holding: number
  meantToRun: number
  readonly steady: SlotSet
}

interface MutableCohort extends VersionTasks {
  readonly shares: Map<string, MutableShare>
  readonly steadySince: Map<number, number>
}

/** The task counts of one service. */
export class TaskCounter implements TaskCounts {
  revision = 0
  steadyCount = 0
  pendingCount = 0
  readonly unsteady = new SlotSet()
  readonly eventful = new SlotSet()
  readonly newByVersion = new Map<number, number>()
  readonly pending = new SlotSet()
  readonly cohorts = new Map<number, MutableCohort>()
  readonly histories = new Map<number, SlotSet>()
  readonly failures = new Set<Task>()
  readonly #byNode: Map<string, Set<NodeVersionTasks>>

  /** @param byNode The shares of all services by node id. This service's shares are added and deleted. */
  constructor(byNode: Map<string, Set<NodeVersionTasks>>) {
    this.#byNode = byNode
  }

  /** Call with the tasks of a slot before one of them is written. */
  before(tasks: readonly Task[]): void {
    const steady = steadyTaskOf(tasks)
    if (steady !== undefined) this.#countSteady(steady, tasks.length - 1, -1)
    this.#countNew(tasks, -1)
  }

  /** Call with the tasks of the slot after `was` has been replaced by `task`. */
  after(slot: number, tasks: readonly Task[], was: Task | undefined, task: Task | undefined): void {
    this.revision++
    if (task !== undefined) this.#countTask(task, 1)
    if (was !== undefined) this.#countTask(was, -1)
    const steady = steadyTaskOf(tasks)
    if (steady !== undefined) this.#countSteady(steady, tasks.length - 1, 1)
    const isUnsteady = steady === undefined && tasks.length > 0
    const isNew = this.#countNew(tasks, 1)
    this.unsteady.change(slot, isUnsteady ? 1 : -1)
    this.eventful.change(slot, isUnsteady && !isNew ? 1 : -1)
    this.pending.change(slot, tasks.some(isPending) ? 1 : -1)
  }

  /** Returns whether the slot is new. */
  #countNew(tasks: readonly Task[], by: 1 | -1): boolean {
    const task = tasks.length === 1 ? tasks[0] : undefined
    if (task?.desired !== 'running' || taskStateRank(task.observed) >= taskStateRank('running')) return false
    addTo(this.newByVersion, task.specVersion, by)
    return true
  }

  #countTask(task: Task, by: 1 | -1): void {
    const { node, observed, desired } = task
    const isMeantToRun = desired === 'ready' || desired === 'running'
    if (isPending(task)) this.pendingCount += by
    if (observed === 'failed' || observed === 'rejected') this.failures[by === 1 ? 'add' : 'delete'](task)
    if (node === undefined || isTerminal(observed)) return
    const share = this.#shareOf(task, node)
    share.holding += by
    if (isMeantToRun) share.meantToRun += by
    if (share.holding === 0) this.#drop(share)
  }

  #countSteady(task: Task, ended: number, by: 1 | -1): void {
    this.steadyCount += by
    this.#shareOf(task, task.node as string).steady.change(task.slot, by)
    addTo(this.#cohortOf(task.specVersion).steadySince, task.observedAtMs, by)
    if (ended === 0) return
    const slots = this.histories.get(ended) ?? new SlotSet()
    slots.change(task.slot, by)
    if (slots.size === 0) this.histories.delete(ended)
    else this.histories.set(ended, slots)
  }

  #cohortOf(specVersion: number): MutableCohort {
    let cohort = this.cohorts.get(specVersion)
    if (cohort === undefined) {
      cohort = { shares: new Map(), steadySince: new Map() }
      this.cohorts.set(specVersion, cohort)
    }
    return cohort
  }

  #shareOf({ service, specVersion }: Task, node: string): MutableShare {
    const { shares } = this.#cohortOf(specVersion)
    let share = shares.get(node)
    if (share === undefined) {
      share = { service, specVersion, node, holding: 0, meantToRun: 0, steady: new SlotSet() }
      shares.set(node, share)
      this.#byNode.set(node, (this.#byNode.get(node) ?? new Set<NodeVersionTasks>()).add(share))
    }
    return share
  }

  #drop(share: NodeVersionTasks): void {
    const { shares } = this.#cohortOf(share.specVersion)
    shares.delete(share.node)
    if (shares.size === 0) this.cohorts.delete(share.specVersion)
    const ofNode = this.#byNode.get(share.node)
    ofNode?.delete(share)
    if (ofNode?.size === 0) this.#byNode.delete(share.node)
  }
}

/** Changes a count, and deletes it at zero. */
export function addTo<Key>(counts: Map<Key, number>, key: Key, by: 1 | -1): void {
  const count = (counts.get(key) ?? 0) + by
  if (count === 0) counts.delete(key)
  else counts.set(key, count)
}

function isPending({ observed, desired }: Task): boolean {
  return observed === 'pending' && (desired === 'ready' || desired === 'running')
}

/** The running task of a steady slot. Undefined if the slot is not steady. */
export function steadyTaskOf(tasks: readonly Task[]): Task | undefined {
  let running: Task | undefined
  for (const task of tasks) {
    if (task.desired === 'shutdown' && isTerminal(task.observed)) continue
    if (running !== undefined || task.desired !== 'running' || task.observed !== 'running') return undefined
    running = task
  }
  return running?.node === undefined || isFailing(running) ? undefined : running
}

/** All shares of a service. */
export function* sharesOf({ cohorts }: TaskCounts): Generator<NodeVersionTasks> {
  for (const { shares } of cohorts.values()) yield* shares.values()
}
