/**
 * Finds the images that were built for a stack's failed deploys ("rejected" images). Their tags still point to them, so a later
 * deploy without a build uses this list to fall back on the last good images.
 */

import { tagName } from '../../model/data/stored-image.js'
import { lastRestorable } from '../../model/stacks/release.js'
import type { RejectedImage } from '../../model/stacks/release-run.js'
import { imageText, pinOf } from '../../model/stacks/retained-service.js'
import { isProven, restoresGood } from '../../model/tasks/rollout.js'
import type { ServicePin } from '../../protocol/contract/data/stack-memory.js'
import { servicesOfStack } from '../../protocol/store/resources/release/capture.js'
import type { StackIdentity } from '../../protocol/store/resources/release/rows.js'
import type { StoreView } from '../../protocol/store/view.js'
import { tagOf } from './images/known.js'
import { evaluateRelease, haveSucceeded } from './release-result.js'

/**
 * Each release inherits the list from the previous one, because a tag can outlive the retained history. Only the newest build of
 * a tag matters.
 */
export function rejectedImagesOf(view: StoreView, of: StackIdentity, nowMs: number): readonly RejectedImage[] {
  const releases = view.releasesOf(of)
  // The newest release (deploy) that was submitted to the leader. Its `run` lists the images that it built, and the rejected
  // images that it inherited.
  const last = releases.findLast(({ run }) => run !== undefined)
  const { builtImages = [], rejectedImages = [], stoppedService } = last?.run ?? {}
  if (last === undefined || builtImages.length + rejectedImages.length === 0) return []
  // A release also counts as failed if it was cancelled because someone stopped one of its services.
  const hasFailed = stoppedService !== undefined || evaluateRelease(view, last, nowMs).outcome === 'failed'
  const good = lastGoodImagesOf(view, of).map(({ pin }) => imageText(pin))
  return [
    ...rejectedImages.filter(({ image }) => !builtImages.some((built) => tagOf(built) === tagOf(image))),
    ...(hasFailed ? builtImages.map((image) => ({ image, release: last.number })) : []),
  ].filter(({ image }) => !good.includes(image) && !wasPushed(view, of, image) && !isRunningSuccessfully(view, of, image, nowMs))
}

/** What to deploy in place of the `rejected` images. A service that was rolled back since the last good release stays there. */
export function fallbackImagesOf(view: StoreView, of: StackIdentity, rejected: readonly RejectedImage[]): readonly ServicePin[] {
  const running = servicesOfStack(view, of).flatMap((service) => {
    const pin = pinOf(service.spec)
    const isGood = pin !== undefined && (isProven(service) || restoresGood(service))
    return isGood && !rejected.some(({ image }) => image === imageText(pin)) ? { service: service.spec.name, pin } : []
  })
  return [...running, ...lastGoodImagesOf(view, of)]
}

function lastGoodImagesOf(view: StoreView, of: StackIdentity): readonly ServicePin[] {
  const release = lastRestorable(view.releasesOf(of))
  return (release?.services ?? []).flatMap(({ name, digest }) => {
    const spec = view.releasedSpec(of, digest)
    const pin = spec && pinOf(spec)
    return pin === undefined ? [] : { service: name, pin }
  })
}

/** Whether the tag now holds an image that was pushed to the cluster, instead of being built there. */
function wasPushed(view: StoreView, { namespace }: StackIdentity, image: string): boolean {
  const [name = ''] = image.split('@')
  return view.imageTag(tagName(name), namespace)?.isBuilt === false
}

/** A release can fail because of another image. Services that all run well on this one must not be downgraded. */
function isRunningSuccessfully(view: StoreView, of: StackIdentity, image: string, nowMs: number): boolean {
  const users = servicesOfStack(view, of).filter(({ spec }) => tagOf(spec.task.image ?? '') === tagOf(image))
  return users.length > 0 && users.every(({ spec }) => imageText(spec.task) === image) && haveSucceeded(view, users, nowMs)
}
