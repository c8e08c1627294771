/**
 * Creates, updates and rolls back services for Docker clients. Each write resolves with its warnings. An "echo" is a spec that
 * the client read from the server and sent back, as `docker service update` does. `docker stack deploy` builds its own instead.
 */

import { randomBytes } from 'node:crypto'
import { isDeepStrictEqual } from 'node:util'
import { isSkeinError } from '../../../base/errors.js'
import { dataSwitchWarnings } from '../../../model/data/data-switch.js'
import { changedFields } from '../../../model/spec/changed-fields.js'
import { modeName } from '../../../model/spec/mode.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import { haveSameTemplate } from '../../../model/spec/spec-settings.js'
import { stackLabel } from '../../../model/stacks/stack-label.js'
import { hasRollouts } from '../../../model/tasks/rollout-policy.js'
import type { ResolvedPort } from '../../../model/traffic/port.js'
import { guardWarnings, keepingGuards } from '../../../model/traffic/route-guards.js'
import { withFence } from '../../../protocol/contract/call-options.js'
import type { Service } from '../../../protocol/contract/service-state.js'
import { string, struct } from '../decode.js'
import { outOfSequence, rpcError } from '../errors.js'
import { withSentGenerations } from '../generations.js'
import { templateWarnings } from '../payloads.js'
import { storeLogin } from '../registry-auth.js'
import type { ApiRequest, DockerApiDeps } from '../route.js'
import { noteOf } from '../service-spec/note.js'
import { platformWarnings, withNodeNames } from '../service-spec/placement.js'
import {
  changedRouteLabels,
  promiseWarnings,
  rejectStaleRoutes,
  splitFolderWarnings,
  unroutedWarnings,
} from '../service-spec/promises.js'
import { withNames } from '../service-spec/references.js'
import { type DockerSpec, readDockerSpec } from '../service-spec/shape.js'
import { type SpecTranslation, toSkein } from '../service-spec/translate.js'
import { hasMisleadingStatus, hasPrevious } from './present-service.js'

type Warnings = readonly string[]

const dockerModes = { replicated: 'Replicated', global: 'Global', 'replicated-job': 'ReplicatedJob', 'global-job': 'GlobalJob' }

export async function createService(deps: DockerApiDeps, request: ApiRequest): Promise<{ id: string; warnings: Warnings }> {
  const { sent, isRouted } = await readSent(deps, request)
  const { spec, warnings } = await prepare(
    deps,
    request,
    sent,
    toSkein({ Name: `service_${randomBytes(4).toString('hex')}`, ...sent }, undefined, { isRouted }),
  )
  const created = await deps.cluster.services
    .create(spec, asDeploy(request, spec))
    .catch((error: unknown) => throwAsSwarmError(deps, error))
  return { id: created.id, warnings: [...warnings, ...(created.warnings ?? [])] }
}

export async function updateService(deps: DockerApiDeps, request: ApiRequest): Promise<Warnings> {
  const { services } = deps.cluster
  const { sent, isEcho, isRouted } = await readSent(deps, request)
  const was = await serviceAtExpectedVersion(deps, request)
  if ((sent.Name ?? was.name) !== was.name) throw rpcError('Unimplemented', 'renaming services is not supported')
  // `mustWrite` stores even an unchanged spec, to clear an old update status that the client would take for its own outcome.
  const translation = toSkein({ Name: was.name, ...sent }, was, { isEcho, isRouted, mustWrite: hasMisleadingStatus(was) })
  const [mode = 'Replicated'] = Object.keys(sent.Mode ?? {})
  if (mode !== dockerModes[modeName(was.spec.mode)]) throw rpcError('Unimplemented', 'service mode change is not allowed')
  const { spec, warnings } = await prepare(deps, request, sent, translation, was.spec)
  const mountAndRouteWarnings = isEcho ? [] : promiseWarnings(was.spec, spec)
  // `docker service update --force` raises this counter. The service's note has the value that was last sent.
  const isForced = sent.TaskTemplate?.ForceUpdate !== (noteOf(was.spec).sent.TaskTemplate?.ForceUpdate ?? 0)
  // For an image in skein's built-in registry, an echo keeps the pinned build. The tag may point at another build, such as one
  // that was rolled back.
  const changesTask = !(isDeepStrictEqual(spec.task, was.spec.task) || (isEcho && spec.task.localImage?.stored))
  const resolvesTagAgain = isForced || changesTask || (!isEcho && needsNewTasks(was))
  // Swarm takes any new image, and lets the update fail by its `FailureAction`.
  const options = {
    ...(isEcho ? request.call : asDeploy(request, spec)),
    acceptMissingImage: spec.task.image !== was.spec.task.image,
  }
  const now = await services
    .replace(was.id, resolvesTagAgain ? withImageAsSent(spec, sent) : spec, was.version, options)
    .catch((error: unknown) => throwAsSwarmError(deps, error))
  // No signal: a client that leaves now must not record the counter without its restart.
  if (isForced && isDeepStrictEqual(now.spec.task, was.spec.task)) await services.restart(was.id)
  const ofStop = now.stopped && !isForced ? [`${now.name} stays stopped; start it with skein service start ${now.name}`] : []
  return [...warnings, ...(now.warnings ?? []), ...mountAndRouteWarnings, ...ofStop, ...(isForced ? [] : jobWarnings(was, now))]
}

