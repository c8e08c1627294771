/**
 * Backs up project files: the host paths of a Compose-mode stack's project that its services mount read-only. The leader decides
 * which to save, and reads them from the stack's node. Unreadable files of a stack that is up are listed as a problem. Those of
 * a stack that is down make the backup incomplete, and so do unreadable Compose files.
 */

import { messageOf, SkeinError } from '../../../base/errors.js'
import type { FeatureDeps } from '../../../control/manager/feature-list.js'
import { absenceOf } from '../../../control/orchestrator/volumes/targets.js'
import { supports } from '../../../model/capabilities.js'
import { checksumOfFiles, knownBackups } from '../../../model/data/known-backups.js'
import { isWithin } from '../../../model/data/transfer.js'
import type { StackNode, StackRef } from '../../../model/stacks/stack-node.js'
import { inNamespace } from '../../../model/tenants/namespace.js'
import type { FilesItem, LeftOut, RunFiles, RunPlan } from '../../../protocol/contract/data/off-site.js'
import type { BulkTransport } from '../../../protocol/contract/peers/bulk.js'
import { type ProjectPath, projectPathsOf, stackNodeOf } from '../../../protocol/store/resources/stack/queries.js'
import { stackKey } from '../../../protocol/store/resources/stack/rows.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { PermanentMirrorError } from '../../../runtime/files/mirror/changes.js'
import { tarOf } from '../../../runtime/files/mirror-to-tar.js'
import { presentFiles, projectsIn, unmountedPath } from '../../volumes/stacks/projects.js'
import { readFiles, stateOfFiles } from '../../volumes/stacks/read-files.js'
import { transferError } from '../../volumes/transfers/begin.js'
import { throwIfAborted } from '../off-site/target.js'

const reasonCharsMax = 300

/** A project path to save, and the node that has it. */
interface SavedPath {
  readonly stack: Pick<StackNode, 'stack' | 'namespace' | 'node'>
  readonly project: ProjectPath
  /** The names of the stack's services. */
  readonly services: readonly string[]
  readonly isDown?: true
}

/** The project files that a backup saves. */
export function plannedFiles(view: StoreView): readonly RunFiles[] {
  return savedPaths(view).flatMap(({ stack, project, services, isDown }) => {
    if (project.isSkipped) return []
    const mounts = project.mounts.map(({ service, target }) => ({ service: service.spec.name, mount: target }))
    return {
      stack: stack.stack,
      ...inNamespace(stack.namespace),
      path: project.path,
      services,
      mounts,
      ...(isDown && { isDown }),
    }
  })
}

function savedPaths(view: StoreView): readonly SavedPath[] {
  const all = projectsIn(view).flatMap(({ mounted, composePaths: _, ...rest }) =>
    mounted.map((project) => ({ ...rest, project })),
  )
  const isMounted = ({ stack, project }: SavedPath): boolean =>
    all.some((each) => !each.isDown && stackKey(each.stack) === stackKey(stack) && isWithin(project.path, each.project.path))
  return all.filter((each) => !each.isDown || !isMounted(each))
}

/** The stacks whose Compose files a backup saves. */
export function plannedProjects(view: StoreView): NonNullable<RunPlan['projects']> {
  const projects = supports(view.cluster, 'composeFiles') ? projectsIn(view) : []
  return projects
    .filter(({ stack }, at) => projects.findIndex((each) => stackKey(each.stack) === stackKey(stack)) === at)
    .flatMap(({ stack: { stack, namespace }, services, composePaths }) =>
      composePaths.length === 0 ? [] : { stack, ...inNamespace(namespace), services },
    )
}

/** @throws {SkeinError} if the stack's node cannot be asked */
export async function findComposeFiles(deps: FeatureDeps, of: StackRef): Promise<readonly string[]> {
  const view = deps.store.view()
  const project = projectsIn(view).find(({ stack }) => stackKey(stack) === stackKey(of))
  if (project === undefined) return []
  const node = view.nodeByName(project.stack.node)
  if (node === undefined)
    throw new SkeinError('ERR_SKEIN_NOT_FOUND', `${project.stack.node} is gone`, { kind: 'node', ref: project.stack.node })
  // A stack of processes may be on a node without an engine.
  if (node.state === 'ready' && absenceOf(node) !== undefined) return []
  const absence = absenceOf(node)
  if (absence !== undefined) throw transferError(absence)
  return await presentFiles(deps, node.id, project.composePaths)
}

