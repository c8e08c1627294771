/**
 * Queries on the managers' store about stacks in Compose mode, which runs a stack's services on one node. Pure.
 *
 * Project files are the host files and directories that tasks mount and only read. Data that tasks write is instead "bound": a
 * binding records which node has it. A rebuild is disaster recovery from a backup.
 */

import { posix } from 'node:path'
import { supports } from '../../../../model/capabilities.js'
import { mountBackupAt } from '../../../../model/data/backup-mode.js'
import { checksumOfFiles } from '../../../../model/data/known-backups.js'
import { projectFilesOf } from '../../../../model/data/project-files.js'
import { isWithin } from '../../../../model/data/transfer.js'
import { dataOf, isPath, shellName } from '../../../../model/data/volume.js'
import type { ResolvedServiceSpec, Service } from '../../../../model/spec/service.js'
import { composeFilesOf } from '../../../../model/stacks/compose-files.js'
import { modeLabels } from '../../../../model/stacks/stack-mode.js'
import {
  composeStackOf,
  onStackNode,
  type StackNode,
  type StackRef,
  stackConstraintOf,
  stackMoveCommand,
} from '../../../../model/stacks/stack-node.js'
import { inNamespace, namespaceOf } from '../../../../model/tenants/namespace.js'
import { isAllowed } from '../../../../model/tenants/tenant.js'
import type { StoreView } from '../../view.js'
import { rebuildHold } from '../cluster/rebuild.js'
import type { SlotRef } from '../volume/queries.js'
import { stackKey } from './rows.js'

/** An outermost file or directory that tasks only read, and that no binding holds. */
export interface ProjectPath {
  readonly path: string
  /** The mounts of the path, and of paths inside it. */
  readonly mounts: readonly { readonly service: Pick<Service, 'namespace' | 'spec'>; readonly target: string }[]
  /** The bound directories inside it, which are moved and backed up by themselves. */
  readonly inner: readonly string[]
  /** All its mounts have the backup mode `skip`. */
  readonly isSkipped: boolean
}

export function stacksMayMove(view: StoreView): boolean {
  return supports(view.cluster, 'stackNodes')
}

/** Undefined unless the spec belongs to a stack in Compose mode. */
export function stackOfSpec(spec: ResolvedServiceSpec): StackRef | undefined {
  const stack = composeStackOf(spec)
  return stack === undefined ? undefined : { stack, ...inNamespace(spec.task.namespace) }
}

/** The stack's services that are in Compose mode. */
export function membersOf(view: StoreView, of: StackRef): readonly Service[] {
  return [...view.servicesIn(namespaceOf(of))].filter(({ spec }) => composeStackOf(spec) === of.stack)
}

/** The stack's record. A stack that an older skein version deployed has none, so it is derived from the services' labels. */
export function stackNodeOf(view: StoreView, of: StackRef): StackNode | undefined {
  const record = view.stackNode(of)
  if (record !== undefined) return record
  // A service that the files no longer name may have missed a change of the node.
  const [newest] = membersOf(view, of).toSorted((a, b) => b.version - a.version)
  const node = newest?.spec.labels?.[modeLabels.node]
  return node === undefined ? undefined : { stack: of.stack, ...inNamespace(of.namespace), node, awaited: [], unsaved: [] }
}

/** The stacks of all namespaces that have services in Compose mode. */
export function composeStacks(view: StoreView): readonly StackNode[] {
  const stacks = new Map<string, StackRef>()
  for (const { spec, namespace } of view.services()) {
    const stack = composeStackOf(spec)
    const of = stack === undefined ? undefined : { stack, ...inNamespace(namespace) }
    if (of !== undefined) stacks.set(stackKey(of), of)
  }
  return [...stacks.values()].flatMap((of) => stackNodeOf(view, of) ?? [])
}

/** The stack whose node decides where the spec runs. Undefined if the Compose file gives the service its own placement. */
export function followedStackOf(view: StoreView, spec: ResolvedServiceSpec): StackNode | undefined {
  const of = stackConstraintOf(spec) === undefined ? undefined : stackOfSpec(spec)
  return of && stackNodeOf(view, of)
}

/** A node that is merely down keeps its stack. */
export function hasLostItsNode(view: StoreView, { node }: StackNode): boolean {
  return view.nodeByName(node) === undefined
}

/**
 * The node of a spec's stack once the spec is written. A stack stays where it is, so that a rollback does not return to an
 * earlier node. The spec decides only if the stack's node is gone or the stack had left the mode, and never for a removed node.
 */
export function nodeAfterWrite(view: StoreView, spec: ResolvedServiceSpec): string | undefined {
  const of = stacksMayMove(view) ? stackOfSpec(spec) : undefined
  if (of === undefined) return undefined
  const [present, named = ''] = [stackNodeOf(view, of), spec.labels[modeLabels.node]]
  if (present === undefined) return named
  const isSettled = !hasLostItsNode(view, present) && membersOf(view, of).length > 0
  return isSettled || view.nodeByName(named) === undefined ? present.node : named
}

/** The spec as it would be stored. */
export function placedWithStack(view: StoreView, spec: ResolvedServiceSpec): ResolvedServiceSpec {
  const node = nodeAfterWrite(view, spec)
  return node === undefined ? spec : onStackNode(spec, node)
}

export interface StackSpec {
  readonly service: Pick<Service, 'id' | 'namespace' | 'spec'>
  readonly spec: ResolvedServiceSpec
}

