/** Binds volumes to nodes. A binding is written by the command that assigns the task, so two nodes never get one volume. Pure. */
import type { Op } from '../model/command.js'
import type { Node } from '../model/node.js'
import { isTerminal, neverStartedMessage, type Task, wasDisplaced } from '../model/task.js'
import type { Draft } from './draft.js'
import { boundVolumesOfTask, homeOf } from './volume-queries.js'

type OpOf<Name extends Op['op']> = Extract<Op, { op: Name }>

/** Binds the task's volumes to the node. Returns false, and binds nothing, if one of them is on another node. */
export function claimVolumes(draft: Draft, task: Task, { id, name: nodeName }: Node): boolean {
  const { tables } = draft
  const names = boundVolumesOfTask(tables, task)
  if (names.some((name) => (homeOf(tables, name)?.node ?? id) !== id)) return false
  for (const name of names) {
    const was = tables.volume(name)
    if (was !== undefined && was.node === undefined) continue
    draft.write({ kind: 'volume', key: name, record: { name, node: id, nodeName, hasData: was?.hasData ?? false } })
  }
  return true
}

/** States in which a task may have written data. A report can skip `starting` and `running`. */
const mayHaveRun = new Set<Task['observed']>(['starting', 'running', 'complete', 'shutdown', 'failed', 'orphaned'])

/** Called after a task's state changed. An empty volume must not tie a service to a node that cannot run it. */
export function settleVolumes(draft: Draft, task: Task): void {
  const { tables } = draft
  const neverRan = task.observed === 'rejected' ? !wasDisplaced(task) : task.message === neverStartedMessage
  for (const name of boundVolumesOfTask(tables, task)) {
    const binding = tables.volume(name)
    if (binding === undefined || binding.hasData || task.node === undefined || binding.node !== task.node) continue
    if (!neverRan && (mayHaveRun.has(task.observed) || wasDisplaced(task))) {
      draft.write({ kind: 'volume', key: name, record: { ...binding, hasData: true } })
    } else if (neverRan) {
      const usesIt = (other: Task): boolean => !isTerminal(other.observed) && boundVolumesOfTask(tables, other).includes(name)
      if (![...tables.tasksOfNode(task.node)].some(usesIt)) draft.write({ kind: 'volume', key: name, record: undefined })
    }
  }
}

export function adoptVolume(draft: Draft, { name, node }: OpOf<'volume.adopt'>): void {
  if (draft.tables.volume(name) !== undefined) return
  const nodeName = node === undefined ? '' : draft.tables.node(node)?.name
  if (nodeName !== undefined) draft.write({ kind: 'volume', key: name, record: { name, node, nodeName, hasData: true } })
}

export function forgetVolume(draft: Draft, { name }: OpOf<'volume.forget'>): void {
  draft.write({ kind: 'volume', key: name, record: undefined })
}
