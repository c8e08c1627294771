/**
 * The Raft log operations on bindings, which record which node has the data of a volume or host path. The command that assigns a
 * task also writes its bindings, so two nodes never get the same volume. Every manager applies them. Pure.
 *
 * A binding's `mark` distinguishes the data from later data with the same name. `awaits` is `writers` while foreign containers
 * may still write the data, `creation` after a fresh start was accepted, and `restore` while it is partly overwritten.
 */

import { SkeinError } from '../../../../base/errors.js'
import { array, boolean, natural, oneOf, optional, string } from '../../../../base/wire/decode.js'
import { isPath, type VolumeBinding } from '../../../../model/data/volume.js'
import type { Node } from '../../../../model/nodes/node.js'
import type { Service } from '../../../../model/spec/service.js'
import { isTerminal, type Task, wasDisplaced } from '../../../../model/tasks/task.js'
import { hasReason } from '../../../../model/tasks/task-status.js'
import type { StoreDraft } from '../../draft.js'
import { operation } from '../../operation.js'
import { beforeRebinding } from '../transfer/ends.js'
import { isReleasable, transferHolding } from '../transfer/queries.js'
import { boundDataOfTask, boundVolumesOfTask, hasMarks, volumeOwnerOf } from './queries.js'

/** `beforeRebinding` cancels running snapshots of the data, and throws if it is being moved or restored. */
export const volumeOps = {
  /** Records a volume that an engine already has, unless the name is known. Without `node` the volume is network storage. */
  'volume.adopt': operation({ fields: { name: string, node: optional(string) } }, (draft, { name, node }) => {
    if (draft.tables.volume(name) !== undefined) return
    const nodeName = node === undefined ? '' : draft.tables.node(node)?.name
    const awaits = node !== undefined && hasMarks(draft.tables) ? 'writers' : undefined
    if (nodeName !== undefined) writeBinding(draft, { name, node, nodeName, hasData: true, awaits })
  }),
  'volume.forget': operation({ fields: { name: string } }, (draft, { name }) => {
    beforeRebinding(draft, name)
    draft.write({ kind: 'volume', key: name, record: undefined })
  }),
  /** Replaces the binding of a volume or a path. */
  'volume.bind': operation(
    {
      fields: {
        name: string,
        node: string,
        hasData: boolean,
        mark: optional(string),
        awaits: optional(oneOf('writers', 'creation')),
        acceptsWriters: optional(boolean),
      },
    },
    (draft, op) => {
      const nodeName = draft.tables.node(op.node)?.name
      if (nodeName === undefined)
        throw new SkeinError('ERR_SKEIN_NOT_FOUND', `node ${op.node}: was removed; choose another`, {
          kind: 'node',
          ref: op.node,
        })
      beforeRebinding(draft, op.name, op.node)
      writeBinding(draft, { ...op, nodeName, automatic: undefined, acceptsWriters: op.acceptsWriters || undefined })
    },
  ),
  /** Records whether tasks have modified a node's copy of uploaded files. Skipped unless the name is bound to this node. */
  'volume.checked': operation({ fields: { name: string, node: string, isUnchanged: boolean } }, (draft, op) => {
    const was = draft.tables.volume(op.name)
    if (was?.node === op.node) writeBinding(draft, { ...was, isUnchanged: op.isUnchanged || undefined })
  }),
  /**
   * Unbinds an unmodified copy of uploaded files whose node is unavailable. Skipped if a change has been reported since the
   * leader planned this.
   */
  'volume.release': operation({ fields: { name: string } }, (draft, { name }) => {
    if (isReleasable(draft.tables, name)) draft.write({ kind: 'volume', key: name, record: undefined })
  }),
  /** Records that a task of this version has a volume for its image's own VOLUME. */
  'service.imageVolumes': operation({ fields: { id: string, specVersion: natural } }, recordImageVolumes),
  'service.imagePaths': operation(
    { fields: { id: string, image: string, paths: array(string) } },
    (draft, { id, image, paths }) => {
      const was = draft.tables.service(id)
      if (was !== undefined) draft.write({ kind: 'service', key: id, record: { ...was, imagePaths: { image, paths } } })
    },
  ),
  /** Records what identifies the data. Skipped unless the name is bound to this node. */
  'volume.mark': operation({ fields: { name: string, node: string, mark: string } }, (draft, { name, node, mark }) => {
    const was = draft.tables.volume(name)
    if (was === undefined || volumeOwnerOf(draft.tables, name)?.node !== node) return
    writeBinding(draft, { ...was, hasData: true, mark, awaits: was.awaits === 'creation' ? undefined : was.awaits })
  }),
}

