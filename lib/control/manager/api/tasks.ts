/**
 * The manager's RPC handlers that list, get and explain tasks. A slot is one replica of a service, and a task's generation is its
 * attempt number in that slot.
 */

import { isSkeinError, SkeinError } from '../../../base/errors.js'
import { isFailing } from '../../../model/spec/health.js'
import { gapOf, withoutAssumptions } from '../../../model/tasks/reports.js'
import { wasUnobserved } from '../../../model/tasks/rollout.js'
import { type Task as TaskRecord, taskId } from '../../../model/tasks/task.js'
import { taskFailureText } from '../../../model/tasks/task-status.js'
import type { Visibility } from '../../../model/tenants/namespace.js'
import type { MethodParams, StreamMethod } from '../../../protocol/contract/control.js'
import { confinedNamespaceOf, type Principal } from '../../../protocol/contract/principal.js'
import type { Task, TaskPage, taskMethods, Why } from '../../../protocol/contract/tasks.js'
import { type NamespaceView, namespaceView } from '../../../protocol/store/namespace-view.js'
import { findNode, findService, findTask, newestTask } from '../../../protocol/store/queries.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { describeQueuePosition } from '../../../scheduler/index.js'
import type { ControlDeps } from './deps.js'
import type { Handlers } from './handlers.js'
import { bySlotNewestFirst, type LiveClusterState, presentTask, serviceNameOf } from './present/present.js'
import type { ContainerMethod } from './task-containers.js'

/** Tasks in one page: some hundred KiB, and a few milliseconds of the manager's time. */
export const pageTasks = 500

export function taskHandlers(
  deps: ControlDeps,
  silence: () => LiveClusterState['isSilent'] = () => undefined,
): Handlers<Exclude<keyof typeof taskMethods, StreamMethod | 'tasks.addresses' | ContainerMethod>> {
  const view = () => deps.store.view()
  const liveState = (): ControlDeps => ({ ...deps, isSilent: silence() })
  return {
    'tasks.list': async ({ after, ...filter }, context) => {
      const { version } = view()
      const now = liveState()
      const present = (task: TaskRecord): Task => presentTask(view(), task, now)
      if (after === undefined) {
        const tasks = tasksFor(seenBy(view(), context), filter).map(present).sort(bySlotNewestFirst)
        return { items: tasks, version, stale: false }
      }
      const { tasks, next } = pageOfTasks(seenBy(view(), context), filter, after)
      return {
        items: tasks.map(present),
        version,
        stale: false,
        atMs: deps.store.time.peek(),
        ...reportsOn(deps, tasks),
        ...(next !== undefined && { next }),
      }
    },
    'tasks.get': async ({ ref }, context) => presentTask(view(), findTask(namespaceView(view(), context), ref), liveState()),
    'tasks.why': async ({ ref }, context) =>
      explainTask(view(), taskToExplain(namespaceView(view(), context), ref), liveState(), context.principal),
  }
}

/**
 * Resolves `ref` to a task. For a service name, picks the first replica that is not running or is failing, or else the first
 * replica.
 */
function taskToExplain(view: NamespaceView, ref: string): TaskRecord {
  const service = view.serviceByName(ref)
  if (service === undefined) return findTask(view, ref)
  const slots = [...new Set(Array.from(view.tasksOfService(service.id), ({ slot }) => slot))].sort((a, b) => a - b)
  const newest = slots.flatMap((slot) => newestTask(view, service.id, slot) ?? [])
  const wanted = newest.filter(({ desired }) => desired !== 'remove')
  const task = wanted.find((each) => each.observed !== 'running' || isFailing(each)) ?? wanted[0] ?? newest[0]
  if (task !== undefined) return task
  throw new SkeinError('ERR_SKEIN_NOT_FOUND', `the service ${ref} has no task; see skein service ps ${ref}`, {
    kind: 'task',
    ref,
  })
}

/**
 * How far each node has reported on these tasks, and the gaps during which it could not observe them. A waiting client needs both
 * to know that a task has stayed up.
 */
