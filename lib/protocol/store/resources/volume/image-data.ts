/**
 * Tells which versions of a service may have data in their image's own VOLUME. `imageVolumesVersion` is the newest spec version
 * that is known to have such a volume. Pure.
 */

import type { Service } from '../../../../model/spec/service.js'
import type { StoreView } from '../../view.js'

/**
 * The leader learns of a VOLUME when a task starts. A rollback may start none, because the restored version's tasks still run. Its
 * image is then known from the earlier version.
 */
export function mayHaveImageData(view: StoreView, { id, imageVolumesVersion, kept = [] }: Service, specVersion: number): boolean {
  if (imageVolumesVersion === undefined) return false
  if (specVersion <= imageVolumesVersion) return true
  const imageOf = (version: number): string | undefined => view.spec(id, version)?.task.image
  // The versions that still have tasks, and those kept for rollbacks.
  const known = [...view.taskCounts(id).cohorts.keys(), ...kept.map((version) => version.specVersion)]
  return known.some((version) => version <= imageVolumesVersion && imageOf(version) === imageOf(specVersion))
}
