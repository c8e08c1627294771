/** What the leader makes of a node's report about sent files. Pure. */
import { clipped } from '../../model/event.js'
import { copyPathOf, type FilesReport, keptAction } from '../../model/files.js'
import { inNamespace } from '../../model/namespace.js'
import type { Node } from '../../model/node.js'
import { preDeployLabels } from '../../model/one-off.js'
import { isTerminal, type Task } from '../../model/task.js'
import { isPath, namedSourceOf, sourceOf } from '../../model/volume.js'
import type { Op } from '../../store/command.js'
import { dataOfTask, homeOf } from '../../store/nouns/volume/queries.js'
import type { View } from '../../store/view.js'

export function keptOps(view: View, task: Task, node: Node, report: Exclude<FilesReport, { type: 'unchanged' }>): readonly Op[] {
  const own = view.service(task.service)
  // A pre-deploy task is the first to get its service's new version.
  const service = view.service(own?.spec.labels?.[preDeployLabels.service] ?? '') ?? own
  if (service === undefined || service.namespace !== task.namespace) return []
  const { paths, count } = report
  const listed = `${paths.join(', ')}${count > paths.length ? ` and ${count - paths.length} more` : ''}`
  const detail =
    report.type === 'left'
      ? `what the process wrote into its folder is not in the new version, and is set aside in ${report.dir} on ${node.name}: ${listed}`
      : `${report.source} was changed by a task on ${node.name}; kept as data, and not replaced${listed === '.' ? '' : `: ${listed}`}`
  const name = `${service.spec.name}.${task.slot}`
  return [
    {
      op: 'events.add',
      events: [{ kind: 'task', action: keptAction, name, detail: clipped(detail), ...inNamespace(task.namespace) }],
    },
  ]
}

/** The bindings that a drained node gives up, because its copy holds nothing that another node cannot get. */
export function releasedBindings(view: View, task: Task, node: Node, copy: string): readonly string[] {
  const own = dataOfTask(view, task).find(({ name }) => namedSourceOf(name) === copyPathOf(copy))
  if (own === undefined || node.availability !== 'drain') return []
  const isSame = (name: string): boolean => isPath(name) && sourceOf(name) === sourceOf(own.name)
  const isUser = (other: Task): boolean =>
    other.desired === 'running' && !isTerminal(other.observed) && dataOfTask(view, other).some(({ name }) => isSame(name))
  if ([...view.tasksOfNode(node.id)].some(isUser)) return []
  return [...view.volumes()].map(({ name }) => name).filter((name) => isSame(name) && homeOf(view, name)?.node === node.id)
}