/** Swarm's nodes would read the tag for these tasks, so a fix under the same tag arrives with an unchanged deploy. */
function needsNewTasks({ job, running, desired, update }: Service): boolean {
  return job === undefined ? running < desired || update?.state === 'paused' : job.state === 'failed'
}

/** Swarm runs a job at every update, and the docker command reports the last run as if it were new. */
function jobWarnings(was: Service, { name, job, specVersion }: Service): Warnings {
  if (specVersion !== was.specVersion || (job?.state !== 'succeeded' && job?.state !== 'failed')) return []
  return [`the job ${name} is unchanged, and does not run again; to run it, use \`docker service update --force ${name}\``]
}

/** Swarm undoes the last write, whatever that has changed. skein's own rollback would go to the last good version. */
export async function rollBackService(deps: DockerApiDeps, request: ApiRequest): Promise<Warnings> {
  const { services } = deps.cluster
  const was = await serviceAtExpectedVersion(deps, request)
  const { id, spec, previous } = was
  if (previous === undefined || !hasPrevious(was))
    throw rpcError('FailedPrecondition', `service ${id} does not have a previous spec`)
  const isOtherVersion = hasRollouts(spec) && !haveSameTemplate(previous, spec)
  const versions = isOtherVersion ? await services.versions(id, { ...request.call, changes: true }) : []
  const to = versions.find(({ changesOnRollback = [] }) => changesOnRollback.length > 0)?.specVersion
  const now =
    to === undefined
      ? await services.replace(id, keepingGuards(spec.routes, previous, previous), was.version, {
          ...request.call,
          acceptMissingImage: true,
        })
      : await services.rollback(id, { ...request.call, to })
  const paths = changedFields(spec, now.spec).flatMap(({ path }) => (path === 'note' ? [] : path))
  return [
    ...(paths.length === 0 ? [] : [`the rollback changes ${paths.join(', ')}`]),
    ...guardWarnings(spec, now.spec),
    ...dataSwitchWarnings(spec, now.spec),
  ]
}

/**
 * A whole spec with a stack label comes from `docker stack deploy`. The call is marked as a deploy of that stack, so that it
 * supersedes any deploy in progress.
 */
function asDeploy({ call }: ApiRequest, { labels }: ServiceSpec) {
  const stack = labels?.[stackLabel]
  return withFence(call, stack === undefined ? undefined : { stack, kind: 'socket' })
}

async function serviceAtExpectedVersion({ cluster }: DockerApiDeps, { ref, query, call }: ApiRequest): Promise<Service> {
  const version = query.version('service')
  const service = await cluster.services.get(ref, call)
  if (service.version !== version) throw outOfSequence()
  return service
}

/** Only a server writes `Runtime`, so a spec that has the field was read from one. */
const readRuntime = struct({ TaskTemplate: struct({ Runtime: string }) })

/**
 * Decodes the request's spec, with names in place of ids. `isRouted` says that it joins a network on which each container's
 * address works on every node.
 */
