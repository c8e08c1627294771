/**
 * Implements `stacks.remove` in the client. It first sets a fence, which makes the cluster reject further writes from deploys
 * that are in progress. It then removes the services, dependants first, followed by the secrets, configs, networks and, on
 * request, volumes.
 */

import { isSkeinError, messageOf, SkeinError } from '../../../base/errors.js'
import type { ClientDeps } from '../../../control/client/calls.js'
import { reachAll } from '../../../control/client/waiting/goals.js'
import { Workflow } from '../../../control/client/workflow.js'
import { dataLinesOf } from '../../../model/data/fate-lines.js'
import { copyPathOf } from '../../../model/data/files.js'
import { namedSourceOf } from '../../../model/data/volume.js'
import { bringBackCommand, folderOfCopy } from '../../../model/stacks/folder-copies.js'
import { removalWaves } from '../../../model/stacks/removal-waves.js'
import { stackLabel } from '../../../model/stacks/stack-label.js'
import { modeOfService } from '../../../model/stacks/stack-mode.js'
import type { Call } from '../../../protocol/contract/call.js'
import { withFence } from '../../../protocol/contract/call-options.js'
import type { StackChange } from '../../../protocol/contract/releases.js'
import type { Service } from '../../../protocol/contract/service-state.js'
import type { RemovedStack, RemoveStackOptions, StackEvent, StackSummary } from '../../../protocol/contract/stacks.js'
import type { GoalOutcome } from '../../../protocol/contract/waiting.js'
import { outdatedTagWarnings } from '../images/moved-tags.js'
import { releasesOver, requestOf } from '../releases.js'
import { objectsToRemove, planRemoval, stillStopping } from './plan.js'
import { removeVolume } from './volumes.js'

