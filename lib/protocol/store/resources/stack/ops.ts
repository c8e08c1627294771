/**
 * Records and changes the node of a stack in Compose mode, which runs the stack's services on one node. Every manager applies
 * these changes. Pure.
 *
 * Project files are the host files and directories that the stack's tasks mount and only read. `awaited` lists those that the
 * node does not have yet, and `unsaved` those that a backup could not read. A binding records which node has a volume's data.
 */

import { SkeinError } from '../../../../base/errors.js'
import { array, optional, string } from '../../../../base/wire/decode.js'
import type { Transfer } from '../../../../model/data/transfer.js'
import type { ResolvedServiceSpec, Service } from '../../../../model/spec/service.js'
import { stackLabel } from '../../../../model/stacks/stack-label.js'
import { onStackNode, type StackNode, type StackRef } from '../../../../model/stacks/stack-node.js'
import { inNamespace, namespaceOf } from '../../../../model/tenants/namespace.js'
import type { StoreDraft } from '../../draft.js'
import { operation } from '../../operation.js'
import type { Tables } from '../../tables.js'
import { specKey } from '../service/keys.js'
import { bindingsMovingWithStack, bindingsOfStack } from './data.js'
import {
  composeStacks,
  hasLostItsNode,
  membersOf,
  nodeAfterWrite,
  projectPathsOf,
  stackNodeOf,
  stackOfSpec,
  stacksMayMove,
} from './queries.js'
import { stackKey } from './rows.js'

type SavedPath = StackRef & { readonly path: string }

const ofStack = { stack: string, namespace: optional(string) }

export const stackOps = {
  /** Moves a stack that has no bound data on its current node. `has` lists the project files that the node `to` already has. */
  'stackNode.place': operation({ fields: { ...ofStack, from: string, to: string, has: array(string) } }, (draft, op) => {
    const { tables } = draft
    const was = stackNodeOf(tables, op)
    if (was?.node === op.from && tables.nodeByName(op.to) !== undefined && bindingsMovingWithStack(tables, was).length === 0)
      return relocate(draft, was, op.to, op.has)
    const message = `stack ${op.stack} has changed meanwhile; try again`
    throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'stack', reason: 'changed' })
  }),
  /** The node has these project files. Skipped if the stack has left that node. */
  'stackNode.filesArrived': operation({ fields: { ...ofStack, node: string, paths: array(string) } }, (draft, op) => {
    const was = draft.tables.stackNode(op)
    if (was?.node !== op.node) return
    const { composeFiles: before = [], ...stack } = was
    const lacking = (paths: readonly string[]) => paths.filter((path) => !op.paths.includes(path))
    const composeFiles = lacking(before)
    writeAwaited(draft, { ...stack, ...(composeFiles.length > 0 && { composeFiles }) }, lacking(was.awaited))
  }),
  /** Records that a backup has read a project file or, if `why` is set, has failed to. */
  'stackNode.filesRead': operation(
    { isAnonymous: true, fields: { ...ofStack, path: string, why: optional(string) } },
    (draft, { path, why, ...of }) => {
      const was = stackNodeOf(draft.tables, of)
      if (was === undefined) return
      const mounted = projectPathsOf(draft.tables, was).map((each) => each.path)
      const others = was.unsaved.filter((each) => each.path !== path && mounted.includes(each.path))
      writeStack(draft, { ...was, unsaved: why === undefined ? others : [...others, { path, why }] })
    },
  ),
}

/** Called before a service is written. Returns the spec to store. */
export function joinStack(draft: StoreDraft, spec: ResolvedServiceSpec): ResolvedServiceSpec {
  const { tables } = draft
  const [of, node] = [stackOfSpec(spec), nodeAfterWrite(tables, spec)]
  if (of === undefined || node === undefined) return spec
  const was = stackNodeOf(tables, of) ?? { ...of, node, awaited: [], unsaved: [] }
  if (was.node !== node) relocate(draft, was, node)
  else if (tables.stackNode(of) === undefined) writeStack(draft, was)
  return onStackNode(spec, node)
}

