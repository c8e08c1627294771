/** Resolves the tag of a spec at deploy. Workers receive no credentials for this. */
import { messageOf, SkeinError } from '../../base/errors.js'
import type { RegistryAnswer } from '../../drivers/engine-store.js'
import { type Credentials, dockerHub, isLoopbackRegistry, parseImage, refusalWords } from '../../model/image.js'
import type { Node } from '../../model/node.js'
import type { ServiceSpec } from '../../model/service.js'
import type { ControlWorld } from '../control/world.js'
import { choosePin, isHomemade, isPinned } from './choose-pin.js'
import { type Engines, lookUpMs } from './engines.js'

export type ImageWorld = Pick<ControlWorld, 'store' | 'engines' | 'openSecret' | 'clock'>

/** Bounds the calls per deploy and the size of a `localImage`. */
const enginesAskedMax = 64
/** How long the registry may take, depending on what the engines could offer instead. */
const registryMs = { nothing: 20_000, pulled: 4_000, homemade: 1_500 }
/** The rest of a call's deadline is left for writing the spec. */
const shareOfDeadline = 0.8

/**
 * Returns the spec unpinned if the tag cannot be resolved and no pinned version runs. Its tasks then report the reason.
 * @throws {SkeinError} ERR_SKEIN_INVALID_SPEC, ERR_SKEIN_PRECONDITION
 */
export async function pinImage(world: ImageWorld, spec: ServiceSpec, deadlineMs: number): Promise<ServiceSpec> {
  const { engines, store, clock } = world
  const { localImage: _void, ...task } = spec.task
  const { image, driver = 'docker' } = task
  if (image === undefined || driver !== 'docker') return spec
  const { registry, namesRegistry } = parseImage(image)
  if (isPinned(spec.task)) return spec
  const endMs = clock.now() + deadlineMs * shareOfDeadline
  const suitable = engines.nodes(spec.placement?.constraints)
  const asked = (suitable.length > 0 ? suitable : engines.nodes()).slice(0, enginesAskedMax)
  const found = await engines.askAll(asked, 'findImage', { image }, lookUpMs)
  const holdings = new Map(found.map(({ node, answer }) => [node.name, answer]))
  const offer = isHomemade(holdings) ? 'homemade' : found.some(({ answer }) => answer.id !== undefined) ? 'pulled' : 'nothing'
  const withinMs = Math.max(1, Math.min(registryMs[offer], endMs - clock.now()))
  // A stranger's image of the same name on Docker Hub must not replace an image that was built here.
  const answer = offer === 'homemade' && !namesRegistry ? undefined : await askRegistry(world, image, found[0]?.node, withinMs)
  const was = store.view().serviceByName(spec.name)?.spec.task
  const pin = choosePin(image, answer, holdings, was)
  if (
    pin === undefined &&
    answer?.type !== 'found' &&
    (answer !== undefined || asked.length > 0) &&
    was !== undefined &&
    isPinned(was)
  ) {
    const why = answer === undefined ? 'no engine answers' : refusalWords(registry, answer, store.view().registry(registry))
    throw new SkeinError('ERR_SKEIN_PRECONDITION', `${spec.name} was not changed: image ${image}: ${why}`, { what: 'image' })
  }
  return { ...spec, task: { ...task, ...pin } }
}

/** Prefers an engine, which knows the operator's certificates and proxies. Undefined if there is no way to ask yet. */
async function askRegistry(
  world: ImageWorld,
  image: string,
  node: Node | undefined,
  withinMs: number,
): Promise<RegistryAnswer | undefined> {
  const { engines } = world
  const reference = parseImage(image)
  const credentials = credentialsFor(world, reference.registry)
  if (node !== undefined && (credentials === undefined || node.role === 'manager')) {
    return await engines
      .ask(node.id, 'askRegistry', { image, ...(credentials && { credentials }) }, withinMs)
      .catch((error: unknown): RegistryAnswer => ({ type: 'unreachable', why: messageOf(error) }))
  }
  if (credentials === undefined && !isLoopbackRegistry(reference.registry)) return undefined
  const { lookUpTag } = await import('../../images/index.js')
  return await engines.within(withinMs, async (signal) =>
    lookUpTag(reference, { credentials, signal, isInsecure: await isInsecure(engines, reference.registry) }),
  )
}

/** The leader does without TLS only where all engines that answer would do so too. */
export async function isInsecure(engines: Engines, registry: string): Promise<boolean> {
  if (registry === dockerHub) return false
  if (isLoopbackRegistry(registry)) return true
  const answers = await engines.askAll(engines.nodes().slice(0, enginesAskedMax), 'isInsecure', { registry }, lookUpMs)
  return answers.length > 0 && answers.every(({ answer }) => answer)
}

export function credentialsFor(world: ImageWorld, registry: string): Credentials | undefined {
  const login = world.store.view().registry(registry)
  return login && { username: login.username, password: new TextDecoder().decode(world.openSecret(login)) }
}