export async function removeStacks(
  deps: ClientDeps,
  named: string | readonly string[],
  o: RemoveStackOptions | undefined,
): Promise<RemovedStack> {
  const flow = new Workflow<StackEvent>(deps, 'stacks.remove', o, [
    'wait',
    'services',
    'keepHistory',
    'keepSettings',
    'volumes',
    'confirm',
  ])
  const { cluster } = flow
  const callFor = (name: string): Call => ({ ...flow.call, requestId: requestOf(flow.name, o, name) })
  const { removals, volumes, confirmsEnd, wait } = await planRemoval(flow, [...new Set([named].flat())], callFor, o ?? {})
  flow.throwIfOver()
  // Either call sets the fence. If the history is deleted too, the images are freed along with the services.
  const releases = releasesOver(flow.calls)
  for (const { stack, keepsHistory } of removals) {
    if (keepsHistory || o?.keepSettings) await releases.down({ stack, keepsHistory }, callFor(stack))
    else await releases.forget(stack, callFor(stack))
  }
  // Read the stack again, because a deploy may have written until the fence was set.
  const stacks = (await Promise.all(removals.map((removal) => objectsToRemove(flow, removal)))).flat()
  const writeOf = (labels: Service['spec']['labels']) =>
    withFence(flow.call, { stack: labels?.[stackLabel] ?? '', kind: 'removal' })
  const done: Record<StackChange['kind'], string[]> = { service: [], secret: [], config: [], network: [] }
  const volumesRemoved: string[] = []
  const record = (kind: StackChange['kind'], name: string): void => {
    done[kind].push(name)
    flow.emit({ type: 'change', kind, action: 'remove', name })
  }
  const failed = (name: string | undefined, error: unknown): never => {
    const soFar = [...Object.values(done).flat(), ...volumesRemoved].join(', ') || 'nothing'
    flow.note('removal', `removed so far: ${soFar}${name ? `; ${name} failed: ${messageOf(error)}` : ''}`)
    throw error
  }
  // Remove services first, because a config in use cannot be removed.
  const services = stacks.flatMap((stack) => stack.services)
  const ofData = await dataLinesOfRemoval(flow, services)
  const ofImages = await outdatedTagWarnings(flow, services)
  const jobs =
    volumes === undefined
      ? []
      : await existing(
          flow,
          removals.flatMap((each) => each.jobs ?? []),
        )
  const runs = removals.flatMap((each) => each.runs)
  await removeOneOffCommands(flow, runs, wait).catch((error: unknown) => failed(undefined, error))
  const claim = async ({ spec }: Service) => writeOf(spec.labels)
  const removeServices = async (): Promise<readonly GoalOutcome[]> => [
    ...(wait ? await waitUntilEnded(flow, await stillStopping(flow, removals)) : []),
    ...(await removeInOrder(flow, services, { wait, claim }, (name) => record('service', name))),
  ]
  const ended = await removeServices().catch((error: unknown) => failed(undefined, error))
  if (confirmsEnd) rejectUnconfirmed(ended)
  for (const kind of ['secret', 'config', 'network'] as const)
    for (const { id, name, labels } of stacks.flatMap((stack) => [...stack[`${kind}s`]])) {
      try {
        await cluster[`${kind}s`].remove(id, writeOf(labels))
        record(kind, name)
      } catch (error) {
        // A service of another stack uses it, or another removal was faster.
        if (isSkeinError(error, 'ERR_SKEIN_PRECONDITION'))
          flow.note(kind === 'network' ? kind : 'removal', `${kind} ${name} stays: ${messageOf(error)}`)
        else if (!isSkeinError(error, 'ERR_SKEIN_NOT_FOUND')) failed(name, error)
      }
    }
  await waitUntilEnded(flow, jobs).catch((error: unknown) => failed(undefined, error))
  // `doomed` lists the volumes to delete. `unbound` lists host directories, of which only the cluster's record is removed.
  for (const { name, stack } of volumes?.doomed ?? []) {
    await removeVolume(flow, name, writeOf({ [stackLabel]: stack })).catch((error: unknown) => failed(`volume ${name}`, error))
    volumesRemoved.push(name)
  }
  for (const { name, stack } of volumes?.unbound ?? [])
    await removeVolume(flow, name, writeOf({ [stackLabel]: stack })).catch((error: unknown) => failed(name, error))
  for (const line of [...ofData, ...(volumes?.kept ?? [])]) flow.note('removal', line)
  for (const stack of stacks) await warnOfCopies(flow, stack)
  for (const text of ofImages) flow.warn('image', text)
  for (const { stack, specs, keepsHistory } of removals)
    if (!keepsHistory && !o?.keepSettings && volumes === undefined && specs.some((spec) => modeOfService(spec) === 'compose'))
      flow.warn(
        'mode',
        `the cluster forgets that ${stack} ran in Compose mode; unless its file has \`x-skein-mode: compose\`, deploy it again with --mode compose`,
      )
  const warnings = flow.warnings.map(({ text, details = [] }) => [text, ...details].join('\n'))
  const removed = {
    removed: done.service,
    secretsRemoved: done.secret,
    configsRemoved: done.config,
    networksRemoved: done.network,
  }
  return { ...removed, ...(volumes && { volumesRemoved }), ended, ...(warnings.length > 0 && { warnings }) }
}

/** @throws {SkeinError} ERR_SKEIN_PRECONDITION if a node went offline during the removal */
function rejectUnconfirmed(ended: readonly GoalOutcome[]): void {
  const away = ended.flatMap((outcome) => outcome.away)
  if (away.length === 0) return
  const message = `the services are removed, but ${away.join(', ')} may still run and write: the node is offline, and stops it when it returns`
  throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'node is down', reason: 'node-unavailable' })
}

/**
 * Removes the stack's one-off commands. An interactive console would otherwise outlive its app, and keep the app's secrets,
 * networks and volumes in use.
 */
async function removeOneOffCommands(flow: Workflow, runs: readonly Service[], wait: boolean): Promise<void> {
  for (const { id, name, running } of runs) {
    if (running > 0) flow.note('removal', `the one-off command ${name} ends with its stack`)
    await flow.cluster.services.remove(id, flow.call).catch((error: unknown) => {
      if (!isSkeinError(error, 'ERR_SKEIN_NOT_FOUND')) throw error
    })
  }
  if (wait) await waitUntilEnded(flow, runs)
}

