/**
 * Implements `stacks.run`, the equivalent of `docker compose run`, in the client. It prepares one service as a deploy would,
 * starts its dependencies, and runs it as a one-off job.
 */

import { isSkeinError } from '../../../base/errors.js'
import type { ClientDeps } from '../../../control/client/calls.js'
import { streamOptions } from '../../../control/client/jobs.js'
import { rejectNonBooleans, Workflow } from '../../../control/client/workflow.js'
import { newServiceSpec } from '../../../model/spec/new-spec.js'
import { oneOffSpec } from '../../../model/spec/one-off.js'
import type { Service, ServiceSpec } from '../../../model/spec/service.js'
import type { Stack } from '../../../model/stacks/loaded-stack.js'
import { invalidOption } from '../../../protocol/contract/call-options.js'
import type { JobRun, StackRunSettings } from '../../../protocol/contract/jobs.js'
import type { StackEvent, StackRunOptions, StackSource } from '../../../protocol/contract/stacks.js'
import { acceptEmptyData } from '../deploy/empty-data.js'
import { type PreparedDeploy, prepareDeploy } from '../deploy/prepare.js'
import { readHosts } from '../deploy/read-site.js'
import { selectServices } from '../deploy/selection.js'
import { loadSource } from '../deploy/source.js'
import { sendFiles } from '../deploy/stack-files.js'
import { rememberImage } from '../images/prepare.js'
import { withVolumes } from './extra-volumes.js'

const settings = ['mode', 'dependencies', 'env', 'entrypoint', 'user', 'workingDir', 'volumes', 'cwd']
/** As in `compose up`, a run upgrades no image. */
const knownImages = { pull: 'missing', build: 'missing' } as const

export async function runFromFiles(
  deps: ClientDeps,
  source: StackSource,
  service: string,
  command: readonly string[] = [],
  o: StackRunOptions = {},
): Promise<JobRun> {
  const flow = new Workflow<StackEvent>(deps, 'stacks.run', o, [...settings, ...streamOptions])
  const { mode, dependencies = true, input, terminal, onOutput } = o
  rejectNonBooleans(flow.name, { dependencies })
  if (typeof service !== 'string') throw invalidOption('service', `${flow.name}: expected the name of a service`, undefined)
  for (const [option, list] of Object.entries({ command, volumes: o.volumes ?? [] }))
    if (!Array.isArray(list) || list.some((each) => typeof each !== 'string'))
      throw invalidOption(option, `${flow.name}: ${option}: expected a list of strings`, undefined)
  const fullStack = await loadSource(flow, source, { enable: [service] })
  const { named, stack: needed } = selectServices(fullStack, { services: [service], dependencies })
  const prepare = async () => {
    const selection = { services: named, dependencies: false, prune: false, isOneOff: true }
    const prepared = await prepareDeploy(flow, fullStack, { ...selection, ...knownImages, mode })
    return { prepared, job: await jobOf(flow, fullStack, prepared, command, o) }
  }
  // Mistakes are reported before anything is built or started.
  const first = await prepare()
  flow.throwIfOver()
  const builds = first.prepared.stack.builds.length > 0
  if (builds) await flow.cluster.stacks.build({ loaded: fullStack }, { ...stepOf(flow), services: named })
  const others = needed.services.flatMap(({ name }) => (named.includes(name) ? [] : name))
  const hasStarted = await startDependencies(flow, fullStack, others, mode)
  const { prepared, job } = builds || hasStarted ? await prepare() : first
  await writeDefinitions(flow, prepared)
  await rememberImage(flow, fullStack.name, prepared.stack.services[0] as ServiceSpec)
  return await flow.cluster.jobs.run(job, { ...flow.call, input, terminal, onOutput })
}

async function jobOf(
  flow: Workflow,
  fullStack: Stack,
  { stack }: PreparedDeploy,
  command: readonly string[],
  o: StackRunOptions,
) {
  const spec = stack.services[0] as ServiceSpec
  const { items } = await flow.cluster.services.list({}, flow.call)
  const id = items.find(({ name }) => name === spec.name)?.id ?? spec.name
  const plain = runSpecOf({ id, spec }, command, o)
  const job = o.volumes?.length ? withVolumes(plain, fullStack, await readHosts(flow, stack), o) : plain
  newServiceSpec(job)
  return job
}

/** Leaves running services as they are. Resolves with true if it has deployed a missing or stopped one. */
async function startDependencies(
  flow: Workflow<StackEvent>,
  fullStack: Stack,
  names: readonly string[],
  mode: StackRunOptions['mode'],
): Promise<boolean> {
  const { services, stacks } = flow.cluster
  const { items } = await services.list({}, flow.call)
  const absent = names.filter((name) => !items.some((each) => each.name === name && !each.stopped))
  if (absent.length === 0) return false
  const selection = { services: absent, dependencies: false, start: true, allowEmpty: true, anonymousVolumes: 'keep' } as const
  await stacks.deploy({ loaded: fullStack }, { ...stepOf(flow), ...selection, ...knownImages, mode })
  return true
}

async function writeDefinitions(flow: Workflow<StackEvent>, prepared: PreparedDeploy): Promise<void> {
  const { cluster } = flow
  const { services } = prepared.stack
  await sendFiles(flow, prepared.files.uploads)
  await acceptEmptyData(flow, prepared.idle, flow.call)
  if (services.some(({ task }) => task.mounts?.length)) await cluster.volumes.reserve(services, flow.call)
  for (const network of prepared.networks)
    await cluster.networks.create(network, flow.call).catch((error: unknown) => {
      // Another run was faster.
      if (!isSkeinError(error, 'ERR_SKEIN_ALREADY_EXISTS')) throw error
    })
  for (const kind of ['secrets', 'configs'] as const)
    for (const payload of prepared[kind].create) await cluster[kind].create(payload, flow.call)
}

/** The options for a long call that is part of this one. */
function stepOf(flow: Workflow<StackEvent>) {
  return { signal: flow.call.signal, deadlineMs: flow.remainingMs, onProgress: (event: StackEvent) => flow.emit(event) }
}

/** @param command Empty to use the service's own command. As in Compose, overriding the entrypoint drops that default. */
function runSpecOf(
  service: Pick<Service, 'id' | 'spec'>,
  command: readonly string[],
  { dependencies = true, env, entrypoint, user, workingDir }: StackRunSettings,
): ServiceSpec {
  const { dependsOn, task: own } = service.spec
  const job = oneOffSpec(service, command.length > 0 || entrypoint !== undefined ? command : (own.command ?? []), env)
  const container = { ...job.task.container, ...(entrypoint && { entrypoint }), ...(user !== undefined && { user }) }
  return {
    ...job,
    // The job then waits for the same conditions as the service, such as a healthy database.
    ...(dependencies && dependsOn && { dependsOn }),
    task: {
      ...job.task,
      ...(Object.keys(container).length > 0 && { container }),
      ...(workingDir !== undefined && { workingDir }),
    },
  }
}
