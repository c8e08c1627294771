/**
 * Resolves an image name to a digest in the cluster's built-in registry ("pins" it). That registry takes precedence over the
 * nodes' Docker engines and external registries.
 */

import type { SavedBuild } from '../../model/data/image-build.js'
import { rejectPlatform, tagName } from '../../model/data/stored-image.js'
import type { Node } from '../../model/nodes/node.js'
import type { TaskTemplate } from '../../model/spec/service.js'
import { withLayers } from '../../protocol/store/resources/blob/queries.js'
import type { StoreView } from '../../protocol/store/view.js'
import { liveHolders } from '../blobs/leader/placement.js'

/**
 * Undefined unless the task runs a stored image. A pin that the task has already is kept.
 * @param nodes Those that could run the task.
 * @throws {SkeinError} ERR_SKEIN_PRECONDITION (the wrong platform)
 */
export function storedPin(
  view: StoreView,
  namespace: string,
  task: TaskTemplate,
  nodes: readonly Node[],
): TaskTemplate | undefined {
  const { image: name, localImage, container } = task
  if (name === undefined || name.includes('@')) return undefined
  const stored = localImage?.name === name ? localImage.stored : view.imageTag(tagName(name), namespace)?.digest
  const platform = stored === undefined ? undefined : view.blob(stored, namespace)?.image?.platform
  if (stored === undefined || platform === undefined) return undefined
  if (container?.platform === undefined) rejectPlatform(name, platform, nodes)
  return { ...task, localImage: { name, ids: {}, stored, platform } }
}

/**
 * The image that the tag points to now, if all its blobs are available. A build that produces the same image need not be exported
 * from its engine.
 */
export function lastBuild(view: StoreView, namespace: string, name: string): SavedBuild | undefined {
  const digest = view.imageTag(tagName(name), namespace)?.digest
  const blobs = withLayers(view, digest === undefined ? [] : [digest], namespace)
  if (digest === undefined || blobs.some((blob) => liveHolders(view, blob).length === 0)) return undefined
  return { digest, blobs: blobs.map(({ digest, sizeBytes }) => ({ digest, sizeBytes })) }
}
