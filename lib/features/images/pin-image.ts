/**
 * Pins a service's image at deploy: the leader resolves the tag to an exact image, so that the tasks do not change when the tag
 * moves. The built-in registry comes first. Otherwise the external registry and the nodes' Docker engines are queried, and the
 * result is a digest or a set of local image ids. Workers receive no registry credentials for this.
 */

import { isDeepStrictEqual } from 'node:util'
import { messageOf, SkeinError } from '../../base/errors.js'
import { settlesWithin } from '../../base/pause.js'
import type { ControlDeps } from '../../control/manager/api/deps.js'
import { lookUpMs, type NodeEngines } from '../../control/manager/engines/engines.js'
import type { SpecWrite } from '../../control/manager/feature.js'
import {
  type Credentials,
  dockerHub,
  isLoopbackRegistry,
  type LocalImage,
  parseImage,
  readImage,
  registryErrorMessage,
} from '../../model/data/image.js'
import { tagName } from '../../model/data/stored-image.js'
import { abilitiesOf, driverOf } from '../../model/nodes/driver-abilities.js'
import { declarationsIn } from '../../model/nodes/driver-status.js'
import type { Node } from '../../model/nodes/node.js'
import { ownImageViolation } from '../../model/spec/remote-needs.js'
import type { Service, ServiceSpec } from '../../model/spec/service.js'
import { stackLabel } from '../../model/stacks/stack-label.js'
import { defaultNamespace, namespaceOf } from '../../model/tenants/namespace.js'
import { invalidSpecError } from '../../model/validate.js'
import { scopedIn } from '../../protocol/store/resources/namespace/queries.js'
import type { StoreView } from '../../protocol/store/view.js'
import type { RegistryAnswer } from '../../runtime/drivers/engine-store.js'
import {
  choosePin,
  type DeployedDigest,
  digestOfTag,
  type ImagesByNode,
  isLocallyBuilt,
  isPinned,
  rebuiltDigests,
  sharedDigest,
  unprovenDigests,
  withoutDigests,
  withoutStandIns,
} from './choose-pin.js'
import { storedPin, taskShownAs } from './stored-pin.js'

export type ImageDeps = Pick<ControlDeps, 'store' | 'engines' | 'openSecret' | 'clock' | 'logger'>

/** Bounds the calls per deploy and the size of a `localImage`. */
const enginesQueriedMax = 64
/**
 * The timeout for the registry, depending on the fallback that the cluster has: none, an image that was pulled earlier, or a
 * locally built one.
 */
const registryMs = { nothing: 20_000, pulled: 5_000, homemade: 1_500 }
/** The rest of a call's deadline is left for writing the spec. */
const shareOfDeadline = 0.8

type PinCall = Pick<SpecWrite['context'], 'namespace' | 'deadlineMs' | 'acceptMissingImage'>

/**
 * Returns the spec with its image pinned. If the tag cannot be resolved and no pinned version is deployed, the spec stays
 * unpinned, and its tasks report the reason.
 * @throws {SkeinError} ERR_SKEIN_INVALID_SPEC, ERR_SKEIN_PRECONDITION
 */
