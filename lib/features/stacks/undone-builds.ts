/**
 * Finds the built images that a rollback has taken from a stack's services. Their tags still point to them, so a deploy without a
 * build would undo the rollback. A service's record forgets its rollback at the next restart. So each release passes on which
 * services got which build, and a service that has returned to an earlier image without a deploy counts as rolled back.
 */

import { tagName } from '../../model/data/stored-image.js'
import type { ServiceSpec } from '../../model/spec/service.js'
import type { Release } from '../../model/stacks/release.js'
import { builtImagesMax, type DeployedBuild } from '../../model/stacks/release-run.js'
import { imageText, pinOf } from '../../model/stacks/retained-service.js'
import type { ServicePin, UndoneBuild } from '../../protocol/contract/data/stack-memory.js'
import { servicesOfStack, unwritten } from '../../protocol/store/resources/release/capture.js'
import type { StackIdentity } from '../../protocol/store/resources/release/rows.js'
import type { StoreView } from '../../protocol/store/view.js'
import { tagOf } from './images/known.js'

export function undoneBuildsOf(view: StoreView, of: StackIdentity): readonly UndoneBuild[] {
  return newestBuildsOf(view, of).flatMap((build) => {
    const { image, release } = build
    const [name = '', digest] = image.split('@')
    const tag = view.imageTag(tagName(name), of.namespace)
    // An image that was pushed to the cluster or built there since has replaced this one.
    const kept = tag !== undefined && (!tag.isBuilt || tag.digest !== digest) ? [] : restoredImagesOf(view, of, build)
    return kept.length === 0 ? [] : { image, release, kept }
  })
}

/**
 * What a new release inherits, because a tag can outlive the retained history. Undefined if the stack has built nothing.
 * @param deployed The specs that the release will write. Empty for a rollback.
 */
export function buildsToInherit(
  view: StoreView,
  of: StackIdentity,
  deployed: readonly ServiceSpec[],
): readonly DeployedBuild[] | undefined {
  const builds = newestBuildsOf(view, of)
  if (builds.length === 0) return undefined
  const present = presentSpecsOf(view, of)
  const changed = deployed.filter(({ name, task }) => imageText(task) !== imageText(present.get(name)?.task ?? task))
  return builds.slice(-builtImagesMax).flatMap((build) => {
    const services = build.services.filter((name) => !changed.some((spec) => spec.name === name))
    const isUndone = restoredImagesOf(view, of, build).length > 0
    const isInUse = [...present.values(), ...deployed].some(({ task }) => tagOf(task.image ?? '') === tagOf(build.image))
    const { image, release } = build
    return services.length > 0 || isInUse ? { image, release, services, ...(isUndone && { isUndone }) } : []
  })
}

/** The image that a release has given each service, by the service's name. */
export function imagesGivenBy(view: StoreView, release: Release): ReadonlyMap<string, string | undefined> {
  const written = release.services.filter(({ specVersion }) => specVersion !== unwritten)
  return new Map(written.map(({ name, digest }) => [name, imageText(view.releasedSpec(release, digest)?.task ?? {})]))
}

/** Releases below the feature level of `earlierBuilds` inherit nothing, so the whole history is read. */
function newestBuildsOf(view: StoreView, of: StackIdentity): readonly DeployedBuild[] {
  const present = presentSpecsOf(view, of)
  let builds: readonly DeployedBuild[] = []
  for (const release of view.releasesOf(of)) {
    const { builtImages = [], earlierBuilds = builds } = release.run ?? {}
    const given = builtImages.length + earlierBuilds.length === 0 ? [] : [...imagesGivenBy(view, release)]
    // A release drops the services to which it will give another image. If that did not last, they count again.
    const hasReverted = (name: string): boolean =>
      !given.some(([each, image]) => each === name && image === imageText(present.get(name)?.task ?? {}))
    const inherited = earlierBuilds.map((build) => {
      const reverted = builds.find(({ image }) => image === build.image)?.services.filter(hasReverted) ?? []
      return { ...build, services: [...build.services, ...reverted] }
    })
    builds = [
      ...inherited.filter(({ image }) => !builtImages.some((built) => tagOf(built) === tagOf(image))),
      ...[...new Set(builtImages)].map((image) => ({ image, release: release.number, services: [] })),
    ].map((build) => {
      const users = given.flatMap(([name, image]) => (image === build.image ? name : []))
      return { ...build, services: [...new Set([...build.services, ...users])] }
    })
  }
  return builds
}

/** The services that have left the build for another image of its tag, or for one that they had before it. */
function restoredImagesOf(view: StoreView, of: StackIdentity, build: DeployedBuild): readonly ServicePin[] {
  const present = presentSpecsOf(view, of)
  const earlier = view.releasesOf(of).filter(({ number }) => number < build.release)
  return build.services.flatMap((service) => {
    const spec = present.get(service)
    const pin = spec && pinOf(spec)
    if (pin === undefined || imageText(pin) === build.image) return []
    const hadIt = (release: Release): boolean => imagesGivenBy(view, release).get(service) === imageText(pin)
    return build.isUndone || tagOf(pin.image) === tagOf(build.image) || earlier.some(hadIt) ? { service, pin } : []
  })
}

/** Includes the services that `compose down` has removed. */
export function presentSpecsOf(view: StoreView, of: StackIdentity): ReadonlyMap<string, ServiceSpec> {
  const removed = view.retainedServicesOf(of).flatMap((each) => each.removed ?? [])
  return new Map([...removed, ...servicesOfStack(view, of).map(({ spec }) => spec)].map((spec) => [spec.name, spec]))
}
