/** The images of a deploy: builds them, and resolves their tags so that specs can be compared with those that run. */
import { existsSync } from 'node:fs'
import { SkeinError } from '../../base/errors.js'
import { limited } from '../../base/limited.js'
import type { Session } from '../../cli/session.js'
import type { StackBuild } from '../../compose/build.js'
import type { Stack } from '../../compose/loaded-stack.js'
import type { Service } from '../../contract/service-state.js'
import type { ServiceSpec } from '../../model/service.js'
import { warnOnce } from '../waiting/image-volumes.js'

/**
 * The builds that a deploy will run. Stack files are often copied without their sources, so a named image is pulled instead.
 * @throws {SkeinError} ERR_SKEIN_INVALID_STACK if there is neither a directory nor an image
 */
export function possibleBuilds({ output }: Session, { builds, file }: Stack): readonly StackBuild[] {
  return builds.filter(({ service, context, hasImage }) => {
    if (existsSync(context)) return true
    const words = `${service}: the directory ${context} of \`build\` does not exist`
    if (!hasImage)
      throw new SkeinError('ERR_SKEIN_INVALID_STACK', `${words}; create it or give \`image\`; nothing was changed`, { file })
    output.say(`${words}; its image is pulled instead`)
    return false
  })
}

/** Resolves the tags of all specs. A service that is still to be built keeps the image that it runs. */
export async function withImagesPinned(
  session: Session,
  { services, builds }: Stack,
  current: readonly Service[],
): Promise<readonly ServiceSpec[]> {
  const toBuild = new Set(
    services.filter((spec) => builds.some(({ service }) => service === spec.name)).map(({ task }) => task.image),
  )
  const running = new Map(current.map(({ name, spec }) => [name, spec]))
  const inTurn = limited(pinsAtOnceMax)
  return await Promise.all(
    services.map(async (spec) =>
      spec.task.image !== undefined && toBuild.has(spec.task.image)
        ? withImageOf(running.get(spec.name), spec)
        : await inTurn(() => withImagePinned(session, spec)),
    ),
  )
}

/** A registry that does not answer delays each look-up by seconds. More at once would run into its rate limit. */
const pinsAtOnceMax = 8

/** Resolves the spec's tag, and says so if the registry did not deliver. */
export async function withImagePinned(session: Session, spec: ServiceSpec): Promise<ServiceSpec> {
  if (spec.task.image === undefined) return spec
  const onWarning = (words: string): void => warnOnce(session, words)
  return await (await session.cluster()).images.pin(spec, { ...session.call, onWarning })
}

/** Builds the stack's images, and returns the stack that uses them. Several services may name the image that one of them builds. */
export async function withImagesBuilt(session: Session, stack: Stack): Promise<Stack> {
  const { output, signal } = session
  const { images } = await session.cluster()
  const specs = new Map(stack.services.map((spec) => [spec.name, spec]))
  const builders = new Set(stack.builds.map(({ service }) => service))
  for (const { service, hasImage: _, ...settings } of stack.builds) {
    const { image = service, container: { platform } = {} } = (specs.get(service) as ServiceSpec).task
    const onOutput = (line: string): void => (output.options.quiet ? undefined : output.say(`${service} | ${line}`))
    const built = await images.build({ ...settings, image, ...(platform && { platform }) }, { signal, onOutput })
    const users = stack.services.filter(({ name, task }) => name === service || (task.image === image && !builders.has(name)))
    for (const user of users) {
      const spec = { ...user, task: { ...user.task, image: built.image } }
      // Pinned at once, because the next build may move the same tag.
      specs.set(spec.name, await withImagePinned(session, built.isPushed ? spec : constrained(spec, `${onNode}${built.node}`)))
      if (!built.isPushed)
        output.say(
          `${spec.name} stays on ${built.nodeName}, which built its image; to run it anywhere, name a registry in \`image\``,
        )
    }
  }
  return { ...stack, services: [...specs.values()], builds: [] }
}

const onNode = 'node.id == '

function withImageOf(running: ServiceSpec | undefined, spec: ServiceSpec): ServiceSpec {
  const { image, localImage } = running?.task ?? {}
  if (image === undefined) return spec
  const same = { ...spec, task: { ...spec.task, image, ...(localImage && { localImage }) } }
  const constraint = localImage && running?.placement?.constraints?.findLast((each) => each.startsWith(onNode))
  return constraint ? constrained(same, constraint) : same
}

function constrained(spec: ServiceSpec, constraint: string): ServiceSpec {
  return {
    ...spec,
    placement: { ...spec.placement, constraints: [...new Set([...(spec.placement?.constraints ?? []), constraint])] },
  }
}