export async function findImagePin(
  deps: ImageDeps,
  spec: ServiceSpec,
  { namespace, deadlineMs, acceptMissingImage }: PinCall,
): Promise<{ readonly spec: ServiceSpec; readonly warning?: string }> {
  const { engines, store, clock } = deps
  const { localImage: _void, ...task } = spec.task
  const { image } = task
  if (image === undefined) return { spec }
  const driver = driverOf(task)
  // What the task's driver declares: it runs `images`, can use the built-in registry (`store`), or runs tasks on a `remote`
  // system.
  const abilities = abilitiesOf(driver, declarationsIn(store.view().nodes()))
  // If the driver declares no abilities, its image need not be in a registry, or even have a registry's form of name.
  if (!abilities.images || (abilities.isAssumed && readImage(image) === undefined)) return { spec }
  const stored = storedPin(store.view(), namespace, spec.task, engines.nodes(spec.placement?.constraints, driver))
  if (stored !== undefined && abilities.remote) {
    // A remote driver cannot use the built-in registry, and an unrelated Docker Hub image of the same name must not run instead.
    const { path, why } = ownImageViolation(spec)
    throw invalidSpecError(path, why, image)
  }
  if (stored !== undefined) return { spec: { ...spec, task: stored } }
  if (abilities.isAssumed) return { spec }
  const { registry } = parseImage(image)
  if (isPinned(spec.task))
    return { spec: spec.task.localImage?.name === image ? spec : await withDigestChecked(deps, spec, image, namespace) }
  const endMs = clock.now() + deadlineMs * shareOfDeadline
  const suitable = engines.nodes(spec.placement?.constraints, driver)
  const targets = (suitable.length > 0 ? suitable : engines.nodes([], driver)).slice(0, enginesQueriedMax)
  const found = await findOnNodes(deps, targets, image, spec, namespace)
  const known = lastDeployed(store.view(), image, spec.name, namespace)
  // A driver that runs tasks on a remote system may reach a registry that the leader cannot.
  const hasCopy = abilities.remote || known !== undefined || found.some(({ response }) => response.id !== undefined)
  const local = new Map(found.map(({ node, response }) => [node.name, response]))
  const withinMs = registryMs[isLocallyBuilt(local) ? 'homemade' : hasCopy ? 'pulled' : 'nothing']
  const { nodeImages, response } = await lookUpImage(image, local, (reference) =>
    queryRegistry(
      deps,
      namespace,
      reference,
      abilities.store ? found.map(({ node }) => node) : 'leader',
      Math.max(1, Math.min(withinMs, endMs - clock.now())),
    ),
  )
  const currentTask = store.view().serviceByName(spec.name, namespace)?.spec.task
  // An image that was created after the last deploy counts as a local build, even if its engine reports a digest.
  const rebuilt = known === undefined ? [] : rebuiltDigests(nodeImages, known)
  const usable = suitable.length > 0 ? nodeImages : withoutStandIns(image, nodeImages, currentTask)
  const pin = choosePin(image, response, withoutDigests(usable, rebuilt), currentTask, known?.digest)
  const pinned = { ...spec, task: { ...task, ...pin } }
  const untagged = found.flatMap(({ node, isUntagged }) => (isUntagged && pin?.localImage ? node.name : []))
  if (untagged.length > 0) {
    const cause = `the tag ${image} is gone on ${untagged.join(', ')}, as after a prune, so the image that was deployed under it stays`
    return { spec: pinned, warning: `${spec.name}: ${cause}; if you have loaded a newer one, load it again and deploy` }
  }
  if (response?.type === 'found' || (response === undefined && (pin !== undefined || targets.length === 0)))
    return { spec: pinned }
  const reason =
    response === undefined
      ? 'no engine responds'
      : registryErrorMessage(registry, response, store.view().registry(registry, namespace))
  if (pin === undefined && currentTask !== undefined && isPinned(currentTask) && !acceptMissingImage)
    throw new SkeinError('ERR_SKEIN_PRECONDITION', `${spec.name} was not changed: image ${image}: ${reason}`, {
      what: 'image',
      reason: 'image-unavailable',
    })
  const digest = pin?.image?.split('@')[1]
  const holders = Object.entries(pin?.localImage?.ids ?? {}).flatMap(([node, id]) => (id === '' ? [] : node))
  const leavesDigest = holders.length > 0 && digestOfTag(image, [currentTask?.image]) !== undefined
  // In containerd's image store, a pulled image looks like a local one until its registry confirms the digest.
  const mayBePrivate =
    holders.length > 0 && response?.type === 'denied' && unprovenDigests(withoutDigests(local, rebuilt)).length > 0
  if (digest === undefined && !leavesDigest && !mayBePrivate) return { spec: pinned }
  const outcome =
    digest === undefined
      ? `is now the local image of ${holders.join(', ')}`
      : `stays at ${digest.slice(0, 19)}, which the cluster has`
  const warning = `${spec.name}: ${image} ${outcome}: ${reason}`
  deps.logger.warn({}, warning)
  return { spec: pinned, warning }
}

/**
 * A digest need not be a registry's. The history shows an image that only engines have with its id, which is pinned again here,
 * unless a registry has it or the service got it from one.
 * @throws {SkeinError} ERR_SKEIN_PRECONDITION if the cluster stores images of this name, and nobody has the digest
 */
async function withDigestChecked(deps: ImageDeps, spec: ServiceSpec, image: string, namespace: string): Promise<ServiceSpec> {
  const view = deps.store.view()
  const [name = ''] = image.split('@')
  const shown = taskShownAs(view, namespace, image)
  const own = view.serviceByName(spec.name, namespace)?.spec.task
  if (own?.image === image && own.localImage === undefined) return spec
  if (shown === undefined ? view.imageTag(tagName(name), namespace) === undefined : shown.localImage === undefined) return spec
  const owner = scopedIn(view, namespace)
  const nodes = deps.engines.nodes([], driverOf(spec.task)).slice(0, enginesQueriedMax)
  const [found, answer] = await Promise.all([
    deps.engines.callAll(nodes, 'findImage', { image, ...owner }, lookUpMs),
    queryRegistry(deps, namespace, image, nodes, parseImage(image).namesRegistry ? registryMs.pulled : registryMs.homemade),
  ])
  // With containerd's image store, the id becomes the registry's digest once the image is pushed.
  if (answer?.type === 'found') return spec
  if (shown?.localImage) return { ...spec, task: { ...spec.task, localImage: { ...shown.localImage, name: image } } }
  if (found.some(({ response }) => response.id !== undefined)) return spec
  const message = `${spec.name}: the cluster has no image ${image}; it keeps those that skein stack history and skein image ls show; nothing was changed`
  throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'image', reason: 'image-unavailable' })
}

