/**
 * Implements `stacks.stop`, `stacks.start` and `stacks.restart` in the client. Services stop in waves, each before the services
 * that it depends on, and start in the reverse order.
 */

import type { ClientDeps } from '../../control/client/calls.js'
import { goalAfter, type ServiceChangeKind } from '../../control/client/follow/goals.js'
import { isUnconfirmedStop } from '../../control/client/follow/stop-wait.js'
import { withServingVersions } from '../../control/client/waiting/cancelled-updates.js'
import { followAll, throwMostSevere } from '../../control/client/waiting/goals.js'
import { ServiceOutcomes } from '../../control/client/waiting/service-outcomes.js'
import { cancellationText, stopGoals } from '../../control/client/waiting/stops.js'
import { rejectNonBooleans, Workflow } from '../../control/client/workflow.js'
import { awaitsCompletion } from '../../model/spec/migration.js'
import { isOneOff } from '../../model/spec/one-off.js'
import { membersNamed } from '../../model/stacks/members.js'
import { dependenciesOf } from '../../model/stacks/migration-order.js'
import { removalWaves } from '../../model/stacks/removal-waves.js'
import { isServer } from '../../model/stacks/stack-mode.js'
import type { Call } from '../../protocol/contract/call.js'
import { invalidOption } from '../../protocol/contract/call-options.js'
import type { Service } from '../../protocol/contract/service-state.js'
import type { StackServicesOptions, StackServicesResult } from '../../protocol/contract/stacks.js'
import type { GoalOutcome, ServiceWaitEvent } from '../../protocol/contract/waiting.js'
import { warnOfLocalCopies } from './local-copies.js'
import { checkHostPortsOfStart } from './mode/host-ports.js'
import { getStack, runsOf } from './read.js'
import { requestOf } from './releases.js'

type Options = StackServicesOptions | undefined

export async function stopStack(deps: ClientDeps, stack: string, o: Options): Promise<StackServicesResult> {
  const { flow, wait, read, callFor } = begin(deps, 'stacks.stop', stack, o)
  const changed = [] as string[]
  const done = new Set<string>()
  const outcomes = [] as GoalOutcome[]
  // The stack is read for each wave, because a release may create services until the first stop cancels it.
  for (;;) {
    const { chosen } = await read()
    const [wave, ...later] = removalWaves(chosen.filter(({ id }) => !done.has(id)))
    if (wave === undefined) {
      throwMostSevere(flow, outcomes)
      await warnOfRuns(flow, chosen)
      return { stack, changed, services: chosen }
    }
    if (done.size === 0) flow.throwIfOver()
    for (const service of wave) {
      await flow.cluster.services.stop(service.id, { ...callFor(service), onWarning: (text) => flow.warn('rollout', text) })
      done.add(service.id)
      if (service.stopped === undefined) changed.push(service.name)
    }
    if (wait || later.length > 0) outcomes.push(...(await followAll(flow, await stopGoals(flow, wave))))
    if (outcomes.every(({ error }) => error === undefined || isUnconfirmedStop(error))) continue
    const left = later.flat().flatMap(({ name, stopped }) => (stopped ? [] : name))
    if (left.length > 0) flow.note('rollout', `not stopped yet: ${left.join(', ')}; run the command again`)
    throwMostSevere(flow, outcomes)
  }
}

/** All starts are written at once. The leader lets each service wait for its dependencies. */
export async function startStack(deps: ClientDeps, stack: string, o: Options): Promise<StackServicesResult> {
  const { flow, wait, read, callFor } = begin(deps, 'stacks.start', stack, o)
  const { all, chosen } = await read()
  const needed = new Set(chosen)
  for (const { spec } of needed) for (const other of all) if (dependenciesOf(spec).includes(other.name)) needed.add(other)
  if (wait) await checkHostPortsOfStart(flow, stack, needed)
  await warnOfLocalCopies(flow, stack, [...needed])
  flow.throwIfOver()
  const [written, changed] = [[] as Service[], [] as string[]]
  for (const service of inStartOrder([...needed])) {
    const started = await flow.cluster.services.start(service.id, callFor(service))
    if (started.cancelled) flow.warn('rollout', cancellationText(started))
    if (isCancelledMigration(started)) {
      written.push(started)
      continue
    }
    const isOneShot = started.job !== undefined || all.some(({ spec }) => awaitsCompletion(spec, service.name))
    const end = await endOfTasks(flow, started)
    const isNamed = chosen.includes(service) && (o?.services?.length ?? 0) > 0
    // A service whose tasks have all exited is restarted if they failed, or if it is a server or the caller named it. Jobs and
    // migrations are never run again.
    const runsAgain = !isOneShot && (end === 'failed' || (end === 'completed' && (isNamed || isServer(service.spec))))
    if (end !== undefined && !runsAgain)
      flow.warn(
        'rollout',
        `${service.name} has ${end}, and does not run again; to run it, use skein service restart ${service.name}`,
      )
    if (runsAgain || (service.stopped && end === undefined)) changed.push(service.name)
    written.push(runsAgain ? await flow.cluster.services.restart(service.id, callFor({ id: `${service.id} again` })) : started)
  }
  // The outcome of a job that was never stopped is no concern of this call.
  const kindOf = ({ name, job }: Service) => (job === undefined || changed.includes(name) ? 'scale' : undefined)
  return {
    stack,
    changed,
    services: wait ? await awaitServices(flow, await withServingVersions(flow, written), kindOf) : written,
  }
}

