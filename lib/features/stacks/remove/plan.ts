/** Works out what `stacks.remove` will remove. Looks up all stacks first, so that a typo removes nothing. */

import { abortedError, isSkeinError, SkeinError } from '../../../base/errors.js'
import { rejectNonBooleans, type Workflow } from '../../../control/client/workflow.js'
import { isOneOff, preDeployNameOf } from '../../../model/spec/one-off.js'
import { membersNamed } from '../../../model/stacks/members.js'
import { routedStackLabel } from '../../../model/stacks/routed-stack.js'
import { stackLabel } from '../../../model/stacks/stack-label.js'
import { isTerminal } from '../../../model/tasks/task.js'
import type { Call } from '../../../protocol/contract/call.js'
import { invalidOption } from '../../../protocol/contract/call-options.js'
import type { Service } from '../../../protocol/contract/service-state.js'
import type { RemoveStackOptions, StackDetails } from '../../../protocol/contract/stacks.js'
import { readMemory } from '../memory.js'
import { getStack, runsOf } from '../read.js'
import { releasesOver } from '../releases.js'
import type { VolumeRemovalInput } from './doomed-volumes.js'
import { chooseVolumes } from './volumes.js'

interface PlannedRemoval extends VolumeRemovalInput {
  /** The existing services to remove. */
  readonly services: readonly string[]
  /** The one-off commands that end with the whole stack. */
  readonly runs: readonly Service[]
  readonly keepsHistory: boolean
  /** The cluster remembers the specs of the removed services for the next deploy. */
  readonly keepsSettings: boolean
  /** The cluster still has images or removed services of the stack on record. */
  readonly isRemembered: boolean
}

/** @throws {SkeinError} ERR_SKEIN_INVALID_OPTION, ERR_SKEIN_NOT_FOUND, ERR_SKEIN_PRECONDITION, ERR_SKEIN_ABORTED */
export async function planRemoval(
  flow: Workflow,
  stacks: readonly string[],
  callFor: (stack: string) => Call,
  o: RemoveStackOptions,
) {
  checkOptions(flow.name, stacks, o)
  const all = await Promise.all(stacks.map((stack) => removalOf(flow, stack, o)))
  const ofAll = o.volumes ? await chooseVolumes(flow, all) : undefined
  const isDue = await Promise.all(
    all.map(({ stack, isRemembered }) =>
      isToBeRemoved(flow, stack, callFor(stack), isRemembered || ofAll?.doomed.some((each) => each.stack === stack) === true),
    ),
  )
  const removals = all.filter((_, at) => isDue[at])
  const isRemoved = ({ stack }: { readonly stack: string }): boolean => removals.some((each) => each.stack === stack)
  const volumes = ofAll && { ...ofAll, doomed: ofAll.doomed.filter(isRemoved), unbound: ofAll.unbound.filter(isRemoved) }
  // These removals must confirm that the tasks have exited, which is impossible on an offline node.
  const confirmsEnd = o.services !== undefined || o.keepHistory === true || o.keepSettings === true
  if (confirmsEnd)
    await rejectOfflineTasks(
      flow,
      removals.flatMap(({ services }) => services),
    )
  const doomed = {
    services: removals.flatMap(({ services }) => services),
    volumes: volumes?.doomed.map(({ name }) => name) ?? [],
  }
  if (o.confirm !== undefined && (await flow.within(o.confirm(structuredClone(doomed)))) !== true)
    throw abortedError('confirm', 'the removal was not confirmed; nothing was changed')
  // A volume is deleted only after its tasks have exited.
  return { removals, volumes, confirmsEnd, wait: (o.wait ?? true) || doomed.volumes.length > 0 }
}

/**
 * Rejects the removal if a task may still run on an offline node, because the user may go on to copy files that it still writes.
 * @throws {SkeinError} ERR_SKEIN_PRECONDITION
 */
async function rejectOfflineTasks({ cluster, call }: Workflow, services: readonly string[]): Promise<void> {
  for (const service of services) {
    const { items } = await cluster.tasks.list({ service }, call).catch((error: unknown) => ({ items: noneIfGone(error) }))
    const task = items.find(({ away, observed }) => away && !isTerminal(observed))
    if (task === undefined) continue
    const hint = `bring ${task.nodeName} back, or use skein stack rm, which does not wait for it`
    const message = `${task.name} may still run on ${task.nodeName}, which is offline; ${hint}; nothing was removed`
    throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'node is down', reason: 'node-unavailable' })
  }
}

function checkOptions(
  call: string,
  stacks: readonly string[],
  { wait, keepHistory, keepSettings, services, volumes, confirm }: RemoveStackOptions,
): void {
  rejectNonBooleans(call, { wait, keepHistory, keepSettings, ...(!isNames(volumes) && { volumes }) })
  if (services !== undefined && !isNames(services))
    throw invalidOption('services', `${call}: services: expected a list of names`, undefined)
  if ((services !== undefined || isNames(volumes)) && stacks.length !== 1)
    throw invalidOption('services', `${call}: a list of services or volumes needs exactly one stack`, undefined)
  if (confirm !== undefined && typeof confirm !== 'function')
    throw invalidOption('confirm', `${call}: confirm: expected a function`, undefined)
}