/**
 * Pins the image that the engines already have under the tag, even if the registry has a newer one, as Compose does. If they have
 * none, or disagree, the spec is returned unchanged.
 */
export async function findLocalPin(deps: ImageDeps, spec: ServiceSpec, { namespace }: PinCall): Promise<ServiceSpec> {
  const { engines, store } = deps
  const { image } = spec.task
  if (image === undefined || isPinned(spec.task)) return spec
  const owner = scopedIn(store.view(), namespace)
  const nodes = engines.nodes(spec.placement?.constraints, driverOf(spec.task)).slice(0, enginesQueriedMax)
  if (storedPin(store.view(), namespace, spec.task, nodes) !== undefined) return spec
  const found = await engines.callAll(nodes, 'findImage', { image, ...owner }, lookUpMs)
  const digest = sharedDigest(found.map(({ response }) => response))
  if (digest === undefined) return spec
  const pinned = `${image}@${digest}`
  const currentTask = store.view().serviceByName(spec.name, namespace)?.spec.task
  const nodeImages = new Map(found.map(({ node, response }) => [node.name, response]))
  const needsProof = currentTask?.image !== pinned && unprovenDigests(nodeImages).length > 0
  // In containerd's image store, a locally built image has a digest too. Unless the registry confirms the digest, pinning is left
  // to `findImagePin`.
  const proof = needsProof ? await queryRegistry(deps, namespace, pinned, nodes, registryMs.pulled) : undefined
  return needsProof && proof?.type !== 'found' ? spec : { ...spec, task: { ...spec.task, image: pinned } }
}

/**
 * What each engine has under the tag. If an engine has lost the tag, the local image that was deployed under it counts, as long as
 * the engine has that. `docker image prune --all` takes the tag of a running container's image, because skein has tagged it too.
 */
async function findOnNodes(
  { engines, store }: ImageDeps,
  nodes: readonly Node[],
  image: string,
  spec: ServiceSpec,
  namespace: string,
) {
  const owner = scopedIn(store.view(), namespace)
  const found = await engines.callAll(nodes, 'findImage', { image, ...owner }, lookUpMs)
  const ids = found.some(({ response }) => response.id === undefined) ? recordedIds(store.view(), image, spec, namespace) : {}
  return await Promise.all(
    found.map(async (tagged) => {
      const id = tagged.response.id === undefined && Object.hasOwn(ids, tagged.node.name) && ids[tagged.node.name]
      const [recorded] = id ? await engines.callAll([tagged.node], 'findImage', { image: id, ...owner }, lookUpMs) : []
      return { ...(recorded ?? tagged), isUntagged: recorded?.response.id !== undefined }
    }),
  )
}

/**
 * By node name, the ids of the local image that the service has or last had under the tag. A new service takes those on which the
 * others of its stack agree.
 */
function recordedIds(view: StoreView, image: string, { name, labels }: ServiceSpec, namespace: string): LocalImage['ids'] {
  const isUser = ({ task: { localImage } }: ServiceSpec) => localImage?.name === image && localImage.stored === undefined
  const present = Array.from(view.servicesIn(namespace), ({ spec }) => spec).filter(isUser)
  const removed = [...view.retainedServices()].flatMap((each) => (namespaceOf(each) === namespace && each.removed) || [])
  const own = [...present, ...removed.filter(isUser)].find((spec) => spec.name === name)
  const ofStack = present.filter((spec) => labels?.[stackLabel] !== undefined && spec.labels?.[stackLabel] === labels[stackLabel])
  const [ids = {}, ...others] = (own ? [own] : ofStack).map(({ task }) => task.localImage?.ids)
  return others.every((each) => isDeepStrictEqual(each, ids)) ? ids : {}
}

/**
 * Looks the tag up in the registry, unless the name has no registry host and the image was built locally. An unrelated Docker Hub
 * image of the same name must not replace such a build.
 */
