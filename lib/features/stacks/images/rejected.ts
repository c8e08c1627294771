/**
 * Keeps a deploy without a build from running an image that was built for a failed release (an earlier deploy of the stack). The
 * tag still points to that "rejected" image. `StackMemory` is the cluster's record of these images, and of those of the last
 * successful release.
 */

import type { ServiceSpec } from '../../../model/spec/service.js'
import type { Stack } from '../../../model/stacks/loaded-stack.js'
import { imageText, withPin } from '../../../model/stacks/retained-service.js'
import type { StackMemory } from '../../../protocol/contract/data/stack-memory.js'
import type { Remark } from '../../../protocol/contract/waiting.js'
import { isPinned } from '../../images/choose-pin.js'
import { tagOf } from './known.js'

/**
 * Replaces such images with those of the last good release. An image that the files pin, or that is about to be built, stays.
 * @param pinned The specs with their tags resolved.
 */
export function withoutRejectedImages(
  pinned: readonly ServiceSpec[],
  { services, builds }: Pick<Stack, 'services' | 'builds'>,
  { rejected = [], lastGood = [] }: StackMemory,
): { readonly specs: readonly ServiceSpec[]; readonly remarks: readonly Remark[] } {
  const templates = new Map(services.map(({ name, task }) => [name, task]))
  const toBuild = new Set(builds.map(({ service }) => templates.get(service)?.image))
  const remarks: Remark[] = []
  const specs = pinned.map((spec) => {
    const [own, failed] = [templates.get(spec.name), rejected.find(({ image }) => image === imageText(spec.task))]
    if (failed === undefined || own?.image === undefined || isPinned(own) || toBuild.has(own.image)) return spec
    const tag = tagOf(own.image)
    const usable = lastGood.filter(({ pin }) => isPinned(pin) && tagOf(pin.image) === tag)
    const good = usable.find(({ service }) => service === spec.name) ?? usable[0]
    if (good === undefined) return spec
    const text = `${spec.name} uses the image of the last good release, because the newest ${own.image} was built for release ${failed.release}, which did not succeed; to retry that code, deploy with a build: omit --no-build, or use skein compose up --build`
    remarks.push({ type: 'warning', about: 'image', text })
    const { localImage: _rejected, ...task } = spec.task
    return withPin({ ...spec, task }, good.pin)
  })
  return { specs, remarks }
}
