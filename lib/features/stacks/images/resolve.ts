/**
 * Builds the images of a deploy, and pins their tags to exact images, so that the new specs can be compared with the deployed
 * ones. Runs in the client.
 */

import { existsSync } from 'node:fs'
import { isDeepStrictEqual } from 'node:util'
import { limitConcurrency } from '../../../base/async/limit-concurrency.js'
import { timerMaxMs } from '../../../base/clock.js'
import { SkeinError } from '../../../base/errors.js'
import type { Workflow } from '../../../control/client/workflow.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import type { StackBuild } from '../../../model/stacks/build-settings.js'
import type { Stack } from '../../../model/stacks/loaded-stack.js'
import type { DeployFence } from '../../../model/stacks/release.js'
import { builderPrefix, imageText, pinOf, withConstraint, withPin } from '../../../model/stacks/retained-service.js'
import { modeLabels, modeOfService } from '../../../model/stacks/stack-mode.js'
import { withFence } from '../../../protocol/contract/call-options.js'
import type { BuildSpec, BuiltImage } from '../../../protocol/contract/data/images.js'
import type { Service } from '../../../protocol/contract/service-state.js'
import type { StackEvent } from '../../../protocol/contract/stacks.js'
import { isPinned } from '../../images/choose-pin.js'
import { recordBuild } from '../memory.js'

/**
 * The builds that a deploy will run. Stack files are often copied without their sources, so a named image is pulled instead.
 * @throws {SkeinError} ERR_SKEIN_INVALID_STACK if there is neither a directory nor an image
 */
export function possibleBuilds(flow: Workflow, { builds, file }: Stack): readonly StackBuild[] {
  return builds.filter(({ service, context, files, hasImage }) => {
    if (files !== undefined || existsSync(context)) return true
    const message = `${service}: the directory ${context} of \`build\` does not exist`
    if (!hasImage)
      throw new SkeinError('ERR_SKEIN_INVALID_STACK', `${message}; create it or give \`image\`; nothing was changed`, { file })
    flow.note('image', `${message}; its image is pulled instead`)
    return false
  })
}

/** The services that build an image, and those that name it. */
export function servicesToBuild({ services, builds }: Pick<Stack, 'services' | 'builds'>): readonly string[] {
  const images = services.flatMap(({ name, task }) => (builds.some(({ service }) => service === name) && task.image) || [])
  return services.flatMap(({ name, task }) => (images.includes(task.image ?? '') ? name : []))
}

/** Resolves the tags of all specs. A service that is still to be built keeps the image that it runs. */
export async function withImagesPinned(
  flow: Workflow,
  { services, builds }: Stack,
  current: readonly Service[],
  pull: 'always' | 'missing',
): Promise<readonly ServiceSpec[]> {
  const toBuild = servicesToBuild({ services, builds })
  const running = new Map(current.map(({ name, spec }) => [name, spec]))
  const limit = limitConcurrency(pinsAtOnceMax)
  return await Promise.all(
    services.map(async (spec) =>
      toBuild.includes(spec.name)
        ? withImageOf(running.get(spec.name), spec)
        : await limit(async () => withImagePinned(flow, pull === 'missing' ? await withLocalImage(flow, spec) : spec)),
    ),
  )
}

/** Pins a bare tag to the image that the service's engines have under it, if they have pulled one. */
export async function withLocalImage({ calls, call, name: caller }: Workflow, spec: ServiceSpec): Promise<ServiceSpec> {
  const {
    name,
    placement,
    task: { image, driver },
  } = spec
  if (image === undefined || isPinned(spec.task)) return spec
  const request = { name, ...(placement && { placement }), task: { image, ...(driver && { driver }) } }
  const { task } = await calls.call('images.pin', { spec: request, held: true }, call, { name: caller })
  return { ...spec, task: { ...spec.task, image: task.image ?? image } }
}

/**
 * Tags are resolved in parallel, because an unresponsive registry delays each lookup by seconds. More than this would hit its
 * rate limit.
 */
export const pinsAtOnceMax = 8

/**
 * Resolves the spec's tag, and warns if the registry lookup fails. Only the fields that affect the choice of image are sent, so
 * that the whole spec goes to the leader only once, when it is written.
 */
export async function withImagePinned(
  flow: Workflow,
  spec: ServiceSpec,
  onWarning = (message: string): unknown => flow.warn('image', message),
): Promise<ServiceSpec> {
  const { name, mode, placement } = spec
  const { localImage, ...task } = spec.task
  const { image, driver, mounts } = task
  if (image === undefined) return spec
  const request = {
    name,
    ...(mode && { mode }),
    // Tasks in Compose mode never fail over, so they need no warning about that.
    ...(modeOfService(spec) === 'compose' && { labels: { [modeLabels.mode]: 'compose' } }),
    ...(placement && { placement }),
    task: { image, ...(driver && { driver }), ...(localImage && { localImage }), ...(mounts && { mounts }) },
  }
  const pinned = await flow.cluster.images.pin(request, { ...flow.call, onWarning })
  return { ...spec, task: { ...task, ...pinned.task } }
}

