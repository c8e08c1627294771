/**
 * Builds the store operations that "bind" a volume to a node, which records that the node has its data, and that reschedule the
 * tasks still assigned to its previous node.
 */
import { SkeinError } from '../../../base/errors.js'
import { describeData } from '../../../model/data/volume.js'
import { isTerminal, type Task, taskStateRank } from '../../../model/tasks/task.js'
import { taskStatus } from '../../../model/tasks/task-status.js'
import type { Op } from '../../../protocol/store/command.js'
import { boundVolumesOfTask, volumeOwnerOf } from '../../../protocol/store/resources/volume/queries.js'
import type { StoreView } from '../../../protocol/store/view.js'

export type BindOp = Extract<Op, { op: 'volume.bind' }>

/**
 * Volumes of the same tasks that have no data yet are bound to the new node too.
 * @throws {SkeinError} ERR_SKEIN_PRECONDITION
 */
export function rebindOps(view: StoreView, bind: BindOp): readonly Op[] {
  const { name, node } = bind
  const from = volumeOwnerOf(view, name)
  if (from === undefined || from.node === node) return [bind]
  const tasks = [...view.tasksOfNode(from.node)].filter(
    (task) => !isTerminal(task.observed) && boundVolumesOfTask(view, task).includes(name),
  )
  const running = tasks.find(({ observed }) => taskStateRank(observed) >= taskStateRank('starting'))
  if (running !== undefined && (view.node(from.node)?.state ?? 'down') !== 'down') {
    const service = view.spec(running.service, running.specVersion)?.name
    const message = `${service}.${running.slot} runs with the ${describeData(name)} on ${from.nodeName}; stop ${service}, copy the data, and bind it then`
    throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'volume is used', reason: 'in-use' })
  }
  const unused = [...new Set(tasks.flatMap((task) => boundVolumesOfTask(view, task)))].filter(
    (other) => other !== name && view.volume(other)?.hasData === false,
  )
  return [
    bind,
    ...unused.map((other): Op => ({ op: 'volume.bind', name: other, node, hasData: false })),
    ...displaceOps(view, tasks),
  ]
}

/**
 * Ends tasks without using up a restart attempt. A self-fencing task (one that stops itself when its node loses contact with the
 * cluster) is only told to stop if it may be running, so that its successor waits for it.
 */
export function displaceOps(view: StoreView, tasks: readonly Task[]): readonly Op[] {
  if (tasks.length === 0) return []
  const updates = tasks
    .filter(
      ({ service, specVersion, observed }) =>
        taskStateRank(observed) < taskStateRank('starting') ||
        view.spec(service, specVersion)?.task.selfFenceAfterMs === undefined,
    )
    .map(({ handle }) => ({ task: handle, state: 'rejected' as const, ...taskStatus({ code: 'displaced' }) }))
  return [
    { op: 'tasks.observe', updates },
    { op: 'tasks.desire', tasks: tasks.map(({ handle }) => handle), desired: 'shutdown' },
  ]
}
