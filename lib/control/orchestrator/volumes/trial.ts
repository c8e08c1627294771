/**
 * Decides, after a volume move or restore, whether the tasks have run healthily with the data on its new node. The trial stays
 * `open` until they have.
 */

import { describeData, displaySourceOf, waitsForData } from '../../../model/data/volume.js'
import { namesData } from '../../../model/legacy-text/tasks.js'
import { legacyTransferText } from '../../../model/legacy-text/transfer.js'
import { isFailing } from '../../../model/spec/health.js'
import { awaitsReport, type NodeReports } from '../../../model/tasks/reports.js'
import { hasFailed, isTerminal, type Task } from '../../../model/tasks/task.js'
import { taskReason, taskText } from '../../../model/tasks/task-status.js'
import { placementHold } from '../../../protocol/store/resources/stack/queries.js'
import { tasksWithData, usesData } from '../../../protocol/store/resources/transfer/queries.js'
import { volumeOwnerOf, volumeOwnersOfTask } from '../../../protocol/store/resources/volume/queries.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { policyOf } from '../rollout/policy.js'
import { isMeantToRun, isServing } from '../task-predicates.js'
import { followersOf } from './targets.js'

export type DataTrial =
  /** `idle`: no task is meant to run with the data. */
  | { readonly state: 'healthy' | 'idle' }
  | {
      readonly state: 'open'
      readonly why: string
      readonly failed?: Task
      readonly wakeAtMs?: number
      readonly lacksOtherData?: true
    }

/**
 * @param names The volumes or directories that were transferred.
 * @param sinceMs When the data arrived.
 */
export function trialOf(
  view: StoreView,
  names: readonly string[],
  sinceMs: number,
  nowMs: number,
  reports: NodeReports,
): DataTrial {
  const ran = tasksWithData(view, names).filter(({ observedAtMs }) => observedAtMs >= sinceMs)
  // The latest task of each replica that should keep running with the data.
  const wanted = followersOf(view, names).flatMap(({ service, slot }) => {
    if (view.service(service)?.stopped) return []
    const tasks = [...view.tasksOfSlot(service, slot)].filter((task) => task.desired !== 'remove' && usesData(view, task, names))
    const last = tasks.findLast(isServing) ?? tasks.at(-1)
    if (last?.observed === 'pending' && placementHold(view, last) !== undefined) return []
    return last === undefined || isJobTask(view, last) || (last.observed === 'complete' && isMeantToRun(last)) ? [] : [last]
  })
  if (wanted.length === 0) return { state: ran.some(({ observed }) => observed === 'complete') ? 'healthy' : 'idle' }
  const owner = volumeOwnerOf(view, names[0] ?? '')
  const node = view.node(owner?.node ?? '')
  if (node?.state !== 'ready')
    return { state: 'open', why: legacyTransferText({ code: 'blocked', why: `${owner?.nodeName} is ${node?.state ?? 'gone'}` }) }
  const unhealthy = wanted.find((task) => !isServing(task) || isFailing(task) || !ran.includes(task))
  if (unhealthy === undefined) {
    const wakeAtMs = Math.max(...wanted.map((task) => task.observedAtMs + watchMs(view, task)))
    // Elapsed time is not enough: each task's node must also confirm that the task ran throughout.
    const unreported = wanted.filter((task) => awaitsReport(reports, task, task.observedAtMs, watchMs(view, task)))
    if (wakeAtMs > nowMs) return { state: 'open', why: '', wakeAtMs }
    return unreported.length > 0 ? { state: 'open', why: '' } : { state: 'healthy' }
  }
  const lacking = otherDataLackedBy(view, unhealthy, names, node.id)
  if (lacking !== undefined) {
    const why = legacyTransferText({ code: 'task-lacks-data', task: nameOfTask(view, unhealthy), data: describeData(lacking) })
    return { state: 'open', why, lacksOtherData: true }
  }
  const failed = ran.findLast((task) => task.service === unhealthy.service && task.slot === unhealthy.slot && hasFailed(task))
  if (failed !== undefined)
    return {
      state: 'open',
      why: legacyTransferText({
        code: 'task-failed',
        task: nameOfTask(view, failed),
        nodeName: node.name,
        why: taskText(failed),
      }),
      failed,
    }
  if (unhealthy.observed === 'preparing' && waitsForData(unhealthy))
    return {
      state: 'open',
      why: legacyTransferText({ code: 'task-blocked', task: nameOfTask(view, unhealthy), why: taskText(unhealthy) }),
    }
  const state = isTerminal(unhealthy.observed) ? 'about to start' : unhealthy.observed
  return { state: 'open', why: legacyTransferText({ code: 'task-starting', task: nameOfTask(view, unhealthy), state }) }
}

/** Another volume or directory, besides `names`, that keeps the task from starting on the node. */
function otherDataLackedBy(view: StoreView, task: Task, names: readonly string[], node: string): string | undefined {
  const others = volumeOwnersOfTask(view, task).filter(({ volume }) => !names.includes(volume))
  return others.find((owner) => owner.node !== node || waitsFor(task, displaySourceOf(owner.volume)))?.volume
}

function waitsFor(task: Task, source: string): boolean {
  const reason = taskReason(task)
  if (task.observed !== 'preparing' || reason.code !== 'waiting-for-data') return false
  return task.reason === undefined ? namesData(reason.detail, source) : reason.source === source
}

/** A task with a health check is `running` only once it has passed. Any other task has to last as long as in a rollout. */
function watchMs(view: StoreView, { service: id, specVersion }: Task): number {
  const [service, spec] = [view.service(id), view.spec(id, specVersion)]
  if (service === undefined || spec === undefined) return 0
  const { command, http, tcp } = spec.task.health ?? {}
  return (command ?? http ?? tcp) === undefined ? policyOf(view, service, spec).monitorMs : 0
}

export function isJobTask(view: StoreView, { service, specVersion }: Task): boolean {
  return view.spec(service, specVersion)?.mode.job !== undefined
}

export function nameOfTask(view: StoreView, { service, specVersion, slot }: Task): string {
  return `${view.spec(service, specVersion)?.name}.${slot}`
}