/** Called after a service was removed. The record outlasts a change of mode, because a rollback may return to Compose mode. */
export function leaveStack(draft: StoreDraft, { spec, namespace }: Service): void {
  const of = { stack: spec.labels?.[stackLabel] ?? '', ...inNamespace(namespace) }
  if (draft.tables.stackNode(of) === undefined) return
  const isLast = ![...draft.tables.servicesIn(namespaceOf(of))].some((each) => each.spec.labels?.[stackLabel] === of.stack)
  if (isLast) draft.write({ kind: 'stackNode', key: stackKey(of), record: undefined })
}

/** Called when a node leaves the cluster. A later node of the same name may be another machine. */
export function loseProjectFiles(draft: StoreDraft, node: string): void {
  if (!stacksMayMove(draft.tables)) return
  for (const stack of composeStacks(draft.tables)) if (stack.node === node) relocate(draft, stack, node)
}

/**
 * After disaster recovery, makes all stacks wait for a node and for their project files.
 * @param saved The project files that are in the backup.
 * @param savedCompose Its Compose files. Only backups of feature level 11 have any.
 */
export function awaitRebuild(tables: Tables, saved: readonly SavedPath[], savedCompose: readonly SavedPath[] = []): void {
  for (const stack of composeStacks(tables)) {
    const awaited = projectPathsOf(tables, stack).map(({ path }) => path)
    const inBackup = awaited.filter((path) => saved.some((each) => stackKey(each) === stackKey(stack) && each.path === path))
    const composeFiles = savedCompose.flatMap((each) => (stackKey(each) === stackKey(stack) ? each.path : []))
    writeStack(tables, { ...stack, awaited, inBackup, ...(composeFiles.length > 0 && { composeFiles }), unsaved: [] })
  }
}

/**
 * Called after a volume move or restore has bound its data to the target node. The stacks that follow the data change their node
 * in the same command.
 */
export function followTransfer(draft: StoreDraft, { kind, names, to, stack: moved }: Transfer): void {
  const { tables } = draft
  for (const stack of stacksMayMove(tables) ? composeStacks(tables) : []) {
    if (stack.node === to.nodeName) continue
    // A stack follows if the move was its own. It also follows its data if its node has left the cluster, or if the reversal of a
    // move (`return`) leaves no data on its node.
    if (moved !== undefined && stackKey(moved) === stackKey(stack)) relocate(draft, stack, to.nodeName, moved.has)
    else if (!bindingsOfStack(tables, stack).some((name) => names.includes(name))) continue
    else if (hasLostItsNode(tables, stack)) relocate(draft, stack, to.nodeName)
    else if (kind === 'return' && bindingsMovingWithStack(tables, stack).length === 0) relocate(draft, stack, to.nodeName)
  }
}

/** Puts the stack on `node`, and marks all project files except `has` as awaited there. */
function relocate(draft: StoreDraft, was: StackNode, node: string, has: readonly string[] = []): void {
  const awaited = projectPathsOf(draft.tables, was).flatMap(({ path }) => (has.includes(path) ? [] : path))
  writeAwaited(draft, { ...was, node }, awaited)
  rewriteSpecs(draft, was, node)
}

function writeAwaited(draft: StoreDraft, { inBackup: before = [], ...stack }: StackNode, awaited: readonly string[]): void {
  const inBackup = before.filter((path) => awaited.includes(path))
  writeStack(draft, { ...stack, awaited, ...(inBackup.length > 0 && { inBackup }) })
}

/** Placement reads the resolved specs of all versions that are in use. The users' specs and their versions stay as they are. */
function rewriteSpecs(draft: StoreDraft, stack: StackNode, node: string): void {
  const { tables } = draft
  for (const { id, specVersion, kept = [] } of membersOf(tables, stack)) {
    const versions = [specVersion, ...kept.map((each) => each.specVersion), ...tables.taskCounts(id).cohorts.keys()]
    for (const version of new Set(versions)) {
      const was = tables.spec(id, version)
      const record = was && onStackNode(was, node)
      if (record !== was) draft.write({ kind: 'spec', key: specKey(id, version), record })
    }
  }
}

function writeStack(writer: StoreDraft | Tables, record: StackNode): void {
  writer.write({ kind: 'stackNode', key: stackKey(record), record })
}
