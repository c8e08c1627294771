/**
 * Every manager's in-memory index of tasks: by handle (a task's numeric key), by service, slot and generation, and by node. A
 * slot is one replica of a service, and the generation numbers its successive tasks. Pure.
 */

import { parseTaskId, type Task } from '../../../../model/tasks/task.js'
import { namespaceOf } from '../../../../model/tenants/namespace.js'
import { SortedTable } from '../../collections/sorted-table.js'
import { addTo, type NodeVersionTasks, TaskCounter, type TaskCounts } from './task-counts.js'

interface Slot {
  /** Kept after the slot's tasks are deleted, so that a generation is never reused. */
  lastGeneration: number
  /** Generation ascending. */
  tasks: Task[]
}

interface ServiceSlots {
  /** Index is slot - 1. */
  readonly slots: (Slot | undefined)[]
  /** The number of entries in `slots` that are defined. */
  used: number
  tasks: number
  /** The number of tasks by spec version. */
  readonly bySpec: Map<number, number>
  /** Per node, the number of tasks whose observed and desired states are both `running`. */
  readonly running: Map<string, number>
  readonly taskCounts: TaskCounter
}

/** The last generation of each slot of one service. */
export type LastGenerations = readonly { readonly slot: number; readonly lastGeneration: number }[]

interface NodeTasks {
  readonly handles: Set<number>
  /** Handles sorted by service, slot and generation. Reset to undefined when a task is added or removed. */
  ordered: number[] | undefined
}

export class TaskIndex {
  readonly #byHandle = new Map<number, Task>()
  readonly #byService = new SortedTable<ServiceSlots>()
  readonly #byNode = new Map<string, NodeTasks>()
  /** By node id, the counts of its unfinished tasks for each service and spec version. The `TaskCounter`s maintain it. */
  readonly #shares = new Map<string, Set<NodeVersionTasks>>()
  /** The ids of the services that have tasks. */
  readonly #byNamespace = new Map<string, Set<string>>()

  get size(): number {
    return this.#byHandle.size
  }

  get(handle: number): Task | undefined {
    return this.#byHandle.get(handle)
  }

  byId(id: string): Task | undefined {
    const parts = parseTaskId(id)
    if (parts === undefined) return undefined
    return this.#byService.get(parts.service)?.slots[parts.slot - 1]?.tasks.find((task) => task.generation === parts.generation)
  }

  set(task: Task): void {
    const was = this.#byHandle.get(task.handle)
    if (was === task) return
    this.#byHandle.set(task.handle, task)
    const serviceSlots = this.#serviceSlots(task.service)
    const slot = this.#slot(serviceSlots, task.slot)
    serviceSlots.taskCounts.before(slot.tasks)
    // An array that grows reserves room for 16 more, and most slots never get a second task.
    if (slot.tasks.length === 0) slot.tasks = [task]
    const { tasks } = slot
    if (was === undefined) {
      const after = tasks.findIndex((other) => other.generation > task.generation)
      if (tasks[0] !== task) tasks.splice(after === -1 ? tasks.length : after, 0, task)
      if (serviceSlots.tasks++ === 0) this.#enterNamespace(task)
      addTo(serviceSlots.bySpec, task.specVersion, 1)
    } else {
      tasks[tasks.indexOf(was)] = task
    }
    serviceSlots.taskCounts.after(task.slot, tasks, was, task)
    countRunning(serviceSlots, was, -1)
    countRunning(serviceSlots, task, 1)
    if (was?.node !== task.node) {
      this.#leaveNode(was)
      this.#enterNode(task)
    }
  }

  delete(handle: number): void {
    const task = this.#byHandle.get(handle)
    if (task === undefined) return
    this.#byHandle.delete(handle)
    const serviceSlots = this.#serviceSlots(task.service)
    const { tasks } = this.#slot(serviceSlots, task.slot)
    serviceSlots.taskCounts.before(tasks)
    tasks.splice(tasks.indexOf(task), 1)
    serviceSlots.taskCounts.after(task.slot, tasks, task, undefined)
    if (--serviceSlots.tasks === 0) this.#leaveNamespace(task)
    addTo(serviceSlots.bySpec, task.specVersion, -1)
    countRunning(serviceSlots, task, -1)
    this.#leaveNode(task)
    this.#dropIfEmpty(task.service, serviceSlots, task.slot)
  }

  lastGeneration(service: string, slot: number): number | undefined {
    const generation = this.#byService.get(service)?.slots[slot - 1]?.lastGeneration
    return generation === 0 ? undefined : generation
  }

  /** A generation of undefined deletes the slot's counter. */
  setLastGeneration(service: string, slot: number, generation: number | undefined): void {
    const serviceSlots = this.#serviceSlots(service)
    this.#slot(serviceSlots, slot).lastGeneration = generation ?? 0
    this.#dropIfEmpty(service, serviceSlots, slot)
  }

  /** Ids of services that have a slot, ascending. Includes removed services that still have tasks. */
  *services(): Generator<string> {
    yield* this.#byService.keys()
  }