export async function restartStack(deps: ClientDeps, stack: string, o: Options): Promise<StackServicesResult> {
  const { flow, wait, read, callFor } = begin(deps, 'stacks.restart', stack, o)
  const { all, chosen } = await read()
  if (wait) await checkHostPortsOfStart(flow, stack, chosen)
  await warnOfLocalCopies(flow, stack, chosen)
  const isSkipped = ({ name, job }: Service): boolean =>
    !o?.services?.length && (job !== undefined || all.some(({ spec }) => awaitsCompletion(spec, name)))
  flow.throwIfOver()
  const written: Service[] = []
  const onWarning = (text: string): void => flow.warn('rollout', text)
  for (const service of inStartOrder(chosen)) {
    if (!isSkipped(service)) written.push(await flow.cluster.services.restart(service.id, { ...callFor(service), onWarning }))
    else if (service.stopped) written.push(await flow.cluster.services.start(service.id, callFor(service)))
  }
  const services = wait ? await awaitServices(flow, written, (service) => (isSkipped(service) ? 'scale' : 'restart')) : written
  return { stack, changed: written.map(({ name }) => name), services }
}

/** @throws {SkeinError} ERR_SKEIN_INVALID_OPTION */
function begin(deps: ClientDeps, method: string, stack: string, o: Options) {
  const flow = new Workflow<ServiceWaitEvent>(deps, method, o, ['services', 'wait'])
  const { services: refs = [], wait = true } = o ?? {}
  rejectNonBooleans(method, { wait })
  if (!Array.isArray(refs) || refs.some((ref) => typeof ref !== 'string'))
    throw invalidOption('services', `${method}: services: expected a list of names`, undefined)
  return {
    flow,
    wait,
    /** @throws {SkeinError} ERR_SKEIN_NOT_FOUND */
    async read() {
      const all = (await getStack(flow.cluster, stack, flow.call)).services.filter(({ spec }) => !isOneOff(spec))
      const known = all.map(({ name }) => name)
      const names = refs.length === 0 ? known : membersNamed(stack, refs, known)
      return { all, chosen: all.filter(({ name }) => names.includes(name)) }
    },
    callFor: ({ id }: Pick<Service, 'id'>): Call => ({ ...flow.call, requestId: requestOf(method, o, id) }),
  }
}

async function warnOfRuns(flow: Workflow, stopped: readonly Service[]): Promise<void> {
  const names = stopped.map(({ name }) => name)
  for (const { name, running } of await runsOf(flow.cluster, names, flow.call))
    if (running > 0) flow.warn('rollout', `${name} is a one-off command, and still runs; skein service rm ${name} ends it`)
}

/** Undefined unless every task has exited by itself, and none will be restarted. */
async function endOfTasks(flow: Workflow, { id, running, spec }: Service): Promise<'completed' | 'failed' | undefined> {
  if (running > 0 || spec.mode?.schedule !== undefined) return undefined
  const { items } = await flow.cluster.tasks.list({ service: id }, flow.call)
  const last = [...new Map(items.toSorted((a, b) => a.generation - b.generation).map((task) => [task.slot, task])).values()]
  // `exhausted` marks a failed task that its restart policy will not replace.
  if (last.length === 0 || !last.every(({ finished, exhausted }) => finished || exhausted)) return undefined
  return last.some(({ exhausted }) => exhausted) ? 'failed' : 'completed'
}

/**
 * A cancelled migration gets no task, so it is not waited for. After a cancelled pre-deploy task, however, the earlier version
 * starts and is waited for.
 */
function isCancelledMigration({ cancelled, spec }: Service): boolean {
  return cancelled === true && spec.preDeploy === undefined
}

function inStartOrder(services: readonly Service[]): readonly Service[] {
  return removalWaves(services).toReversed().flat()
}

/** @param kindOf Undefined for a service that is not waited for. */
async function awaitServices(
  flow: Workflow<ServiceWaitEvent>,
  written: readonly Service[],
  kindOf: (service: Service) => ServiceChangeKind | undefined,
): Promise<readonly Service[]> {
  const outcomes = new ServiceOutcomes(flow)
  for (const service of written) outcomes.add(service)
  try {
    await outcomes.wait((service) => {
      const kind = isCancelledMigration(service) ? undefined : kindOf(service)
      return kind && goalAfter(kind, service)
    })
  } catch (error) {
    flow.emit({ type: 'failed', error, services: outcomes.entries() })
    throw error
  }
  return outcomes.services
}
