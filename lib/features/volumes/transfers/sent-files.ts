/**
 * Turns a node's reports about uploaded project files into store operations and events. Tasks that may write such files get a
 * "copy" in a volume on their node. Once they change it, it counts as data, and its "binding" (the record of its node) keeps them
 * there.
 */

import { listSome } from '../../../base/text/list-some.js'
import { copyPathOf, type FilesReport, filesRetainedAction } from '../../../model/data/files.js'
import { isPath, namedSourceOf, type SlotData, sourceOf } from '../../../model/data/volume.js'
import { truncateEventText } from '../../../model/event.js'
import type { Node } from '../../../model/nodes/node.js'
import { preDeployLabels } from '../../../model/spec/one-off.js'
import { isTerminal, type Task } from '../../../model/tasks/task.js'
import { inNamespace } from '../../../model/tenants/namespace.js'
import type { Op } from '../../../protocol/store/command.js'
import { dataOfTask, volumeOwnerOf } from '../../../protocol/store/resources/volume/queries.js'
import type { StoreView } from '../../../protocol/store/view.js'

/**
 * The event for files that a task has changed, when a new version is deployed. They are either kept in place, or set aside
 * (`left`) if a process wrote them into its code folder.
 */
export function retainedFilesOps(
  view: StoreView,
  task: Task,
  node: Node,
  report: Extract<FilesReport, { paths: unknown }>,
): readonly Op[] {
  const own = view.service(task.service)
  // A pre-deploy task is the first to get its service's new version.
  const service = view.service(own?.spec.labels?.[preDeployLabels.service] ?? '') ?? own
  if (service === undefined || service.namespace !== task.namespace) return []
  const { paths, count } = report
  const listed = listSome(paths, { max: paths.length, total: count })
  const detail =
    report.type === 'left'
      ? `what the process wrote into its folder is not in the new version, and is set aside in ${report.dir} on ${node.name}: ${listed}`
      : `${report.source} was changed by a task on ${node.name}; kept as data, and not replaced${listed === '.' ? '' : `: ${listed}`}`
  return eventOps(service.spec.name, task, detail)
}

function eventOps(service: string, task: Task, detail: string): readonly Op[] {
  const name = `${service}.${task.slot}`
  return [
    {
      op: 'events.add',
      events: [
        { kind: 'task', action: filesRetainedAction, name, detail: truncateEventText(detail), ...inNamespace(task.namespace) },
      ],
    },
  ]
}

/** Records whether the copy holds data. A change that is reported after its slot has left the node is an event. */
export function checkedOps(view: StoreView, task: Task, node: Node, { copy, isData }: Extract<FilesReport, { type: 'checked' }>) {
  const own = ownCopy(view, task, copy)
  if (own === undefined) return []
  const ops = bindingsOn(view, node, own.source)
    .filter((name) => (view.volume(name)?.isUnchanged === true) === isData)
    .map((name): Op => ({ op: 'volume.checked', name, node: node.id, isUnchanged: !isData }))
  const owner = volumeOwnerOf(view, own.name)
  if (!isData || !own.binds || owner?.node === node.id) return ops
  // The node has returned before another one took the slot.
  if (owner === undefined) return [...ops, { op: 'volume.bind', name: own.name, node: node.id, hasData: true } as const]
  const detail = `a task has changed ${copyPathOf(copy)} on ${node.name}, but the slot has gone on to ${owner.nodeName} without that change; it remains in the engine's volume ${own.source}`
  return [...ops, ...eventOps(view.spec(task.service, task.specVersion)?.name ?? '', task, detail)]
}

/** The unchanged copy that a node no longer needs, with its bindings there. The node is drained, or the slot has left it. */
export function releasedCopy(view: StoreView, task: Task, node: Node, copy: string) {
  const own = ownCopy(view, task, copy)
  if (own === undefined) return undefined
  const names = bindingsOn(view, node, own.source)
  const hasLeft = names.length === 0 && volumeOwnerOf(view, own.name) !== undefined
  const isUser = (other: Task): boolean =>
    other.desired === 'running' &&
    !isTerminal(other.observed) &&
    dataOfTask(view, other).some(({ source }) => source === own.source)
  const isReleased = (hasLeft || node.availability === 'drain') && ![...view.tasksOfNode(node.id)].some(isUser)
  return isReleased ? { volume: own.source, names } : undefined
}

function ownCopy(view: StoreView, task: Task, copy: string): SlotData | undefined {
  return dataOfTask(view, task).find(({ name }) => namedSourceOf(name) === copyPathOf(copy))
}

function bindingsOn(view: StoreView, node: Node, volume: string): readonly string[] {
  return Array.from(view.volumes(), ({ name }) => name).filter(
    (name) => isPath(name) && volumeOwnerOf(view, name)?.node === node.id && sourceOf(name) === volume,
  )
}
