/**
 * Finds volumes and directories that a user has deleted from a node after removing their service. The cluster still has their
 * bindings (the records of which node has the data), but a backup counts as complete without them.
 */

import { lookUpMs } from '../../../control/manager/engines/engines.js'
import type { FeatureDeps } from '../../../control/manager/feature-list.js'
import { describeData, isPath, shellName, sourceOf, unseenMark } from '../../../model/data/volume.js'
import { inNamespace } from '../../../model/tenants/namespace.js'
import { withNamespaceFlag } from '../../../model/tenants/namespace-flag.js'
import { newestBackupOf } from '../../../protocol/store/resources/backup/restore-points.js'
import { closureOf, slotsWithData } from '../../../protocol/store/resources/transfer/queries.js'
import { dataOfTask, namespaceOfData, volumeOwnerOf } from '../../../protocol/store/resources/volume/queries.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { savedBindings } from './plan.js'

type Deps = Pick<FeatureDeps, 'store' | 'engines'>

/** The bindings that no service mounts, and that their node reports as missing. */
export async function deletedBindings(deps: Deps): Promise<readonly string[]> {
  const view = deps.store.view()
  const mounted = new Set(slotsWithData(view).flatMap((slot) => dataOfTask(view, slot).map(({ source }) => source)))
  const saved = savedBindings(view)
  const unused = saved.filter((name) => !mounted.has(sourceOf(name)) && view.volume(name)?.awaits !== 'restore')
  // Data on a node that does not respond may still exist, so the backup must fail for it.
  const results = await Promise.all(unused.map((name) => isMissing(deps, name).catch(() => false)))
  const missing = unused.filter((_, at) => results[at])
  // A directory inside another bound directory is saved as a part of that one.
  return missing.filter((name) =>
    closureOf(view, [name], volumeOwnerOf(view, name)?.node ?? '').every(
      (each) => missing.includes(each) || !saved.includes(each),
    ),
  )
}

export function deletionWarning(view: StoreView, name: string): string {
  const last = newestBackupOf(view, name)
  const remove = withNamespaceFlag(`skein volume rm ${shellName(name)}`, inNamespace(namespaceOfData(view, name))?.namespace)
  const hint = last ? `retention keeps its last copy, in the backup ${last.id}, until you run` : 'to forget it, run'
  return `the ${describeData(name)} is missing on ${volumeOwnerOf(view, name)?.nodeName}, and no service mounts it; ${hint} ${remove}`
}

async function isMissing({ store, engines }: Deps, name: string): Promise<boolean> {
  const node = engines.nodes().find(({ id }) => id === volumeOwnerOf(store.view(), name)?.node)
  const source = sourceOf(name)
  if (node === undefined) return false
  const [finding] = await engines.call(node.id, 'inspectData', { sources: [source] }, 2 * lookUpMs)
  if (finding?.state === 'present' || !isPath(source)) return finding?.state === 'missing'
  // Only a container sees the paths that are hidden from the peer.
  const isHidden = finding?.state === 'unknown' || store.view().volume(name)?.mark === unseenMark
  const [inspection] = isHidden ? await engines.call(node.id, 'lookAtData', { places: [{ source }] }, 4 * lookUpMs) : [finding]
  return inspection?.state === 'missing'
}