/** Binds the task's volumes to the node. Returns false, and binds nothing, if one of them is on another node or is being moved. */
export function claimVolumes(draft: StoreDraft, task: Task, { id, name: nodeName }: Node): boolean {
  const { tables } = draft
  const names = boundVolumesOfTask(tables, task)
  if (names.some((name) => (volumeOwnerOf(tables, name)?.node ?? id) !== id)) return false
  if (transferHolding(tables, task) !== undefined) return false
  for (const name of names) {
    const was = tables.volume(name)
    if (was !== undefined && was.node === undefined) continue
    // A machine that has joined again may still run the containers of its former node.
    const isRejoined = was?.hasData === true && was.node !== id && hasMarks(tables)
    writeBinding(draft, { hasData: false, ...(isRejoined && { awaits: 'writers' }), ...was, name, node: id, nodeName })
  }
  return true
}

/**
 * Called after a task's state changed. Records that its volumes have data once it has created them. If it never ran, its empty
 * volumes are unbound, so that they do not tie the service to a node that cannot run it.
 */
export function settleVolumes(draft: StoreDraft, task: Task): void {
  const { tables } = draft
  // A displaced task was rejected because its node no longer suits it, so it may have run.
  const neverRan = task.observed === 'rejected' ? !wasDisplaced(task) : hasReason(task, 'never-started')
  for (const { name, isWritten } of boundDataOfTask(tables, task)) {
    const binding = tables.volume(name)
    if (binding === undefined || task.node === undefined || binding.node !== task.node) continue
    if (neverRan && !binding.hasData) {
      const usesIt = (other: Task): boolean => !isTerminal(other.observed) && boundVolumesOfTask(tables, other).includes(name)
      if (![...tables.tasksOfNode(task.node)].some(usesIt)) draft.write({ kind: 'volume', key: name, record: undefined })
    } else if (!neverRan && (hasMarks(tables) ? hasCreated(task, name) : mayHaveRun(task))) {
      const awaits = binding.awaits === 'restore' || (binding.awaits === 'writers' && !isWritten) ? binding.awaits : undefined
      if (!binding.hasData || binding.awaits !== awaits) writeBinding(draft, { ...binding, hasData: true, awaits })
    }
  }
}

/** Replaces `hasCreated` below feature level 5, where `hasMarks` is false. A report can skip `starting` and `running`. */
function mayHaveRun(task: Task): boolean {
  return wasDisplaced(task) || ['starting', 'running', 'complete', 'shutdown', 'failed'].includes(task.observed)
}

/**
 * True if the data certainly exists, because later tasks wait if it is missing. An engine creates a volume with the container,
 * and a path only at the container's start.
 */
export function hasCreated({ observed, exitCode }: Task, name: string): boolean {
  if (observed === 'running' || observed === 'complete' || (observed === 'failed' && exitCode !== undefined)) return true
  return !isPath(name) && (observed === 'starting' || observed === 'failed' || exitCode !== undefined)
}

export function recordImageVolumes(draft: StoreDraft, { id, specVersion }: Pick<Service, 'id' | 'specVersion'>): void {
  const was = draft.tables.service(id)
  if (was === undefined || specVersion <= (was.imageVolumesVersion ?? 0)) return
  draft.write({ kind: 'service', key: id, record: { ...was, imageVolumesVersion: specVersion } })
}

type Optional = 'acceptsWriters' | 'automatic' | 'mark' | 'awaits' | 'isUnchanged' | 'leftBy'
type BindingInput = Omit<VolumeBinding, Optional> & { readonly [Key in Optional]?: VolumeBinding[Key] | undefined }

/**
 * Writes a binding with its keys in the order of a decoded row. `leftBy` (the replica that had the data when its service was
 * removed) and `automatic` (set for volumes that skein created) keep their values unless they are given.
 */
export function writeBinding(draft: StoreDraft, input: BindingInput): void {
  const { name, node, nodeName, hasData, awaits, mark, isUnchanged, acceptsWriters } = input
  const { leftBy, automatic } = { ...draft.tables.volume(name), ...input }
  const record = {
    name,
    node,
    nodeName,
    hasData,
    ...(acceptsWriters && { acceptsWriters }),
    ...(automatic && { automatic }),
    ...(awaits && { awaits }),
    ...(isUnchanged && { isUnchanged }),
    ...(leftBy && { leftBy }),
    ...(mark !== undefined && { mark }),
  }
  draft.write({ kind: 'volume', key: name, record })
}