async function lookUpImage(
  image: string,
  local: ImagesByNode,
  lookUp: (reference: string) => Promise<RegistryAnswer | undefined>,
): Promise<{ readonly nodeImages: ImagesByNode; readonly response: RegistryAnswer | undefined }> {
  if (parseImage(image).namesRegistry) return { nodeImages: local, response: await lookUp(image) }
  // An image came from Docker Hub if the Hub has its digest.
  const digests = unprovenDigests(local)
  const proofs = await Promise.all(digests.map((digest) => lookUp(`${image}@${digest}`)))
  const nodeImages = withoutDigests(
    local,
    digests.filter((_, at) => proofs[at]?.type === 'missing' || proofs[at]?.type === 'denied'),
  )
  if (isLocallyBuilt(nodeImages)) return { nodeImages, response: undefined }
  return { nodeImages, response: proofs.find((proof) => proof?.type === 'unreachable') ?? (await lookUp(image)) }
}

/**
 * The digest with which the tag was last deployed in the namespace. Current specs are searched before earlier versions. Within
 * each, the named service comes first, then the most recently updated.
 */
function lastDeployed(view: StoreView, image: string, name: string, namespace: string): DeployedDigest | undefined {
  const services = [...view.servicesIn(namespace)].sort(
    (a, b) => Number(b.spec.name === name) - Number(a.spec.name === name) || b.updatedAtMs - a.updatedAtMs,
  )
  const earlier = ({ id, previous, kept = [] }: Service) => [
    previous,
    ...kept
      .map(({ specVersion }) => specVersion)
      .sort((a, b) => b - a)
      .map((specVersion) => view.spec(id, specVersion)),
  ]
  for (const specsOf of [({ spec }: Service) => [spec], earlier])
    for (const service of services) {
      const images = specsOf(service).map((spec) => spec?.task.image)
      const digest = digestOfTag(image, images)
      if (digest !== undefined) return { digest, atMs: service.updatedAtMs }
    }
  return undefined
}

/**
 * Queries the registry, preferably through a Docker engine, which has the operator's certificates and proxy settings. Undefined
 * if there is no way to ask yet.
 * @param nodes The next one is asked if an engine fails or is slow. With 'leader', the leader queries directly, for a driver that
 * has no engine.
 */
async function queryRegistry(
  deps: ImageDeps,
  namespace: string,
  image: string,
  nodes: readonly Node[] | 'leader',
  withinMs: number,
): Promise<RegistryAnswer | undefined> {
  const { engines, clock } = deps
  const [node, ...others] = nodes === 'leader' ? [] : nodes
  const endMs = clock.now() + withinMs
  const reference = parseImage(image)
  const credentials = credentialsFor(deps, reference.registry, namespace)
  if (node !== undefined && (credentials === undefined || node.role === 'manager')) {
    const params = { image, isHelped: namespace === defaultNamespace, ...(credentials && { credentials }) }
    const pending = engines.call(node.id, 'askRegistry', params, withinMs)
    const own = pending.catch((error: unknown) => ({ type: 'unreachable', why: messageOf(error) }) as const)
    const hasEnded = await settlesWithin(own, clock, withinMs / 4)
    if (
      others.length === 0 ||
      (hasEnded &&
        (await pending.then(
          () => true,
          () => false,
        )))
    )
      return await own
    // A slow registry looks like an unresponsive node, so the first request stays open and only two more engines are asked.
    const next = queryRegistry(deps, namespace, image, hasEnded ? others : others.slice(0, 2), Math.max(1, endMs - clock.now()))
    const reached = next.then((response) => (response?.type === 'found' ? response : pending.catch(() => response)))
    return await Promise.race([pending.catch(() => reached), reached])
  }
  if (nodes !== 'leader' && credentials === undefined && !isLoopbackRegistry(reference.registry)) return undefined
  const { lookUpTag } = await import('./index.js')
  return await engines.within(withinMs, async (signal) =>
    lookUpTag(reference, { credentials, signal, isInsecure: await isInsecure(engines, reference.registry) }),
  )
}

/**
 * Whether the leader may reach the registry without TLS: only on loopback, or if every engine that responds treats it as
 * insecure.
 */
export async function isInsecure(engines: NodeEngines, registry: string): Promise<boolean> {
  if (registry === dockerHub) return false
  if (isLoopbackRegistry(registry)) return true
  const responses = await engines.callAll(engines.nodes().slice(0, enginesQueriedMax), 'isInsecure', { registry }, lookUpMs)
  return responses.length > 0 && responses.every(({ response }) => response)
}

export function credentialsFor(deps: ImageDeps, registry: string, namespace: string | undefined): Credentials | undefined {
  const login = deps.store.view().registry(registry, namespace)
  return login && { username: login.username, password: new TextDecoder().decode(deps.openSecret(login)) }
}