function isNames(value: unknown): value is readonly string[] {
  return Array.isArray(value) && value.every((each) => typeof each === 'string')
}

async function removalOf(flow: Workflow, stack: string, o: RemoveStackOptions): Promise<PlannedRemoval> {
  if (typeof stack !== 'string')
    throw invalidOption('name', `stacks: expected the name of a stack, got ${typeof stack}`, undefined)
  const { items } = await flow.cluster.services.list({ labels: { [stackLabel]: stack } }, flow.call)
  const { removed, images } = await readMemory(flow, stack)
  const known = [...items.map(({ spec }) => spec), ...removed]
  const names = known.map(({ name }) => name)
  const named = o.services === undefined ? names : membersNamed(stack, o.services, names)
  const isEntireStack = items.every(({ name, spec }) => named.includes(name) || isOneOff(spec))
  const runs = o.services === undefined ? await runsOf(flow.cluster, names, flow.call) : []
  const preDeploying = items.filter(({ name, spec }) => named.includes(name) && spec.preDeploy)
  return {
    stack,
    runs,
    specs: known.filter(({ name }) => named.includes(name)),
    services: items.flatMap(({ name }) => (named.includes(name) ? name : [])),
    jobs: [...preDeploying.map(preDeployNameOf), ...runs.map(({ name }) => name)],
    isEntireStack: isEntireStack && o.services === undefined,
    declared: isNames(o.volumes) ? o.volumes : undefined,
    keepsHistory: o.keepHistory === true || !isEntireStack,
    keepsSettings: o.keepSettings === true,
    isRemembered: images.length + removed.length > 0,
  }
}

/** The services that an earlier, unfinished removal has deleted, and whose tasks have not exited yet. */
export async function stillStopping(
  { cluster, call }: Workflow,
  removals: readonly PlannedRemoval[],
): Promise<readonly Pick<Service, 'id' | 'name'>[]> {
  const gone = removals.flatMap(({ specs, services }) => specs.flatMap(({ name }) => (services.includes(name) ? [] : name)))
  if (gone.length === 0) return []
  // List all tasks, because the service filter cannot match a deleted service.
  const { items } = await cluster.tasks.list({}, call)
  const live = items.filter(
    ({ serviceName, desired, observed }) => desired === 'remove' && !isTerminal(observed) && gone.includes(serviceName),
  )
  return [...new Map(live.map(({ service: id, serviceName: name }) => [id, { id, name }])).values()]
}

/** Reads the objects to remove. Call it once the removal has blocked the writes of deploys that are still in progress. */
export async function objectsToRemove(
  flow: Workflow,
  { stack, services, isEntireStack, keepsHistory, keepsSettings }: PlannedRemoval,
): Promise<StackDetails | []> {
  const all = await getStack(flow.cluster, stack, flow.call).catch(noneIfGone)
  if (Array.isArray(all) || !(keepsHistory || keepsSettings)) return all
  // Keep the networks with this label. They tell the next deploy that the stack uses routed networks, whose container addresses
  // work across nodes.
  const unmarked = all.networks.filter(({ labels }) => !(routedStackLabel in labels))
  if (!keepsHistory) return { ...all, networks: unmarked }
  const goes = ({ name }: Service): boolean => isEntireStack || services.includes(name)
  const staying = all.services.filter((service) => !goes(service))
  const networks = unmarked.filter(({ name }) => !staying.some(({ spec }) => spec.task.networks?.includes(name)))
  return { ...all, services: all.services.filter(goes), networks, secrets: [], configs: [] }
}

/**
 * A retry finishes its removal, but leaves alone a stack that was deployed again since.
 * @param isKnown The stack has left volumes, or is remembered.
 * @throws {SkeinError} ERR_SKEIN_NOT_FOUND
 */
async function isToBeRemoved(flow: Workflow, stack: string, call: Call, isKnown: boolean): Promise<boolean> {
  const recall = () => releasesOver(flow.calls).recall({ stack }, call)
  const removal = call.requestId === undefined ? undefined : (await recall()).removal
  if (removal !== undefined) return removal === 'begun'
  if (isKnown) return true
  await rejectUnknownStack(flow, stack).catch(async (error: unknown) => {
    if (!isSkeinError(error, 'ERR_SKEIN_NOT_FOUND')) throw error
    // A new stack that is still building has only been announced. Its first write clears the announcement and may have just
    // happened, so look for the stack again.
    if (!(await recall().catch(() => undefined))?.isAnnounced) await rejectUnknownStack(flow, stack)
  })
  return true
}

/** A stack whose objects were removed one by one still has its history. */
async function rejectUnknownStack({ cluster, calls, call }: Workflow, name: string): Promise<void> {
  await getStack(cluster, name, call).catch(async (error: unknown) => {
    if (!isSkeinError(error, 'ERR_SKEIN_NOT_FOUND')) throw error
    await releasesOver(calls)
      .history(name, call)
      .catch(() => Promise.reject(error))
  })
}

function noneIfGone(error: unknown): [] {
  if (isSkeinError(error, 'ERR_SKEIN_NOT_FOUND')) return []
  throw error
}