function composeFileAt(view: StoreView, of: StackRef, path: string): SavedPath | undefined {
  const found = projectsIn(view).find(
    ({ stack, composePaths }) => stackKey(stack) === stackKey(of) && composePaths.includes(path),
  )
  return found && { ...found, project: unmountedPath(path) }
}

/** The mounts of the project files that the last backup could not read. Pure. */
export function unsavedFiles(view: StoreView): readonly LeftOut[] {
  return [...view.stackNodes()].flatMap((stack) =>
    (stack.unsaved.length === 0 ? [] : projectPathsOf(view, stack)).flatMap((project) => {
      const { why } = stack.unsaved.find(({ path }) => path === project.path) ?? {}
      return why === undefined || project.isSkipped ? [] : leftOutOf(project, why, remedyOf(view, stack, project.path))
    }),
  )
}

/**
 * Streams a project path as one tar archive, followed by the outcome. A failure is stored in the stack's record, so that it is
 * listed as a problem.
 */
export async function* archiveFiles(
  deps: FeatureDeps & { readonly bulk: BulkTransport },
  { path, ...of }: StackRef & { readonly path: string },
  signal: AbortSignal,
): AsyncGenerator<FilesItem> {
  const { store } = deps
  const found =
    savedPaths(store.view()).find((each) => stackKey(each.stack) === stackKey(of) && each.project.path === path) ??
    composeFileAt(store.view(), of, path)
  const { stack, project, isDown } = found ?? {}
  if (stack === undefined || project === undefined)
    throw new SkeinError('ERR_SKEIN_NOT_FOUND', `${path} is no longer mounted`, { kind: 'volume', ref: path })
  const omissions: string[] = []
  let why: string | undefined
  let isGone = false
  try {
    const node = store.view().nodeByName(stack.node)
    isGone = node === undefined
    if (node === undefined) throw new PermanentMirrorError(`${stack.node} is gone`)
    // The node is still waiting for these files. Saving an empty directory instead would let retention delete the backups that
    // have them.
    isGone = isDown
      ? node.state === 'ready' && (await stateOfFiles(deps, node.id, path)) === 'missing'
      : stackNodeOf(store.view(), of)?.awaited.includes(path) === true
    if (isGone) throw new PermanentMirrorError(`${node.name} lacks it`)
    for await (const change of tarOf(readFiles(deps, node, project, signal), new Uint8Array())) {
      if (change.type === 'data') yield { type: 'data', bytes: change.bytes }
      if (change.type === 'warning') omissions.push(`${path}: ${change.text}`)
    }
  } catch (error) {
    throwIfAborted(signal)
    why = `the project path ${path} cannot be read: ${messageOf(error).slice(0, reasonCharsMax).toWellFormed()}`
  }
  if (
    !isDown &&
    project.mounts.length > 0 &&
    why !== stackNodeOf(store.view(), of)?.unsaved.find((each) => each.path === path)?.why
  )
    await store.submit([{ op: 'stackNode.filesRead', ...of, path, ...(why && { why }) }], { by: 'leader', signal })
  yield why === undefined
    ? { type: 'archived', omissions }
    : { type: 'unsaved', why, cure: remedyOf(store.view(), of, path), isGone }
}

function remedyOf(view: StoreView, of: StackRef, path: string): string {
  const holder = knownBackups(view.backupHistory()).find(({ saved }) => saved.includes(checksumOfFiles({ ...of, path })))
  return `fix that, or back it up on its host${holder === undefined ? '' : `; the backup ${holder.run} has an earlier version`}`
}

function leftOutOf({ mounts }: ProjectPath, why: string, cure: string): readonly LeftOut[] {
  return mounts.map(({ service: { namespace, spec }, target }) => ({
    ...inNamespace(namespace),
    service: spec.name,
    mount: target,
    why,
    cure,
  }))
}
