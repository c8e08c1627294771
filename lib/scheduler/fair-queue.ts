/**
 * Decides the order in which the scheduler gives capacity to pending tasks: by priority, then by weighted dominant-resource
 * fairness between namespaces, then by age. A namespace's share is the larger of its fractions of the cluster's CPU and memory,
 * and the lowest weighted share takes the next turn. A task that fits nowhere is skipped, and holds no capacity back. A group is
 * the pending tasks of one service version. Pure.
 *
 * Source: Ghodsi et al., "Dominant Resource Fairness", NSDI 2011, algorithm 1 and §4.3.
 */

import type { Resources } from '../model/spec/resources.js'
import { defaultNamespace, namespaceOf } from '../model/tenants/namespace.js'
import { followsData } from '../protocol/store/resources/volume/queries.js'
import { returnsToItsNode } from '../protocol/store/resources/volume/slot-queries.js'
import type { StoreView } from '../protocol/store/view.js'
import type { TaskGroup } from './groups.js'
import type { NodeTable } from './node-table.js'
import { aheadNamedMax, type QueuePosition, type WaitingService } from './queue-position.js'
import type { PlacementStep } from './step.js'

type PlaceGroup = (group: TaskGroup) => Iterable<PlacementStep>

/** The queue of one namespace at one priority: its pending groups, oldest first. */
interface NamespaceQueue {
  readonly namespace: string
  readonly groups: TaskGroup[]
  /** The position in `groups`, and in that group's tasks. */
  group: number
  task: number
  /** Tasks that this pass has tried. */
  tried: number
  share: number
}

/**
 * Each turn scans every node. To bound the number of turns, a turn places at least this fraction of the tasks that its queue has
 * already tried. The order is exact for a namespace's first 64 tasks in a pass, and within 3 % after that.
 */
const turnGrowth = 1 / 32

/** A service's priority, capped at its namespace's present ceiling. */
export function priorityOf(view: StoreView, { service, spec }: Pick<TaskGroup, 'service' | 'spec'>): number {
  const { priority = 0 } = view.service(service)?.spec ?? {}
  const { namespace } = spec.task
  return namespace === undefined ? priority : Math.min(priority, view.namespace(namespace)?.priorityMax ?? 0)
}

/** Places the groups of one scheduling pass in fair order. */
export class FairQueue {
  readonly #view: StoreView
  readonly #table: NodeTable
  readonly #place: PlaceGroup
  /** The groups with tasks that found no node in their turn. */
  readonly #unplaced = new Map<TaskGroup, number[]>()

  /** @param place Commits its assignments to `table`. */
  constructor(view: StoreView, table: NodeTable, place: PlaceGroup) {
    this.#view = view
    this.#table = table
    this.#place = place
  }

  /** @param groups Oldest first. */
  *serve(groups: readonly TaskGroup[]): Generator<PlacementStep, void> {
    const levels = new Map<number, Map<string, NamespaceQueue>>()
    for (const group of groups) {
      const [priority, namespace] = [priorityOf(this.#view, group), namespaceOf(group.spec.task)]
      const lines = levels.get(priority) ?? new Map<string, NamespaceQueue>()
      const line = lines.get(namespace) ?? { namespace, groups: [], group: 0, task: 0, tried: 0, share: 0 }
      line.groups.push(group)
      levels.set(priority, lines.set(namespace, line))
    }
    for (const [, lines] of [...levels].sort(([a], [b]) => b - a)) yield* this.#servePriority([...lines.values()])
    yield* this.#explain(groups.filter((group) => this.#unplaced.has(group)))
  }

  *#servePriority(lines: NamespaceQueue[]): Generator<PlacementStep, void> {
    for (const line of lines) line.share = this.#weightedShare(line.namespace)
    // The sort is stable, so the older queue wins a tie.
    lines.sort((a, b) => a.share - b.share)
    for (let line = lines.shift(); line !== undefined; line = lines.shift()) {
      yield* this.#takeTurn(line, lines[0]?.share ?? Number.POSITIVE_INFINITY)
      if (line.group === line.groups.length) continue
      const share = this.#weightedShare(line.namespace)
      // A queue whose share has not grown keeps its place.
      const at = share === line.share ? 0 : lines.findLastIndex((other) => other.share <= share) + 1
      line.share = share
      lines.splice(at, 0, line)
    }
  }

  /** Places as many tasks of the queue's first group as keep its share at or below that of the next queue, and at least one. */
  *#takeTurn(line: NamespaceQueue, nextShare: number): Generator<PlacementStep, void> {
    const group = line.groups[line.group] as TaskGroup
    // How much one task adds to the namespace's weighted share.
    const step = this.#dominantShare(group.spec.task.reserve) / this.#weightOf(line.namespace)
    const count = step === 0 ? group.tasks.length : Math.max(1, (nextShare - line.share) / step, line.tried * turnGrowth)
    const tasks = group.tasks.slice(line.task, line.task + Math.floor(count))
    const unplaced = new Set(tasks)
    for (const { ops } of this.#place({ ...group, tasks })) {
      for (const op of ops) if (op.op === 'tasks.assign') for (const task of op.tasks) unplaced.delete(task)
      yield { ops, report: undefined }
    }
    line.task += tasks.length
    const isHopeless = unplaced.size > 0 && this.#areInterchangeable(group)
    line.tried += tasks.length - (isHopeless ? unplaced.size : 0)
    if (unplaced.size > 0) {
      const left = this.#unplaced.get(group) ?? []
      for (const part of [unplaced, isHopeless ? group.tasks.slice(line.task) : []]) for (const task of part) left.push(task)
      this.#unplaced.set(group, left)
    }
    if (!isHopeless && line.task < group.tasks.length) return
    line.group++
    line.task = 0
  }