function reportsOn(deps: ControlDeps, tasks: readonly TaskRecord[]): Pick<TaskPage, 'reportedUntilMs' | 'gaps'> {
  const [view, allReports] = [deps.store.view(), deps.reports()]
  if (!allReports?.assumedUntilMs) return { reportedUntilMs: [] }
  const services = [...new Set(tasks.map(({ service }) => service))].flatMap((id) => view.service(id) ?? [])
  // A new leader assumes that nodes had reported until shortly before its term. That does not apply to a version that has had a
  // gap.
  const reports = services.some(wasUnobserved) ? withoutAssumptions(allReports) : allReports
  const nodes = [...new Set(tasks.flatMap(({ node }) => node ?? []))]
  const gaps = tasks.flatMap((task) => {
    const gap = gapOf(reports, task)
    return gap === undefined ? [] : [[taskId(task), gap] as const]
  })
  return { reportedUntilMs: nodes.map((node) => [node, reports.reportedUntilMs(node)]), ...(gaps.length > 0 && { gaps }) }
}

/** Nodes and specs belong to no namespace, or are reached only through a task. */
type TaskView = NamespaceView & Pick<StoreView, 'node' | 'nodeByName' | 'nodes' | 'spec'>

function seenBy(view: StoreView, visibility: Visibility): TaskView {
  const { node, nodeByName, nodes, spec } = view
  return { ...namespaceView(view, visibility), node, nodeByName, nodes, spec }
}

type Filter = Omit<MethodParams<'tasks.list'>, 'after'>

/** @throws {SkeinError} ERR_SKEIN_NOT_FOUND, ERR_SKEIN_AMBIGUOUS */
function tasksFor(view: TaskView, { service, node }: Filter): TaskRecord[] {
  if (service !== undefined) {
    const { id } = findService(view, service)
    const at = node === undefined ? undefined : findNode(view, node).id
    return [...view.tasksOfService(id)].filter((task) => at === undefined || task.node === at)
  }
  if (node !== undefined) return [...view.tasksOfNode(findNode(view, node).id)]
  return [...view.tasks()]
}

/** The tasks of one service, by slot and generation. */
interface Group {
  readonly service: string
  readonly name: string
  /** The tasks in this slot and in all higher slots. */
  readonly tasksFrom: (slot: number) => Iterable<TaskRecord>
}

/**
 * Returns the page after a cursor. Tasks are ordered by service name, slot and newest attempt first. The cursor is a sort key,
 * so it stays valid when tasks are removed. Pure.
 * @throws {SkeinError} ERR_SKEIN_NOT_FOUND, ERR_SKEIN_AMBIGUOUS
 */
export function pageOfTasks(
  view: TaskView,
  filter: Filter,
  after: string,
  tasksMax = pageTasks,
): { readonly tasks: readonly TaskRecord[]; readonly next: string | undefined } {
  const from = parseCursor(after)
  const tasks: TaskRecord[] = []
  let last: Group | undefined
  for (const group of groupsFor(view, filter)) {
    if (from !== undefined && byName(group, from) < 0) continue
    const isBegun = from !== undefined && byName(group, from) === 0
    for (const task of newestFirst(group.tasksFrom(isBegun ? from.slot : 1))) {
      if (isBegun && (task.slot - from.slot || from.generation - task.generation) <= 0) continue
      if (tasks.length === tasksMax) return { tasks, next: cursorOf(last as Group, tasks.at(-1) as TaskRecord) }
      tasks.push(task)
      last = group
    }
  }
  return { tasks, next: undefined }
}

/** Returns the groups sorted by name. A removed service has a group while any of its tasks remain. */
function groupsFor(view: TaskView, filter: Filter): readonly Group[] {
  const { service, node } = filter
  if (service !== undefined) {
    const id = serviceFor(view, service)
    const at = node === undefined ? undefined : findNode(view, node).id
    return [{ service: id, name: '', tasksFrom: (slot) => onNode(view.tasksOfService(id, slot), at) }]
  }
  return (node === undefined ? groupsOfAll(view) : groupsOfNode(view, findNode(view, node).id)).sort(byName)
}

/** Reads tasks lazily, so the cost of a page does not grow with the total number of tasks. */
function groupsOfAll(view: TaskView): Group[] {
  return [...view.servicesOfTasks()].flatMap((service) => {
    const first = firstTask(view, service)
    const tasksFrom = (slot: number): Iterable<TaskRecord> => view.tasksOfService(service, slot)
    return first === undefined ? [] : [{ service, name: serviceNameOf(view, first), tasksFrom }]
  })
}

