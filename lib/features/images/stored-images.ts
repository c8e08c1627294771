/**
 * The leader's RPC handlers for the built-in registry. An image's configuration and layers are stored as blobs (content-addressed
 * files on the nodes), and a tag points to the digest of the configuration.
 */
import { buffer } from 'node:stream/consumers'
import { SkeinError } from '../../base/errors.js'
import { sumBy } from '../../base/values/sum.js'
import type { Handlers } from '../../control/manager/api/handlers.js'
import { type CommandWriter, withoutDeployFence } from '../../control/manager/api/writer.js'
import type { ImageTag } from '../../model/data/blob.js'
import { imageConfigBytesMax, readImageConfig, rejectPlatform, tagName } from '../../model/data/stored-image.js'
import type { Service } from '../../model/spec/service.js'
import { inNamespace, namespaceOf } from '../../model/tenants/namespace.js'
import { scopeOf } from '../../model/tenants/scope.js'
import { invalidSpecError } from '../../model/validate.js'
import type { StoredImage, storedImageMethods } from '../../protocol/contract/data/stored-images.js'
import { missingBlob } from '../../protocol/store/resources/blob/ops.js'
import { withLayers } from '../../protocol/store/resources/blob/queries.js'
import { scopedIn } from '../../protocol/store/resources/namespace/queries.js'
import type { StoreView } from '../../protocol/store/view.js'
import { fetchBlob } from '../blobs/fetch.js'
import { blobLocationFor } from '../blobs/leader/deps.js'
import type { BlobHandlerDeps } from '../blobs/leader/handlers.js'
import { liveHolders } from '../blobs/leader/placement.js'

export function storedImageHandlers(
  deps: BlobHandlerDeps,
  { submit, once }: CommandWriter,
): Handlers<keyof typeof storedImageMethods> {
  const { store, engines } = deps
  return {
    'images.fit': async ({ name, platform }) => {
      rejectPlatform(name, platform, engines.nodes())
      return null
    },
    'images.store': async ({ name: inputName, digest, isBuilt }, context) => {
      const { namespace, signal = deps.term() } = context
      const name = tagName(inputName)
      const config = store.view().blob(digest, namespace)
      if (config?.file === undefined) throw missingBlob(digest)
      if (config.sizeBytes > imageConfigBytesMax) throw invalidSpecError('image', 'its configuration is too large', digest)
      const locateBlob = async () => blobLocationFor(store.view(), config, deps.node, deps.openSecret)
      const info = readImageConfig(await buffer(fetchBlob(deps, locateBlob, signal)))
      const isMoved = store.view().imageTag(name, namespace)?.digest !== digest
      // The writes of a deploy that a later one has overtaken are rejected ("fenced"). One that leaves the tag unchanged is
      // exempt.
      await submit(
        [{ op: 'image.tag', ...inNamespace(namespace), name, digest, ...info, isBuilt }],
        isMoved ? context : withoutDeployFence(context),
      )
      return present(store.view(), { name, digest, isBuilt, updatedAtMs: deps.clock.wallMs(), ...inNamespace(namespace) })
    },
    'images.list': async (_params, { namespace, seesAll }) => {
      const view = store.view()
      const tags = seesAll ? view.imageTags() : view.imageTagsIn(namespace)
      const earlier = earlierImages(view, seesAll ? view.services() : view.servicesIn(namespace))
      return { items: [...Array.from(tags, (tag) => present(view, tag)), ...earlier], version: view.version, stale: false }
    },
    'images.remove': ({ name: inputName, force }, context) =>
      once(context, async () => {
        const name = tagName(inputName)
        const tag = store.view().imageTag(name, context.namespace)
        const users = tag === undefined || force ? [] : usersOf(store.view(), tag)
        if (users.length > 0) {
          const message = `image ${name} is in use by ${users.join(', ')}; remove or update those, or force the removal of the name`
          throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'image in use', reason: 'in-use' })
        }
        await submit([{ op: 'image.untag', ...inNamespace(context.namespace), name }], context)
      }),
    // Relays one part of a built layer from the building node into its upload. Resolves with the next offset, or null when done.
    'builds.send': async ({ node, build, digest, offset, length }, { namespace, deadlineMs, signal }) => {
      const part = { build: scopeOf(scopedIn(store.view(), namespace)) + build, digest, offset, length }
      const data = length === 0 ? new Uint8Array() : await engines.call(node, 'readBuilt', part, deadlineMs, signal)
      return await deps.blobController().uploads.write(namespace, digest, offset, data)
    },
  }
}

function present(view: StoreView, tag: ImageTag): StoredImage {
  const { name, digest, namespace, updatedAtMs } = tag
  const blobs = [...new Set(withLayers(view, [digest], namespace))]
  return {
    name,
    ...inNamespace(namespace),
    digest,
    platform: blobs[0]?.image?.platform ?? '',
    sizeBytes: sumBy(blobs, ({ sizeBytes }) => sizeBytes),
    copies: blobs.length === 0 ? 0 : Math.min(...blobs.map((blob) => liveHolders(view, blob).length)),
    services: usersOf(view, tag),
    updatedAt: new Date(updatedAtMs),
  }
}

function usersOf(view: StoreView, tag: ImageTag): readonly string[] {
  return [...view.servicesIn(namespaceOf(tag))].flatMap((service) => {
    const { name, digest } = tagOf(service) ?? {}
    return name === tag.name && digest === tag.digest ? service.spec.name : []
  })
}

/** The images that services still run although their tag now points elsewhere or was removed, such as after a rollback. Pure. */
function earlierImages(view: StoreView, services: Iterable<Service>): readonly StoredImage[] {
  const tags = [...services].flatMap((service) => tagOf(service) ?? [])
  const earlier = tags.filter(({ name, digest, namespace }) => view.imageTag(name, namespace)?.digest !== digest)
  const distinct = new Map(earlier.map((tag) => [`${tag.namespace} ${tag.name} ${tag.digest}`, tag]))
  return Array.from(distinct.values(), (tag) => ({ ...present(view, tag), isEarlier: true }))
}

/** The stored image that the service runs, with the name under which it was deployed. */
function tagOf({ spec: { task }, namespace, updatedAtMs }: Service): ImageTag | undefined {
  const { name, stored } = task.localImage ?? {}
  if (stored === undefined || name === undefined || name !== task.image) return undefined
  return { name: tagName(name.replace(/@.*/, '')), digest: stored, updatedAtMs, isBuilt: true, ...inNamespace(namespace) }
}
