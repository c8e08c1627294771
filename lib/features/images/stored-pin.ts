/**
 * Resolves an image name to a digest in the cluster's built-in registry ("pins" it). That registry takes precedence over the
 * nodes' Docker engines and external registries.
 */

import type { SavedBuild } from '../../model/data/image-build.js'
import { rejectPlatform, tagName } from '../../model/data/stored-image.js'
import type { Node } from '../../model/nodes/node.js'
import type { TaskTemplate } from '../../model/spec/service.js'
import { imageText } from '../../model/stacks/retained-service.js'
import { namespaceOf } from '../../model/tenants/namespace.js'
import { withLayers } from '../../protocol/store/resources/blob/queries.js'
import { releasedSpecs } from '../../protocol/store/resources/release/queries.js'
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
  if (name === undefined) return undefined
  const stored = localImage?.name === name ? localImage.stored : storedDigestOf(view, namespace, name)
  const platform = stored === undefined ? undefined : view.blob(stored, namespace)?.image?.platform
  if (stored === undefined || platform === undefined) return undefined
  if (container?.platform === undefined) rejectPlatform(name, platform, nodes)
  return { ...task, localImage: { name, ids: {}, stored, platform } }
}

/** The history names a stored image `NAME@sha256:…`, which stays valid when the tag moves. */
function storedDigestOf(view: StoreView, namespace: string, image: string): string | undefined {
  const [name = '', digest] = image.split('@')
  const tagged = view.imageTag(tagName(name), namespace)?.digest
  if (digest === undefined) return tagged
  const shown = taskShownAs(view, namespace, image)
  // A service that got this digest from a registry keeps doing so.
  return shown ? shown.localImage?.stored : tagged && digest
}

/** A task template of the namespace, present or earlier, whose image skein shows under this name with a digest. */
export function taskShownAs(view: StoreView, namespace: string, image: string): Pick<TaskTemplate, 'localImage'> | undefined {
  const released = [...releasedSpecs(view)].flatMap((each) => (namespaceOf(each) === namespace ? each.spec.task : []))
  const tasks = [...Array.from(view.specs(), ({ task }) => task).filter((task) => namespaceOf(task) === namespace), ...released]
  const shown = tasks.filter((task) => imageText(task) === image)
  return shown.find(({ localImage }) => localImage) ?? shown[0]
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