async function readSent(
  { cluster }: DockerApiDeps,
  { body, call }: ApiRequest,
): Promise<{ sent: DockerSpec; isEcho: boolean; isRouted: boolean }> {
  const input = await body((value) => value)
  const spec = readDockerSpec(input)
  const { Mode, Ports = [] } = spec.EndpointSpec ?? {}
  if (Mode === 'dnsrr' && Ports.some(({ PublishMode }) => PublishMode === 'ingress'))
    throw rpcError('InvalidArgument', "EndpointSpec: port published with ingress mode can't be used with dnsrr mode")
  const networks = spec.TaskTemplate?.Networks === undefined ? [] : (await cluster.networks.list({}, call)).items
  const sent = withNames(spec, networks)
  const isEcho = Boolean(readRuntime(input, '').TaskTemplate?.Runtime)
  const isRouted = networks.some(
    ({ name, routed }) => routed && sent.TaskTemplate?.Networks?.some(({ Target }) => Target === name),
  )
  // In a spec from a stack file, a secret or config `NAME` may stand for a later version with the sent data, such as `NAME-2`.
  return { sent: isEcho ? sent : await withSentGenerations(cluster, sent, call), isEcho, isRouted }
}

/** An update that replaces the tasks looks the tag up again, as Swarm's nodes do when they start the new tasks. */
function withImageAsSent(spec: ServiceSpec, sent: DockerSpec): ServiceSpec {
  const { localImage: _pin, ...task } = spec.task
  const image = sent.TaskTemplate?.ContainerSpec?.Image
  return task.image === undefined || image === undefined ? spec : { ...spec, task: { ...task, image } }
}

/** Completes a translation with what depends on the cluster, and stores the registry's login, which the write needs. */
async function prepare(
  deps: DockerApiDeps,
  request: ApiRequest,
  sent: DockerSpec,
  translation: SpecTranslation,
  was?: ServiceSpec,
): Promise<SpecTranslation> {
  const { Constraints, Platforms } = sent.TaskTemplate?.Placement ?? {}
  const nodes = (Constraints ?? Platforms) ? (await deps.reads.get('nodes', () => deps.cluster.nodes.list())).items : []
  const spec = withNodeNames(translation.spec, was, nodes)
  const ofStack = await checkInStack(deps, spec, was)
  const ofTemplates = await templateWarnings(deps, request, spec, was)
  const ofLogin = await storeLogin(deps, request, spec)
  return {
    spec,
    warnings: [...translation.warnings, ...platformWarnings(sent, spec, nodes), ...ofStack, ...ofTemplates, ...ofLogin],
  }
}

/** Reads the stack's services only for a write that can concern them. @throws {SkeinError} ERR_SKEIN_INVALID_SPEC */
async function checkInStack(
  { cluster, reads }: DockerApiDeps,
  spec: ServiceSpec,
  was: ServiceSpec | undefined,
): Promise<Warnings> {
  const name = (was ?? spec).labels?.[stackLabel]
  const hasNewBind = spec.task.mounts !== was?.task.mounts && spec.task.mounts?.some(({ type }) => type === 'bind')
  const isConcerned = name !== undefined && (hasNewBind || changedRouteLabels(was, spec).length > 0)
  const services = isConcerned ? (await reads.get('services', () => cluster.services.list())).items : []
  const stack = services.map((each) => each.spec).filter(({ labels }) => labels?.[stackLabel] === name)
  if (was !== undefined) rejectStaleRoutes(was, spec, stack)
  return [...splitFolderWarnings(spec, stack), ...unroutedWarnings(was, spec, stack)]
}

async function throwAsSwarmError({ cluster }: DockerApiDeps, error: unknown): Promise<never> {
  if (isSkeinError(error, 'ERR_SKEIN_NOT_FOUND') && ['secret', 'config'].includes(error.detail.kind))
    throw rpcError('InvalidArgument', `${error.detail.kind} not found: ${error.detail.ref}`)
  if (!isSkeinError(error, 'ERR_SKEIN_PORT_IN_USE')) throw error
  const [port, protocol] = error.detail.address.split('/')
  const isConflicting = (each: ResolvedPort): boolean =>
    `${each.published}` === port && each.protocol === protocol && each.mode === 'ingress'
  const holder = (await cluster.services.list()).items.find(({ ports }) => ports?.some(isConflicting))
  if (holder === undefined) throw error
  throw rpcError(
    'InvalidArgument',
    `port '${port}' is already in use by service '${holder.name}' (${holder.id}) as an ingress port`,
  )
}