  /**
   * True unless a task may be tied to a node of its own: as in a global service, or by its volumes or other data. If one task of
   * an interchangeable group fits nowhere, none does.
   */
  #areInterchangeable({ service, spec }: TaskGroup): boolean {
    const record = this.#view.service(service)
    const mayStay = record !== undefined && returnsToItsNode(record, spec)
    return !spec.mode.isGlobal && !mayStay && !followsData(this.#view, service, spec)
  }

  /** Reports on what is left, in the order in which it would get the next capacity. */
  *#explain(groups: readonly TaskGroup[]): Generator<PlacementStep, void> {
    if (groups.length === 0) return
    const waiting = groups.map((group) => ({ group, waiter: this.#waiterOf(group) }))
    waiting.sort(({ waiter: a }, { waiter: b }) => b.priority - a.priority || a.share / a.weight - b.share / b.weight)
    const largest = this.#largestHolder()
    const ahead: WaitingService[] = []
    for (const { group, waiter } of waiting) {
      const queuePosition: QueuePosition = {
        own: waiter,
        ahead: ahead.slice(0, aheadNamedMax),
        aheadCount: ahead.length,
        largest,
      }
      let lacksCapacity = false
      for (const { ops, report } of this.#place({ ...group, tasks: this.#unplaced.get(group) ?? [] })) {
        const waits = report?.reasons.some(({ kind }) => kind === 'cpu' || kind === 'memory' || kind === 'generic') === true
        lacksCapacity ||= waits
        yield { ops, report: report && waits ? { ...report, queuePosition } : report }
      }
      if (lacksCapacity) ahead.push(waiter)
    }
  }

  #waiterOf(group: TaskGroup): WaitingService {
    const namespace = namespaceOf(group.spec.task)
    const [share, weight] = [this.#shareOf(namespace), this.#weightOf(namespace)]
    return { namespace, service: group.spec.name, priority: priorityOf(this.#view, group), share, weight }
  }

  #largestHolder(): QueuePosition['largest'] {
    let largest = { namespace: defaultNamespace, share: this.#shareOf(defaultNamespace) }
    for (const namespace of this.#table.reservedByNamespace.keys()) {
      const share = this.#shareOf(namespace)
      if (share > largest.share) largest = { namespace, share }
    }
    return largest
  }

  #weightedShare(namespace: string): number {
    return this.#shareOf(namespace) / this.#weightOf(namespace)
  }

  #shareOf(namespace: string): number {
    const reserved = this.#table.reservedByNamespace.get(namespace)
    return reserved === undefined ? 0 : this.#dominantShare(reserved)
  }

  #weightOf(namespace: string): number {
    return this.#view.namespace(namespace)?.weight ?? 1
  }

  #dominantShare({ cpuNanos, memoryBytes }: Resources): number {
    const { capacity } = this.#table
    return Math.max(cpuNanos / (capacity.cpuNanos || 1), memoryBytes / (capacity.memoryBytes || 1))
  }
}
