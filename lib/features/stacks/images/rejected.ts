/**
 * Keeps a deploy without a build from running an image that an earlier deploy has built, if that deploy was refused, failed or was
 * rolled back. The tag still points to that "rejected" image. `StackMemory` is the cluster's record of these images, and of those
 * to use instead.
 */

import { SkeinError } from '../../../base/errors.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import type { Stack } from '../../../model/stacks/loaded-stack.js'
import { imageText, withPin } from '../../../model/stacks/retained-service.js'
import type { StackMemory } from '../../../protocol/contract/data/stack-memory.js'
import type { Remark } from '../../../protocol/contract/waiting.js'
import { isPinned } from '../../images/choose-pin.js'
import { goodPinOf, tagOf } from './known.js'

const advice = 'to retry that code, deploy with a build: omit --no-build, or use skein compose up --build'

/**
 * Replaces such images. An image that the files pin, or that is about to be built, stays.
 * @param pinned The specs with their tags resolved.
 * @throws {SkeinError} ERR_SKEIN_PRECONDITION if a service has no other image
 */
export function withoutRejectedImages(
  pinned: readonly ServiceSpec[],
  { services, builds }: Pick<Stack, 'services' | 'builds'>,
  memory: StackMemory,
): { readonly specs: readonly ServiceSpec[]; readonly remarks: readonly Remark[] } {
  const { rejected = [], undone = [] } = memory
  const templates = new Map(services.map(({ name, task }) => [name, task]))
  const toBuild = new Set(builds.map(({ service }) => templates.get(service)?.image))
  const remarks: Remark[] = []
  const specs = pinned.map((spec) => {
    const [own, image] = [templates.get(spec.name), imageText(spec.task)]
    if (own?.image === undefined || isPinned(own) || toBuild.has(own.image)) return spec
    if (builds.some(({ service }) => service === spec.name)) return spec
    const [tag, good] = [own.image, goodPinOf(spec.name, services, memory)]
    // Some deploys keep the running image without a look at its tag, and the user should learn that it is not the newest.
    const isKept = good !== undefined && imageText(good) === image
    const rolledBack = undone.find((each) => each.image === image || (isKept && tagOf(each.image) === tagOf(tag)))
    const build = rolledBack ?? rejected.find((each) => each.image === image)
    if (build === undefined || (good !== undefined && imageText(good) === build.image)) return spec
    const why = rolledBack
      ? `the ${tag} that release ${build.release} built was rolled back`
      : `the newest ${tag} was built for a deploy that was refused or did not succeed`
    if (good === undefined) {
      const message = `${spec.name} has no image that has worked, and ${why}; ${advice}; nothing was changed`
      throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'image', reason: 'image-unavailable' })
    }
    remarks.push({ type: 'warning', about: 'image', text: `${spec.name} keeps the earlier image, because ${why}; ${advice}` })
    const { localImage: _rejected, ...task } = spec.task
    return withPin({ ...spec, task }, good)
  })
  return { specs, remarks }
}