  /** Ids of the namespace's services that have tasks, ascending. Includes removed services. */
  servicesIn(namespace: string): readonly string[] {
    return [...(this.#byNamespace.get(namespace) ?? [])].sort()
  }

  /** Deletes and returns all generation counters of a service without tasks. One step is faster than deleting each slot. */
  takeGenerations(service: string): LastGenerations {
    const slots = [...this.slots(service)]
    this.#byService.delete(service)
    return slots
  }

  /** Every slot of the service with a last generation, ascending. */
  *slots(service: string): Generator<LastGenerations[number]> {
    const slots = this.#byService.get(service)?.slots ?? []
    for (const [index, slot] of slots.entries()) {
      if (slot !== undefined && slot.lastGeneration > 0) yield { slot: index + 1, lastGeneration: slot.lastGeneration }
    }
  }

  /** A flat copy of all tasks. It is fast enough for one turn of the event loop. */
  copyTasks(): readonly Task[] {
    const tasks: Task[] = []
    for (const { slots } of this.#byService.values()) for (const slot of slots) if (slot !== undefined) tasks.push(...slot.tasks)
    return tasks
  }

  /** A flat copy of each service's generations by slot - 1, with 0 for none. */
  copyGenerations(): ReadonlyMap<string, readonly number[]> {
    const lastOf = (service: string) => this.#serviceSlots(service).slots.map((slot) => slot?.lastGeneration ?? 0)
    return new Map(Array.from(this.#byService.keys(), (service) => [service, lastOf(service)]))
  }

  countOfSpec(service: string, specVersion: number): number {
    return this.#byService.get(service)?.bySpec.get(specVersion) ?? 0
  }

  countOfService(service: string): number {
    return this.#byService.get(service)?.tasks ?? 0
  }

  *all(): Generator<Task> {
    for (const serviceSlots of this.#byService.values()) yield* tasksOf(serviceSlots)
  }

  *ofService(service: string, fromSlot = 1): Generator<Task> {
    const serviceSlots = this.#byService.get(service)
    if (serviceSlots !== undefined) yield* tasksOf(serviceSlots, fromSlot)
  }

  /** The number of running tasks per node. */
  runningOfService(service: string): ReadonlyMap<string, number> {
    return this.#byService.get(service)?.running ?? none
  }

  taskCounts(service: string): TaskCounts {
    return this.#byService.get(service)?.taskCounts ?? noTasks
  }

  sharesOfNode(node: string): Iterable<NodeVersionTasks> {
    return this.#shares.get(node) ?? []
  }

  ofSlot(service: string, slot: number): Iterable<Task> {
    return this.#byService.get(service)?.slots[slot - 1]?.tasks ?? []
  }

  *ofNode(node: string): Generator<Task> {
    const here = this.#byNode.get(node)
    if (here === undefined) return
    here.ordered ??= [...here.handles].sort((a, b) => bySlotOrder(this.#at(a), this.#at(b)))
    for (const handle of here.ordered) yield this.#at(handle)
  }

  #at(handle: number): Task {
    return this.#byHandle.get(handle) as Task
  }

  #serviceSlots(service: string): ServiceSlots {
    const known = this.#byService.get(service)
    if (known !== undefined) return known
    const serviceSlots: ServiceSlots = {
      slots: [],
      used: 0,
      tasks: 0,
      bySpec: new Map(),
      running: new Map(),
      taskCounts: new TaskCounter(this.#shares),
    }
    this.#byService.set(service, serviceSlots)
    return serviceSlots
  }

  #slot(serviceSlots: ServiceSlots, number: number): Slot {
    const known = serviceSlots.slots[number - 1]
    if (known !== undefined) return known
    // Fill the gaps, because V8 turns a sparse array into a slow dictionary.
    while (serviceSlots.slots.length < number) serviceSlots.slots.push(undefined)
    const slot: Slot = { lastGeneration: 0, tasks: [] }
    serviceSlots.slots[number - 1] = slot
    serviceSlots.used++
    return slot
  }

  #dropIfEmpty(service: string, serviceSlots: ServiceSlots, number: number): void {
    const slot = serviceSlots.slots[number - 1]
    if (slot === undefined || slot.lastGeneration > 0 || slot.tasks.length > 0) return
    serviceSlots.slots[number - 1] = undefined
    serviceSlots.used--
    if (serviceSlots.used === 0) this.#byService.delete(service)
  }

  #enterNamespace(task: Task): void {
    const namespace = namespaceOf(task)
    this.#byNamespace.set(namespace, (this.#byNamespace.get(namespace) ?? new Set<string>()).add(task.service))
  }

  #leaveNamespace(task: Task): void {
    const services = this.#byNamespace.get(namespaceOf(task))
    if (services?.delete(task.service) && services.size === 0) this.#byNamespace.delete(namespaceOf(task))
  }

  #enterNode(task: Task): void {
    if (task.node === undefined) return
    const here = this.#byNode.get(task.node) ?? { handles: new Set(), ordered: undefined }
    here.handles.add(task.handle)
    here.ordered = undefined
    this.#byNode.set(task.node, here)
  }

  #leaveNode(task: Task | undefined): void {
    if (task?.node === undefined) return
    const here = this.#byNode.get(task.node)
    if (here === undefined) return
    here.handles.delete(task.handle)
    here.ordered = undefined
    if (here.handles.size === 0) this.#byNode.delete(task.node)
  }
}

const noTasks: TaskCounts = new TaskCounter(new Map())
const none: ReadonlyMap<string, number> = new Map()

function countRunning({ running }: ServiceSlots, task: Task | undefined, by: 1 | -1): void {
  if (task?.node === undefined || task.observed !== 'running' || task.desired !== 'running') return
  addTo(running, task.node, by)
}

function* tasksOf({ slots }: ServiceSlots, fromSlot = 1): Generator<Task> {
  for (let index = fromSlot - 1; index < slots.length; index++) {
    const tasks = slots[index]?.tasks ?? []
    for (const task of tasks) yield task
  }
}

function bySlotOrder(a: Task, b: Task): number {
  if (a.service !== b.service) return a.service < b.service ? -1 : 1
  return a.slot - b.slot || a.generation - b.generation
}