export function stackSpecsOf(view: StoreView, of: StackRef): readonly StackSpec[] {
  return membersOf(view, of).flatMap((service) => {
    const spec = view.spec(service.id, service.specVersion)
    return spec === undefined ? [] : { service, spec }
  })
}

export function projectPathsOf(view: StoreView, of: StackRef): readonly ProjectPath[] {
  return projectPathsAmong(stackSpecsOf(view, of))
}

/**
 * The paths at which the services' project may have Compose files, unless these are saved as part of a mount. The paths come from
 * labels, so a namespace needs the permission for host paths.
 */
export function composePathsAmong(view: StoreView, specs: readonly StackSpec[]): readonly string[] {
  const mounted = [...boundPathsAmong(specs), ...projectPathsAmong(specs).map(({ path }) => path)]
  const paths = specs.flatMap(({ service: { namespace, spec } }) =>
    namespace === undefined || isAllowed('host-paths', view.namespace(namespace)?.allow) ? composeFilesOf(spec.labels) : [],
  )
  return [...new Set(paths)].filter((path) => !mounted.some((each) => isWithin(path, each)))
}

/** The host directories that get a binding, as each service's first replica mounts them. */
function boundPathsAmong(specs: readonly StackSpec[]): readonly string[] {
  return specs.flatMap(({ service, spec }) =>
    dataOf(spec, service.id, 1).flatMap(({ source, binds }) => (binds && isPath(source) ? source : [])),
  )
}

export function projectPathsAmong(specs: readonly StackSpec[]): readonly ProjectPath[] {
  const bound = boundPathsAmong(specs)
  const all = specs
    .flatMap(({ service, spec }) => projectFilesOf(spec).map((file) => ({ ...file, service })))
    .filter(({ source }) => !bound.some((each) => isWithin(source, each)))
  const paths = [...new Set(all.map(({ source }) => source))].sort()
  return paths
    .filter((path) => !paths.some((other) => other !== path && isWithin(path, other)))
    .map((path) => {
      const mounts = all.filter(({ source }) => isWithin(source, path)).map(({ service, target }) => ({ service, target }))
      const isSkipped = mounts.every(({ service, target }) => mountBackupAt(service.spec, target)?.mode === 'skip')
      return { path, mounts, inner: bound.filter((each) => isWithin(each, path)), isSkipped }
    })
}

/** Why the task may not be scheduled yet. Undefined unless it waits for a rebuild, or for its stack's node or project files. */
export function placementHold(view: StoreView, task: SlotRef): string | undefined {
  return rebuildHold(view, task) ?? stackWaitReason(view, task)
}

/** Without its project files, a container would be rejected, or would start with empty directories. */
function stackWaitReason(view: StoreView, { service, specVersion }: SlotRef): string | undefined {
  const spec = view.spec(service, specVersion)
  const of = spec && stackOfSpec(spec)
  const record = of && view.stackNode(of)
  if (spec === undefined || record === undefined) return undefined
  const lacking = (paths: readonly string[] = []) =>
    paths.find((path) => projectFilesOf(spec).some(({ source }) => isWithin(source, path)))
  // `inBackup` lists the project files that a rebuild has yet to restore, and `awaited` those not yet seen on the stack's node.
  const coming = lacking(record.inBackup)
  if (coming !== undefined) return `waits for its project files at ${coming} to return from the backup`
  if (stackConstraintOf(spec) === undefined) return undefined
  if (hasLostItsNode(view, record))
    return `waits for a node, because ${record.node} has left the cluster; restore the stack's volumes, or run \`${stackMoveCommand(record)}\``
  const path = lacking(record.awaited)
  if (path === undefined) return undefined
  const restore = `skein volume restore ${shellName(path)} --from URL`
  return `waits for its project files at ${path} on ${record.node}; copy them there, deploy from a machine that has them, or run \`${restore}\``
}

/** Checksums that identify the project files that backups should contain. Empty below feature level 8. */
export function projectChecksums(view: StoreView): readonly number[] {
  return (stacksMayMove(view) ? composeStacks(view) : []).flatMap((stack) =>
    projectPathsOf(view, stack).flatMap(({ path, isSkipped }) => (isSkipped ? [] : checksumOfFiles({ ...stack, path }))),
  )
}

/** Like `projectChecksums`, for all host paths of the services that `compose down` has removed, which include their project files. */
export function removedBindChecksums(view: StoreView): readonly number[] {
  return [...view.retainedServices()].flatMap((retained) =>
    (retained.removed?.task.mounts ?? []).flatMap((mount) =>
      mount.type === 'bind' ? checksumOfFiles({ ...retained, path: posix.resolve('/', mount.source) }) : [],
    ),
  )
}

/** The stacks that a rebuild has yet to give a node or their project files. */
export function stacksInRebuild(view: StoreView): readonly StackNode[] {
  return [...view.stackNodes()].flatMap((stack) => {
    if ((stack.inBackup ?? stack.composeFiles) === undefined || membersOf(view, stack).length === 0) return []
    const inBackup = projectPathsOf(view, stack).flatMap(({ path }) => (stack.inBackup?.includes(path) ? path : []))
    const composeFiles = composePathsAmong(view, stackSpecsOf(view, stack)).filter((path) => stack.composeFiles?.includes(path))
    return inBackup.length + composeFiles.length > 0 || hasLostItsNode(view, stack) ? { ...stack, inBackup, composeFiles } : []
  })
}
