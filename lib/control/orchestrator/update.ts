/** Decides which of a service's tasks are outdated, and whether they can be replaced. `rollout/` decides when. */

import { meetsConstraints } from '../../model/spec/constraints.js'
import type { ResolvedServiceSpec, Service } from '../../model/spec/service.js'
import { isTerminal, type Task } from '../../model/tasks/task.js'
import type { StoreView } from '../../protocol/store/view.js'
import {
  breaksAffinity,
  hasCapacityFor,
  hasCapacityToReplace,
  type ResolvedAffinityRule,
  rulesForStaying,
} from '../../scheduler/index.js'
import { isSameProgram } from './program.js'
import type { Slot, SlotOccupancy } from './slots.js'
import type { PlacedTask } from './task-predicates.js'
import { ViewCache } from './view-cache.js'

/** A slot and its state. */
export interface SlotState {
  readonly slot: Slot
  readonly occupancy: SlotOccupancy
  /** The node to which the slot of a global service is pinned. */
  readonly node?: string
  /** The task that is to take over from the slot's running task. */
  readonly successor?: Task
}

/** Decides which tasks are outdated. Caches its comparisons, so an instance is valid for one plan. */
export class TaskFreshness {
  readonly #view: StoreView
  readonly #service: Service
  readonly #spec: ResolvedServiceSpec
  readonly #sameTemplate = new Map<number, boolean>()
  readonly #replaceable = new Map<string, boolean>()
  readonly #rules: readonly ResolvedAffinityRule[]
  #hasCapacity: boolean | undefined

  constructor(view: StoreView, service: Service, spec: ResolvedServiceSpec) {
    this.#view = view
    this.#service = service
    this.#spec = spec
    // Global tasks and the tasks of jobs never move.
    this.#rules = spec.mode.isGlobal || spec.mode.job !== undefined ? [] : rulesForStaying(view, spec)
  }

  /**
   * The affinity rule that forces a task to move, if any. A task with `placement.with` stays where it is while the other service
   * runs nowhere.
   */
  brokenRule({ node, specVersion, observed }: PlacedTask & Partial<Pick<Task, 'observed'>>): ResolvedAffinityRule | undefined {
    if (node === undefined || (observed !== undefined && isTerminal(observed))) return undefined
    const isLeftAlone = ({ service, nodes }: ResolvedAffinityRule): boolean =>
      nodes.size === 0 && this.#view.spec(this.#service.id, specVersion)?.placement.with?.includes(service) === true
    return this.#rules.find((rule) => breaksAffinity(rule, node) && !isLeftAlone(rule))
  }

  /**
   * True if the task has the current spec version, or has the same template and a node that the current placement allows.
   * A task that breaks a rule of affinity is outdated too, so that it moves as in an update: within the budget, and only if it fits.
   * Changing only the restart policy replaces no task, because that policy is always read from the current spec.
   */
  isCurrent(task: PlacedTask & Partial<Pick<Task, 'observed'>>): boolean {
    if (this.#rules.length > 0 && this.brokenRule(task) !== undefined) return false
    if (task.specVersion === this.#service.specVersion) return true
    const node = task.node === undefined ? undefined : this.#view.node(task.node)
    if (node === undefined || !this.#isSameTemplate(task.specVersion)) return false
    const { constraints, maxPerNode } = this.#spec.placement
    if (maxPerNode > 0 && this.#tasksOn(node.id) > maxPerNode) return false
    return meetsConstraints(node, constraints)
  }

  /** False while no node could take the task's replacement. A mistyped constraint must not stop a running task. */
  canReplace(task: Task): boolean {
    if (task.node === undefined) return true
    const key = `${task.node} ${task.specVersion}`
    let can = this.#replaceable.get(key)
    if (can === undefined) {
      const stays = (other: Task): boolean => this.isCurrent(other)
      this.#hasCapacity ??= hasCapacityFor(this.#view, this.#service, this.#spec, stays)
      can =
        (this.#hasCapacity && task.pinnedNode === undefined) ||
        hasCapacityToReplace(this.#view, this.#service, this.#spec, task, stays)
      this.#replaceable.set(key, can)
    }
    return can
  }

  #tasksOn(node: string): number {
    let count = 0
    for (const { shares } of this.#view.taskCounts(this.#service.id).cohorts.values()) count += shares.get(node)?.meantToRun ?? 0
    return count
  }

  #isSameTemplate(specVersion: number): boolean {
    let same = this.#sameTemplate.get(specVersion)
    if (same === undefined) {
      same = isSameProgram(this.#view, this.#service, this.#spec, specVersion)
      this.#sameTemplate.set(specVersion, same)
    }
    return same
  }
}

/** True if the task matches its service's current spec (see `TaskFreshness.isCurrent`). False if the service is gone. */
export function isCurrent(view: StoreView, task: Task): boolean {
  return freshnessOf(view, task.service)?.isCurrent(task) ?? false
}

const cache = new ViewCache<TaskFreshness | undefined>()

/** Takes a service id. Returns undefined if the service is gone. */
export function freshnessOf(view: StoreView, id: string): TaskFreshness | undefined {
  return cache.get(view, id, () => {
    const service = view.service(id)
    const spec = service && view.spec(id, service.specVersion)
    return service && spec && new TaskFreshness(view, service, spec)
  })
}