function groupsOfNode(view: TaskView, node: string): Group[] {
  const groups = new Map<string, TaskRecord[]>()
  for (const task of view.tasksOfNode(node)) {
    const tasks = groups.get(task.service)
    if (tasks === undefined) groups.set(task.service, [task])
    else tasks.push(task)
  }
  return [...groups].map(([service, tasks]) => ({
    service,
    name: serviceNameOf(view, tasks[0] as TaskRecord),
    tasksFrom: (slot) => tasks.filter((task) => task.slot >= slot),
  }))
}

function* onNode(tasks: Iterable<TaskRecord>, node: string | undefined): Generator<TaskRecord> {
  for (const task of tasks) if (node === undefined || task.node === node) yield task
}

function firstTask(view: TaskView, service: string): TaskRecord | undefined {
  for (const task of view.tasksOfService(service)) return task
  return undefined
}

/** Resolves a service's id. Also finds a removed service by id or name while any of its tasks remain. */
function serviceFor(view: TaskView, ref: string): string {
  try {
    return findService(view, ref).id
  } catch (error) {
    if (!isSkeinError(error, 'ERR_SKEIN_NOT_FOUND')) throw error
    const isIt = ({ service, name }: Group): boolean => service === ref || name === ref
    const removed = groupsOfAll(view).find(isIt)
    if (removed !== undefined) return removed.service
    throw error
  }
}

/** Reverses the generations within each slot. The store yields them oldest first. */
function* newestFirst(tasks: Iterable<TaskRecord>): Generator<TaskRecord> {
  let slot: TaskRecord[] = []
  for (const task of tasks) {
    if (slot[0] !== undefined && slot[0].slot !== task.slot) {
      yield* slot.reverse()
      slot = []
    }
    slot.push(task)
  }
  yield* slot.reverse()
}

interface Cursor {
  readonly name: string
  readonly service: string
  readonly slot: number
  readonly generation: number
}

function cursorOf({ name }: Group, task: TaskRecord): string {
  return `${name} ${taskId(task)}`
}

/** Parses a cursor. Undefined means the start of the list. */
function parseCursor(text: string): Cursor | undefined {
  const parts = /^(.*) (\S+)\.(\d+)\.(\d+)$/.exec(text)
  if (parts === null) return undefined
  const [, name = '', service = '', slot, generation] = parts
  return { name, service, slot: Number(slot), generation: Number(generation) }
}

function byName(a: Pick<Cursor, 'name' | 'service'>, b: Pick<Cursor, 'name' | 'service'>): number {
  return compare(a.name, b.name) || compare(a.service, b.service)
}

function compare(a: string, b: string): number {
  if (a === b) return 0
  return a < b ? -1 : 1
}

function explainTask(view: StoreView, record: TaskRecord, deps: ControlDeps, principal: Principal): Why {
  const task = presentTask(view, record, deps)
  const history = [...view.tasksOfSlot(record.service, record.slot)]
    .filter((other) => other.generation < record.generation)
    .map((other) => presentTask(view, other, deps))
    .sort(bySlotNewestFirst)
  const placement = record.observed === 'pending' ? deps.placement(record) : undefined
  const where = task.nodeName === undefined ? '' : ` on ${task.nodeName}`
  const desired = task.desired === 'running' ? '' : ` (desired: ${task.desired})`
  const reason = deps.waitsFor(record) ?? (taskFailureText(task) || 'no reason recorded')
  const volumes = deps.features().offers.dataHint(record, reason)
  const queuePosition = record.observed === 'pending' ? deps.queuePosition(record) : undefined
  const line =
    queuePosition === undefined ? '' : `; ${describeQueuePosition(queuePosition, confinedNamespaceOf(principal) === undefined)}`
  const stop = view.service(record.service)?.stopped
    ? `; the service is stopped: skein service start ${task.serviceName} starts it`
    : ''
  const text = `${task.name} is ${task.observed}${where}${desired}: ${reason}${volumes}${line}${stop}`
  return { task, text, ...(placement && { placement }), history }
}
