/**
 * Warns when an image tag now points to a different image than the one that ran: on a deploy or after its builds, for services
 * that have data, and on the removal of a stack in Compose mode.
 */

import type { Workflow } from '../../../control/client/workflow.js'
import { dataPathsOf } from '../../../model/data/storage-locations.js'
import { resolveServiceSpec } from '../../../model/spec/resolve-service.js'
import type { Stack } from '../../../model/stacks/loaded-stack.js'
import { imageText } from '../../../model/stacks/retained-service.js'
import { modeOfService } from '../../../model/stacks/stack-mode.js'
import type { Service } from '../../../protocol/contract/service-state.js'
import type { Remark } from '../../../protocol/contract/waiting.js'
import type { DeployPlan } from '../compose/deploy-plan.js'
import { tagOf } from './known.js'
import { withLocalImage } from './resolve.js'

/** @param files The stack before its tags were resolved. */
export async function movedTagWarnings(
  flow: Workflow,
  files: Stack,
  { update }: DeployPlan<Service>,
): Promise<readonly Remark[]> {
  const stated = new Map(files.services.map(({ name, task }) => [name, task.image]))
  const built = files.builds.map(({ service }) => stated.get(service))
  const remarks: Remark[] = []
  for (const { current, spec } of update) {
    const [tag, was = '', now = ''] = [stated.get(spec.name), current.spec.task.image, spec.task.image]
    if (tag === undefined || tag.includes('@') || built.includes(tag) || tagOf(was) !== tagOf(now)) continue
    const [before, after] = [was.split('@')[1], now.split('@')[1]]
    if (before === undefined || after === undefined || before === after || !(await hasData(flow, current))) continue
    const text = `${spec.name} has data, and restarts on another image because the tag ${tag} has moved; deploy with --pull missing to keep running images, or with --pull always to accept new ones`
    remarks.push({ type: 'warning', about: 'image', text, details: [`until now it ran ${was}`] })
  }
  return remarks
}

/** Only the engine's build cache keeps an unchanged build's image the same, so a prune is enough to restart a database. */
const rebuildAdvice =
  "unchanged files do that too once Docker's build cache is pruned, so deploy with --no-build to keep running images, or name only the other services (--service in skein deploy)"

/** For a plan, and a deploy that can still be declined. */
export async function warnOfPlannedBuilds(flow: Workflow, rebuilt: readonly Service[]): Promise<void> {
  for (const service of rebuilt)
    if (service.running > 0 && service.job === undefined && (await hasData(flow, service)))
      flow.warn('image', `${service.name} has data, and restarts if its build gives a new image; ${rebuildAdvice}`)
}

/** @param planned The stack before its builds, in which services still have the images that they run. */
export async function warnOfRebuiltImages(flow: Workflow, planned: Stack, { update }: DeployPlan<Service>): Promise<void> {
  for (const { current, spec } of update) {
    const was = imageText(current.spec.task)
    const before = planned.services.find(({ name }) => name === spec.name)
    const isRebuilt = before !== undefined && imageText(before.task) === was && imageText(spec.task) !== was
    if (!isRebuilt || current.running === 0 || current.job !== undefined || !(await hasData(flow, current))) continue
    flow.warn('image', `${spec.name} has data, and restarts because its build gave a new image; ${rebuildAdvice}`)
  }
}

/** skein pulls by digest, so an engine's tag stays where Docker Compose has left it. A switch back would then be a downgrade. */
export async function outdatedTagWarnings(flow: Workflow, removed: readonly Service[]): Promise<readonly string[]> {
  const inCompose = removed.filter(({ spec }) => modeOfService(spec) === 'compose' && spec.task.image?.includes('@'))
  const outdated = await Promise.all(
    inCompose.map(async ({ spec }) => {
      const [tag = ''] = spec.task.image?.split('@') ?? []
      // The removal must not depend on this check.
      const local = await withLocalImage(flow, { ...spec, task: { ...spec.task, image: tag } }).catch(() => spec)
      return [tag, spec.task.image].includes(local.task.image) ? [] : tag
    }),
  )
  const tags = [...new Set(outdated.flat())].join(', ')
  return tags === ''
    ? []
    : [
        `Docker has another image under ${tags} than the one that ran; before you switch back to Compose, run docker compose pull, or it may downgrade the app`,
      ]
}

async function hasData({ cluster, call }: Workflow, { id, spec }: Service): Promise<boolean> {
  if (dataPathsOf(resolveServiceSpec(spec).resolved).length > 0) return true
  // Only the cluster knows of a database in the image's VOLUME.
  const fates = await cluster.volumes.plan('remove', { ...call, services: [id] }).catch(() => [])
  return fates.some(({ kind }) => kind === 'database')
}
