/**
 * Implements `stacks.plan` in the client: a dry run of a deploy. It compares the stack with the cluster, emits the warnings that
 * the deploy would, and asks the leader how the changed services would be rolled out and placed.
 */

import type { ClientDeps } from '../../../control/client/calls.js'
import { warnOfZeroReplicas } from '../../../control/client/waiting/zero-replicas.js'
import { Workflow } from '../../../control/client/workflow.js'
import type { Stack } from '../../../model/stacks/loaded-stack.js'
import { ReleasePlanner } from '../../../model/stacks/release-planner.js'
import type { StackChange } from '../../../protocol/contract/releases.js'
import type { PlanOptions, StackDiff, StackEvent, StackPlan, StackSource } from '../../../protocol/contract/stacks.js'
import { omitUndefined } from '../compose/readers.js'
import { warnOfPlannedBuilds } from '../images/moved-tags.js'
import { restartsOf, restartsWithDatabases } from '../restarts.js'
import { intentOf } from './intent.js'
import { checkPlanOptions, planOptions } from './options.js'
import { type PreparedDeploy, type PrepareOptions, prepareDeploy } from './prepare.js'
import { loadSource } from './source.js'
import { versionOf } from './stale-plan.js'
import { emitDeployRemarks, suggestRouting, warningsSoFar } from './warnings.js'

export async function planStack(deps: ClientDeps, source: StackSource, o: PlanOptions | undefined): Promise<StackPlan> {
  const flow = new Workflow<StackEvent>(deps, 'stacks.plan', o, planOptions)
  const options = checkPlanOptions(flow, o)
  return await planLoaded(flow, await loadSource(flow, source, { enable: options.services, mode: options.mode }), options)
}

export async function planLoaded(flow: Workflow, inputStack: Stack, o: PrepareOptions): Promise<StackPlan> {
  const prepared = await prepareDeploy(flow, inputStack, { ...o, isPlan: true })
  const { stack, services } = prepared
  await emitDeployRemarks(flow, prepared)
  await warnOfPlannedBuilds(flow, prepared.rebuilt)
  await suggestRouting(flow, prepared.routingHints)
  warnOfZeroReplicas(flow, stack.services, [...services.update, ...services.unchanged])
  // Plan the deploy's steps only for their warnings.
  const planner = new ReleasePlanner(intentOf(stack.services, services, o))
  for (const step of planner.steps()) if (step.type === 'warning') flow.warn(step.about, step.text)
  const plans = await planServices(flow, prepared)
  return {
    ...diffOf(prepared),
    restarts: await restartsWithDatabases(flow, prepared),
    ...(prepared.starts.length > 0 && { hasChanges: true }),
    warnings: warningsSoFar(flow, stack),
    services: plans,
  }
}

/** Has the leader try the changes without writing them. Rejects if it would refuse one. */
export async function planServices(flow: Workflow, { stack, services }: PreparedDeploy): Promise<StackPlan['services']> {
  const changed = new Map([...services.create, ...services.update.map(({ spec }) => spec)].map((spec) => [spec.name, spec]))
  // An image that has yet to be built cannot be pinned, so its service cannot be planned.
  const built = stack.builds.map(({ service }) => service)
  // An unchanged service that lacks tasks may be one that cannot be placed.
  const lacking = services.unchanged.filter(({ running, desired, stopped }) => !stopped && (running < desired || desired === 0))
  const tried = new Map([...lacking.map(({ name, spec }) => [name, spec] as const), ...changed])
  const specs = stack.services.flatMap((spec) => (built.includes(spec.name) ? [] : (tried.get(spec.name) ?? [])))
  // The quotas were evaluated with all services, so those that are left out here must not count with their old size.
  const removed = [...services.remove.map(({ name }) => name), ...built]
  const release = { pruned: services.remove.map(({ name }) => name), unbuilt: built.flatMap((name) => changed.get(name) ?? []) }
  const request = { specs, missing: 'assume', removed, release } as const
  const { items: all } = await flow.calls.call('rollouts.plan', request, flow.call, { name: flow.name })
  return all.filter((plan) => changed.has(plan.name) || plan.unplaced !== undefined)
}

export function diffOf(prepared: PreparedDeploy): StackDiff {
  const { name, notHonoured, warnings } = prepared.stack
  const { create, update, unchanged, remove } = prepared.services
  const builds = prepared.stack.builds.map(({ service, context }) => ({ service, context }))
  const definitions: readonly StackChange[] = [
    ...prepared.networks.map(
      (network) =>
        ({
          kind: 'network',
          action: 'create',
          name: network.name,
          ...omitUndefined({ subnet: prepared.subnets.get(network.name) }),
        }) as const,
    ),
    ...(['secret', 'config'] as const).flatMap((kind) => [
      ...prepared[`${kind}s`].create.map((payload) => ({ kind, action: 'create', name: payload.name }) as const),
      ...prepared[`${kind}s`].relabel.map(({ current }) => ({ kind, action: 'update', name: current.name }) as const),
    ]),
  ]
  const hasChanges = [create, update, remove, builds, definitions].some((list) => list.length > 0)
  const version = versionOf(prepared)
  return {
    stack: name,
    version,
    ...(prepared.rollbackTo !== undefined && { rollbackTo: prepared.rollbackTo }),
    mode: prepared.mode,
    differences: prepared.differences,
    hasChanges,
    create,
    update,
    unchanged,
    ...(prepared.recreated.length > 0 && { recreate: prepared.recreated }),
    remove,
    builds,
    files: prepared.files.planned,
    definitions,
    restarts: restartsOf(prepared),
    notHonoured,
    warnings,
  }
}
