/** Decides which of the images that `stacks.pull` and `stacks.build` have prepared still await their deploy. */

import { imageText, type RetainedService, recordedImageText } from '../../model/stacks/retained-service.js'
import type { ServicePin } from '../../protocol/contract/data/stack-memory.js'
import type { Op } from '../../protocol/store/command.js'
import { specsOf } from '../../protocol/store/resources/release/queries.js'
import type { StackIdentity } from '../../protocol/store/resources/release/rows.js'
import type { StoreView } from '../../protocol/store/view.js'
import { presentSpecsOf } from './own-builds.js'

export function pendingImagesOf(view: StoreView, of: StackIdentity): readonly ServicePin[] {
  const present = presentSpecsOf(view, of)
  return view.retainedServicesOf(of).flatMap((retained) => {
    const { name: service, prepared: pin, preparedOver } = retained
    if (pin === undefined || wasDeployed(view, of, retained)) return []
    // `preparedOver` is the image that the service had at the time of the pull or build. If it now has neither that nor the
    // prepared image, the prepared one is outdated.
    const task = present.get(service)?.task ?? {}
    const isPending = recordedImageText(task) === preparedOver || [undefined, imageText(pin)].includes(imageText(task))
    return isPending ? { service, pin } : []
  })
}

/** Forgets the prepared images that were deployed, before a new release or a removal loses the evidence of that. */
export function forgetDeployedImages(view: StoreView, of: StackIdentity): readonly Op[] {
  const images = view.retainedServicesOf(of).flatMap((each) => (wasDeployed(view, of, each) ? { name: each.name } : []))
  return images.length === 0 ? [] : [{ op: 'keptService.prepare', ...of, images }]
}

/** A second deploy of the image would undo a rollback. After a failed release it is a retry. */
function wasDeployed(view: StoreView, of: StackIdentity, { name, prepared, version }: RetainedService): boolean {
  if (prepared === undefined) return false
  const since = view.releasesOf(of).filter((release) => release.version > version && release.outcome === 'succeeded')
  return since.some((release) =>
    specsOf(view, release).some((spec) => spec.name === name && imageText(spec.task) === imageText(prepared)),
  )
}