async function existing(flow: Workflow, names: readonly string[]): Promise<readonly Service[]> {
  const lists = await Promise.all(names.map((name) => flow.cluster.services.list({ name }, flow.call)))
  return lists.flatMap(({ items }) => items)
}

/** Describes what removing these services does to their data. */
export async function dataLinesOfRemoval(flow: Workflow, services: readonly Service[]): Promise<readonly string[]> {
  const containers = services.flatMap(({ id, spec }) => (spec.task.image === undefined ? [] : id))
  return containers.length === 0 ? [] : await dataLinesOf(flow.cluster.volumes, 'remove', { ...flow.call, services: containers })
}

/**
 * Tasks write to a node's copy of an uploaded folder. Warns if that copy has newer data, because Docker Compose would start with
 * the stale project folder.
 */
async function warnOfCopies(flow: Workflow, { name: stack, services }: StackSummary): Promise<void> {
  const namespace = services[0]?.namespace
  const folders = new Map<string, string>()
  for (const mount of services.flatMap(({ spec }) => spec.task.mounts ?? [])) {
    if (mount.type === 'tmpfs' || mount.readOnly) continue
    const source = mount.type === 'files' ? copyPathOf(mount.copy ?? '') : (mount.source ?? '')
    const folder = folderOfCopy(stack, source, namespace)
    if (folder !== undefined) folders.set(source, folder)
  }
  if (folders.size === 0) return
  // The stack is gone, so a failure here must not fail the call.
  const { items } = await flow.cluster.volumes.list(flow.call).catch(() => ({ items: [] }))
  for (const [source, folder] of folders) {
    const bindings = items.filter(({ name }) => namedSourceOf(name) === source)
    if (bindings.length === 0)
      flow.warn('files', `whatever tasks have written to ${folder} is in a copy on their nodes; see skein volume ls`)
    const changed = new Map(bindings.filter(({ isUnchanged }) => !isUnchanged).map(({ nodeName, name }) => [nodeName, name]))
    for (const [node, name] of changed) {
      const text = `the newer data of ${folder} is in a copy on ${node}; to bring it back, run this as root in the project directory:`
      flow.emit({ type: 'warning', about: 'files', text, details: [bringBackCommand(folder, name, namespace)] })
    }
  }
}

/**
 * Removes each service after the services that depend on it. Without `wait` the last services are not waited for. The earlier
 * services still are, because their last writes need their dependencies.
 * @param onRemoved Called as soon as the record of a service is gone.
 */
async function removeInOrder(
  flow: Workflow,
  services: readonly Service[],
  { wait, claim }: { readonly wait: boolean; readonly claim: (service: Service) => Promise<Call> },
  onRemoved: (name: string) => void,
): Promise<readonly GoalOutcome[]> {
  const ended: GoalOutcome[] = []
  const waves = removalWaves(services)
  for (const [at, wave] of waves.entries()) {
    const left = waves.slice(at + 1).flat()
    for (const service of wave) {
      await flow.cluster.services.remove(service.id, await claim(service))
      onRemoved(service.name)
    }
    if (!wait && left.length === 0) break
    try {
      ended.push(...(await waitUntilEnded(flow, wave)))
    } catch (error) {
      if (left.length > 0)
        flow.note('removal', `not removed yet: ${left.map(({ name }) => name).join(', ')}; run the command again`)
      throw error
    }
  }
  return ended
}

/** @throws {SkeinError} ERR_SKEIN_NOT_CONVERGED, ERR_SKEIN_ABORTED */
export async function waitUntilEnded(
  flow: Workflow,
  removed: readonly Pick<Service, 'id' | 'name'>[],
): Promise<readonly GoalOutcome[]> {
  if (removed.length === 0) return []
  return await reachAll(
    flow,
    removed.map(({ id, name }) => ({ name, goal: { type: 'removed', service: id } })),
  )
}
