/** Reads task lists of any length page by page. */

import { isSkeinError } from '../../base/errors.js'
import { instantReports, type NodeReports, type ObservationGap } from '../../model/tasks/reports.js'
import type { CallHead } from '../../protocol/contract/call.js'
import type { ControlCaller, MethodParams } from '../../protocol/contract/control.js'
import type { List } from '../../protocol/contract/objects.js'
import type { Task } from '../../protocol/contract/tasks.js'

type Filter = Omit<MethodParams<'tasks.list'>, 'after'>

export interface TaskListing extends List<Task> {
  /** The manager's wall clock at the last page, if the manager sent it. */
  readonly atMs: number | undefined
  /** Up to when each node has reported on its tasks. A node that the manager does not list counts as up to date. */
  readonly reports: NodeReports
}

/**
 * Returns all matching tasks, ordered by service name, slot and newest attempt first. A change between two pages may be missing.
 * A watch from the returned `version` delivers such changes.
 */
export async function readTasks(caller: ControlCaller, filter: Filter, head: () => CallHead): Promise<TaskListing> {
  const pages: (readonly Task[])[] = []
  let version: number | undefined
  let isStale = false
  const reportedUntilMs = new Map<string, number>()
  // By task id, the times during which a node could not observe its task.
  const gaps = new Map<string, ObservationGap>()
  const reports: NodeReports = {
    ...instantReports,
    reportedUntilMs: (node) => reportedUntilMs.get(node) ?? Number.POSITIVE_INFINITY,
    gapsOn: () => gaps,
  }
  for (let after = ''; ;) {
    const page = await caller.call('tasks.list', { ...filter, after }, head())
    pages.push(page.items)
    // A later page's time says nothing about the tasks of an earlier page.
    for (const [node, atMs] of page.reportedUntilMs ?? []) if (!reportedUntilMs.has(node)) reportedUntilMs.set(node, atMs)
    for (const [task, gap] of page.gaps ?? []) gaps.set(task, gap)
    version ??= page.version
    isStale ||= page.stale
    if (page.next === undefined) return { items: pages.flat(), version, stale: isStale, atMs: page.atMs, reports }
    after = page.next
  }
}

/** The remaining tasks of a removed service. @param service its id or former name */
export async function readTasksOfRemoved(
  caller: ControlCaller,
  service: string,
  head: () => CallHead,
): Promise<Pick<TaskListing, 'items' | 'stale'>> {
  try {
    const { items, stale } = await readTasks(caller, { service }, head)
    return { items: items.filter((task) => isOf(task, service) && task.desired === 'remove'), stale }
  } catch (error) {
    if (isSkeinError(error, 'ERR_SKEIN_NOT_FOUND')) return { items: [], stale: false }
    throw error
  }
}

function isOf(task: Task, service: string): boolean {
  return task.service === service || task.serviceName === service
}