/** Builds the stack's images, and returns the stack that uses them. Several services may name the image that one of them builds. */
export async function withImagesBuilt(flow: Workflow<StackEvent>, stack: Stack, place: number | undefined): Promise<Stack> {
  // `place` is the deploy's sequence number. It serves as a fencing token against later deploys of the stack.
  const fence = place === undefined ? undefined : { stack: stack.name, place }
  const specs = new Map(stack.services.map((spec) => [spec.name, spec]))
  const builders = new Set(stack.builds.map(({ service }) => service))
  let results: readonly BuildResult[] = []
  for (const { service, hasImage: _, context, files, ...settings } of stack.builds) {
    const { image = service, container: { platform } = {} } = (specs.get(service) as ServiceSpec).task
    const inputs = { ...settings, context: files ?? context, ...(platform && { platform }) }
    const earlier = results.filter((each) => isDeepStrictEqual(each.inputs, inputs))
    const built = (await reuseBuild(flow, earlier, image, fence)) ?? (await build(flow, service, fence, { ...inputs, image }))
    results = [...results.filter((each) => each.image !== image), { inputs, image, built }]
    // The tag has moved, whatever becomes of this deploy. An image that stays on its builder has an id only once it is pinned.
    const shown = built.stored === undefined ? built.image : `${built.image}@${built.stored}`
    if (fence && shown.includes('@')) await recordBuild(flow, stack.name, service, shown)
    const users = stack.services.filter(({ name, task }) => name === service || (task.image === image && !builders.has(name)))
    for (const user of users) {
      const { image: name, stored } = built
      const spec = { ...user, task: { ...user.task, image: name, ...(stored && { localImage: { name, ids: {}, stored } }) } }
      // An image that is neither in a registry nor `stored` in the cluster exists only on the node that built it, so a placement
      // constraint keeps the service there.
      const stays = !built.isPushed && stored === undefined
      // Pinned at once, because the next build may move the same tag.
      specs.set(spec.name, await withImagePinned(flow, stays ? withConstraint(spec, `${builderPrefix}${built.node}`) : spec))
      const pinned = imageText((specs.get(spec.name) as ServiceSpec).task)
      if (fence && user.name === service && pinned !== shown) await recordBuild(flow, stack.name, service, pinned ?? shown)
      const hint = 'to run it anywhere, name a registry in `image`'
      if (stays) flow.note('image', `${spec.name} stays on ${built.nodeName}, which built its image; ${hint}`)
    }
  }
  return { ...stack, services: [...specs.values()], builds: [] }
}

/** What a tag stands for after the deploy's builds so far. */
interface BuildResult {
  readonly inputs: Omit<BuildSpec, 'image'>
  readonly image: string
  readonly built: BuiltImage
}

/**
 * Gives an image of the same inputs another name, if it needs one. Undefined if only a build can do that, because the name or the
 * image is outside the cluster's own registry.
 */
async function reuseBuild(
  { calls, call, name }: Workflow,
  earlier: readonly BuildResult[],
  image: string,
  fence: DeployFence | undefined,
): Promise<BuiltImage | undefined> {
  const { built } = earlier.find((each) => each.image === image) ?? {}
  if (built !== undefined) return built
  const source = earlier.find((each) => each.built.stored !== undefined)?.built
  // A name with a slash may stand for a registry to which the build pushes.
  if (source?.stored === undefined || image.includes('/')) return undefined
  await calls.call('images.store', { name: image, digest: source.stored, isBuilt: true }, withFence(call, fence), { name })
  return { ...source, image }
}

/** A caller that enforces the deadline with its own signal gets this long to do so first, and to report its own error. */
const buildGraceMs = 1_000

/** `images.build` has no deadline, so the deadline of the deploy aborts it. @throws {SkeinError} ERR_SKEIN_TIMEOUT */
async function build(
  flow: Workflow<StackEvent>,
  service: string,
  fence: DeployFence | undefined,
  spec: BuildSpec,
): Promise<BuiltImage> {
  const { remainingMs: timeoutMs = timerMaxMs, call, clock } = flow
  const late = new AbortController()
  const cancel = clock.after(Math.min(timeoutMs + buildGraceMs, timerMaxMs), () => late.abort())
  const signal = call.signal === undefined ? late.signal : AbortSignal.any([call.signal, late.signal])
  try {
    return await flow.cluster.images.build(spec, {
      ...withFence({ signal }, fence),
      onOutput: (line) => flow.emit({ type: 'build', service, line }),
      onProgress: (doneBytes, sizeBytes) =>
        flow.emit({ type: 'transfer', service, what: `image ${spec.image}`, doneBytes, sizeBytes }),
    })
  } catch (error) {
    flow.throwIfAborted()
    if (!late.signal.aborted) throw error
    const message = `the image of ${service} was not built within the deadline; nothing was changed`
    throw new SkeinError('ERR_SKEIN_TIMEOUT', message, { what: 'build', timeoutMs }, { cause: error })
  } finally {
    cancel()
  }
}

function withImageOf(running: ServiceSpec | undefined, spec: ServiceSpec): ServiceSpec {
  const pin = running && pinOf(running)
  return pin === undefined ? spec : withPin(spec, pin)
}
