/**
 * Implements `pull: 'missing'` and `build: 'missing'`. Services are pinned to the exact images that the cluster has recorded for
 * their stack, so that editing a variable does not also upgrade a database. A "prepared" image was pulled or built in advance for
 * the next deploy.
 */

import { canonicalImage, readImage } from '../../../model/data/image.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import type { Stack } from '../../../model/stacks/loaded-stack.js'
import { type ImagePin, imageText, withPin } from '../../../model/stacks/retained-service.js'
import type { StackMemory } from '../../../protocol/contract/data/stack-memory.js'
import { isPinned } from '../../images/choose-pin.js'

export interface ImagePolicy {
  readonly pull: 'always' | 'missing'
  readonly build: boolean | 'missing'
}

/** The stack with known images pinned, and without their builds. */
export function withKnownImages(stack: Stack, memory: StackMemory, { pull, build }: ImagePolicy): Stack {
  const { images, rejected = [], undone = [] } = memory
  const builders = new Set(stack.builds.map(({ service }) => service))
  const builtImages = new Set(stack.services.flatMap(({ name, task }) => (builders.has(name) ? task.image : [])))
  const knownPinOf = ({ name, task }: ServiceSpec): ImagePin | undefined => {
    const isBuilt = builtImages.has(task.image)
    if (isPinned(task) || !(isBuilt ? build === 'missing' || (!build && pull === 'missing') : pull === 'missing'))
      return undefined
    // An image that was loaded into an engine or pushed to the cluster has no registry digest. Its tag is always resolved afresh.
    // One that a file has named by its digest in the cluster says nothing about the tag.
    const isOfTag = ({ image, localImage }: ImagePin): boolean => (image.includes('@') ? localImage === undefined : isBuilt)
    const usable = images.filter(({ pin }) => standsFor(pin, task.image) && isOfTag(pin))
    // After a rollback to an earlier tag, the image of the file's tag is not missing. Building it would undo the rollback.
    const kept = undone.flatMap((each) => (isBuilt && tagOf(each.image) === tagOf(task.image ?? '') ? each.kept : []))
    // As on a single Docker host, a new service gets the image that other services use under the same tag.
    const { pin } =
      [...usable, ...kept].find(({ service }) => service === name) ?? (builders.has(name) ? undefined : usable[0]) ?? {}
    // The image of a failed deploy counts as missing, unless an earlier one can stand in for it.
    const isRejected = [...rejected, ...undone].some(({ image }) => image === imageText(pin ?? {}))
    return isRejected && goodPinOf(name, stack.services, memory) === undefined ? undefined : pin
  }
  const pins = new Map(stack.services.map((spec) => [spec.name, knownPinOf(spec)]))
  return {
    ...stack,
    services: stack.services.map((spec) => {
      const pin = pins.get(spec.name)
      return pin === undefined ? spec : withPin(spec, pin)
    }),
    builds: stack.builds.filter(({ service }) => pins.get(service) === undefined),
  }
}

/** A service's latest image that has worked and was not rolled back. A new service gets that of another with the same tag. */
export function goodPinOf(
  name: string,
  services: readonly ServiceSpec[],
  { lastGood = [], undone = [] }: StackMemory,
): ImagePin | undefined {
  // A leader of skein 0.10.0 omits `lastGood` after a rollback.
  const good = [...undone.flatMap(({ kept }) => kept), ...lastGood]
  const tagIn = (service: string) => services.find((each) => each.name === service)?.task.image
  return (good.find(({ service }) => service === name) ?? good.find(({ service }) => tagIn(service) === tagIn(name)))?.pin
}

/** The services for which this deploy looks up or builds an image, although one was prepared. */
export function outdatedImages(
  { leftOut, builds }: Stack,
  { images }: StackMemory,
  pull: ImagePolicy['pull'],
): readonly string[] {
  const isFoundAnew = (name: string): boolean => pull === 'always' || builds.some(({ service }) => service === name)
  return images.flatMap(({ service, isPrepared }) =>
    isPrepared && !leftOut.includes(service) && isFoundAnew(service) ? service : [],
  )
}

function standsFor(pin: ImagePin, reference: string | undefined): boolean {
  return reference !== undefined && isPinned(pin) && tagOf(pin.image) === tagOf(reference)
}

export function tagOf(image: string): string {
  const reference = readImage(image)
  return reference === undefined ? image : canonicalImage({ ...reference, digest: undefined })
}
