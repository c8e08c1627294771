/**
 * Keeps a deploy without a build from running an image that was built for a failed release (an earlier deploy of the stack), or
 * that a rollback has replaced. The tag still points to that "rejected" image. `StackMemory` is the cluster's record of these
 * images, and of those to use instead.
 */

import type { ServiceSpec } from '../../../model/spec/service.js'
import type { Stack } from '../../../model/stacks/loaded-stack.js'
import { type ImagePin, imageText, withPin } from '../../../model/stacks/retained-service.js'
import type { StackMemory } from '../../../protocol/contract/data/stack-memory.js'
import type { Remark } from '../../../protocol/contract/waiting.js'
import { isPinned } from '../../images/choose-pin.js'
import { tagOf } from './known.js'

interface Substitute {
  readonly pin: ImagePin
  readonly why: string
}

/**
 * Replaces such images. An image that the files pin, or that is about to be built, stays.
 * @param pinned The specs with their tags resolved.
 */
export function withoutRejectedImages(
  pinned: readonly ServiceSpec[],
  { services, builds }: Pick<Stack, 'services' | 'builds'>,
  memory: StackMemory,
  running: ReadonlyMap<string, ServiceSpec>,
): { readonly specs: readonly ServiceSpec[]; readonly remarks: readonly Remark[] } {
  const templates = new Map(services.map(({ name, task }) => [name, task]))
  const toBuild = new Set(builds.map(({ service }) => templates.get(service)?.image))
  const remarks: Remark[] = []
  const specs = pinned.map((spec) => {
    const own = templates.get(spec.name)
    if (own?.image === undefined || isPinned(own) || toBuild.has(own.image)) return spec
    const substitute = afterFailure(spec, own.image, memory) ?? afterRollback(spec, own.image, memory, running.get(spec.name))
    if (substitute === undefined) return spec
    const text = `${spec.name} ${substitute.why}; to retry that code, deploy with a build: omit --no-build, or use skein compose up --build`
    remarks.push({ type: 'warning', about: 'image', text })
    const { localImage: _rejected, ...task } = spec.task
    return withPin({ ...spec, task }, substitute.pin)
  })
  return { specs, remarks }
}

function afterFailure(
  { name, task }: ServiceSpec,
  tag: string,
  { rejected, lastGood = [] }: StackMemory,
): Substitute | undefined {
  const failed = rejected?.find(({ image }) => image === imageText(task))
  const usable = lastGood.filter(({ pin }) => isPinned(pin) && tagOf(pin.image) === tagOf(tag))
  const good = usable.find(({ service }) => service === name) ?? usable[0]
  if (failed === undefined || good === undefined) return undefined
  const why = `uses the image of the last good release, because the newest ${tag} was built for release ${failed.release}, which did not succeed`
  return { pin: good.pin, why }
}

function afterRollback(
  { name, task }: ServiceSpec,
  tag: string,
  memory: StackMemory,
  running?: ServiceSpec,
): Substitute | undefined {
  for (const { image, release, kept } of memory.undone ?? []) {
    // The rollback of one service does not concern the others that run the image.
    if (running !== undefined && imageText(running.task) === image) continue
    const own = kept.find(({ service }) => service === name)
    const { pin } = own ?? kept[0] ?? {}
    // Some deploys keep the running image without a look at its tag, and the user should learn that it is not the newest.
    const isKept = own !== undefined && imageText(task) === imageText(own.pin) && tagOf(tag) === tagOf(image)
    const why = `keeps the earlier image, because the ${tag} that release ${release} built was rolled back`
    const isFailure = memory.rejected?.some((each) => each.image === image)
    if (pin !== undefined && (imageText(task) === image || (isKept && !isFailure))) return { pin, why }
  }
  return undefined
}
