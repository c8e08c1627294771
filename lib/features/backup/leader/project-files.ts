/**
 * Backs up project files: the host paths of a Compose-mode stack's project that its services mount read-only. The leader decides
 * which to save, and reads them from the stack's node. Unreadable files are reported, but never fail a backup.
 */

import { messageOf, SkeinError } from '../../../base/errors.js'
import type { FeatureDeps } from '../../../control/manager/feature-list.js'
import { mountBackupAt } from '../../../model/data/backup-mode.js'
import { checksumOfFiles, knownBackups } from '../../../model/data/known-backups.js'
import { projectFilesOf } from '../../../model/data/project-files.js'
import { dataOf } from '../../../model/data/volume.js'
import type { StackRef } from '../../../model/stacks/stack-node.js'
import { inNamespace, namespaceOf } from '../../../model/tenants/namespace.js'
import type { FilesItem, LeftOut, RunFiles } from '../../../protocol/contract/data/off-site.js'
import type { BulkTransport } from '../../../protocol/contract/peers/bulk.js'
import {
  composeStacks,
  membersOf,
  type ProjectPath,
  projectPathsOf,
  stackNodeOf,
} from '../../../protocol/store/resources/stack/queries.js'
import { stackKey } from '../../../protocol/store/resources/stack/rows.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { PermanentMirrorError } from '../../../runtime/files/mirror/changes.js'
import { tarOf } from '../../../runtime/files/mirror-to-tar.js'
import { readFiles } from '../../volumes/stacks/read-files.js'
import { plannedIn } from '../../volumes/transfers/adopt.js'
import { throwIfAborted } from '../off-site/target.js'

const reasonCharsMax = 300

/** The project files that a backup saves, and those of services that are down, which it leaves out. */
export function plannedFiles(view: StoreView): { readonly files: readonly RunFiles[]; readonly leftOut: readonly LeftOut[] } {
  const all = composeStacks(view).flatMap((stack) =>
    projectPathsOf(view, stack).flatMap((project) => (project.isSkipped ? [] : { stack, project })),
  )
  const files = all.map(({ stack, project }) => ({
    stack: stack.stack,
    ...inNamespace(stack.namespace),
    path: project.path,
    services: membersOf(view, stack).map(({ spec }) => spec.name),
    mounts: project.mounts.map(({ service, target }) => ({ service: service.spec.name, mount: target })),
  }))
  return {
    files,
    leftOut: filesOfRemoved(view).map(({ retained, source, target }) => ({
      ...inNamespace(retained.namespace),
      service: retained.name,
      mount: target,
      why: `${source} is a project path of a service that is down`,
      cure: 'back it up on its host, or use skein compose stop instead of down',
    })),
  }
}

/** `compose down` keeps a stack's volumes in backups, but no service mounts its project files any more. */
export function filesOfRemoved(view: StoreView) {
  const removed = [...view.retainedServices()].flatMap((retained) =>
    retained.removed === undefined
      ? []
      : { retained, removedSpec: retained.removed, ...plannedIn(view, namespaceOf(retained), '', retained.removed) },
  )
  // Only stacks that still have data are reported. The service is gone, so look up the volumes of replica 1 without a service id.
  const withData = removed.filter(({ spec }) => dataOf(spec, '', 1).some(({ name }) => view.volume(name)?.hasData))
  const stacks = new Set(withData.map(({ retained }) => stackKey(retained)))
  return removed.flatMap(({ retained, removedSpec, spec }) =>
    (stacks.has(stackKey(retained)) ? projectFilesOf(spec) : [])
      .filter(({ target }) => mountBackupAt(removedSpec, target)?.mode !== 'skip')
      .map((file) => ({ ...file, retained })),
  )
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
  const [stack, project] = [stackNodeOf(store.view(), of), projectPathsOf(store.view(), of).find((each) => each.path === path)]
  if (stack === undefined || project === undefined)
    throw new SkeinError('ERR_SKEIN_NOT_FOUND', `${path} is no longer mounted`, { kind: 'volume', ref: path })
  const omissions: string[] = []
  let why: string | undefined
  try {
    const node = store.view().nodeByName(stack.node)
    if (node === undefined) throw new PermanentMirrorError(`${stack.node} is gone`)
    // The node is still waiting for these files. Saving an empty directory instead would let retention delete the backups that
    // have them.
    if (stack.awaited.includes(path)) throw new PermanentMirrorError(`${node.name} lacks it`)
    for await (const change of tarOf(readFiles(deps, node, project, signal), new Uint8Array())) {
      if (change.type === 'data') yield { type: 'data', bytes: change.bytes }
      if (change.type === 'warning') omissions.push(`${path}: ${change.text}`)
    }
  } catch (error) {
    throwIfAborted(signal)
    why = `the project path ${path} cannot be read: ${messageOf(error).slice(0, reasonCharsMax).toWellFormed()}`
  }
  if (why !== stackNodeOf(store.view(), of)?.unsaved.find((each) => each.path === path)?.why)
    await store.submit([{ op: 'stackNode.filesRead', ...of, path, ...(why && { why }) }], { by: 'leader', signal })
  yield why === undefined ? { type: 'archived', omissions } : { type: 'unsaved', why, cure: remedyOf(store.view(), of, path) }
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
