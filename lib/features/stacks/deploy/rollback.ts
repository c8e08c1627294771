/**
 * Implements `stacks.rollback` and `stacks.planRollback` in the client. A rollback is a deploy with pruning, whose specs come
 * from an earlier release (an entry in the stack's history) instead of from files.
 */

import type { ClientDeps } from '../../../control/client/calls.js'
import { rejectNonBooleans, Workflow } from '../../../control/client/workflow.js'
import { dataSwitchWarnings } from '../../../model/data/data-switch.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import type { Stack } from '../../../model/stacks/loaded-stack.js'
import { stackLabel } from '../../../model/stacks/stack-label.js'
import { skippedRunText } from '../../../model/tasks/short-runs.js'
import { chosenReplicas } from '../../../model/traffic/handover.js'
import { guardWarnings } from '../../../model/traffic/route-guards.js'
import { invalidOption } from '../../../protocol/contract/call-options.js'
import type { RollbackTarget } from '../../../protocol/contract/releases.js'
import type {
  DeployResult,
  RollbackPlanOptions,
  StackEvent,
  StackPlan,
  StackRollbackOptions,
} from '../../../protocol/contract/stacks.js'
import { releasesOver, requestOf } from '../releases.js'
import { takePlaceInLine } from '../run/place-in-line.js'
import { deployLoaded } from './deploy.js'
import { followRelease } from './follow.js'
import { checkDeployOptions } from './options.js'
import { planLoaded } from './plan.js'

const rollbackDeployOptions = { prune: true, build: false, isRollback: true }

export async function rollBackStack(deps: ClientDeps, name: string, o: StackRollbackOptions | undefined): Promise<DeployResult> {
  const flow = new Workflow<StackEvent>(deps, 'stacks.rollback', o, [
    'to',
    'wait',
    'ifVersion',
    'confirm',
    'start',
    'message',
    'revertAccessRules',
  ])
  const options = checkDeployOptions(flow, o)
  // A sequence number that orders this rollback against concurrent deploys of the stack.
  const place = await takePlaceInLine(flow)
  // With a request id the call is idempotent: a retry finds the release of its first attempt, and follows it if it has reached
  // the leader.
  const request = requestOf(flow.name, o, name, o?.to)
  const { rollback: earlier } =
    request === undefined ? {} : await releasesOver(flow.calls).recall({ stack: name, request }, flow.call)
  if (earlier?.isSubmitted) return await followRelease(flow, name, earlier.id, options)
  // A retry reuses the target of its interrupted attempt, because that attempt added a release and so changed the default target.
  const { stack, target } = await restoredStack(flow, name, earlier?.to ?? o?.to, options)
  flow.note('rollout', `${name} returns to release ${target.number}`)
  return await deployLoaded(
    flow,
    stack,
    { ...options, ...rollbackDeployOptions, place, request, rollbackTo: target.number },
    target,
  )
}

export async function planRollback(deps: ClientDeps, name: string, o: RollbackPlanOptions | undefined): Promise<StackPlan> {
  const flow = new Workflow<StackEvent>(deps, 'stacks.planRollback', o, ['to', 'start', 'revertAccessRules'])
  const { start = false, revertAccessRules = false } = o ?? {}
  rejectNonBooleans(flow.name, { start, revertAccessRules })
  const { stack, target } = await restoredStack(flow, name, o?.to, { revertAccessRules })
  return await planLoaded(flow, stack, { ...rollbackDeployOptions, start, rollbackTo: target.number })
}

/** The release's secrets, configs and networks exist already, so the stack treats them as external. */
async function restoredStack(
  flow: Workflow,
  name: string,
  to: number | undefined,
  { revertAccessRules }: { readonly revertAccessRules: boolean },
): Promise<{ readonly stack: Stack; readonly target: RollbackTarget }> {
  if (to !== undefined && !(Number.isSafeInteger(to) && to >= 0))
    throw invalidOption('to', `${flow.name}: to: expected the number of a release`, to)
  const { services } = flow.cluster
  const releases = releasesOver(flow.calls)
  const target = await releases.target(
    { stack: name, ...(to !== undefined && { to }), ...(revertAccessRules && { revertAccessRules }) },
    flow.call,
  )
  if (to === undefined && target.succeeded !== undefined)
    flow.note(
      'rollout',
      `this undoes release ${target.succeeded}, which succeeded (a deploy that fails before it changes anything creates no release); to return to it, run skein stack rollback ${name} --to ${target.succeeded}`,
    )
  if (target.isPartial)
    flow.warn(
      'rollout',
      `release ${target.number} did not finish, so only the changes that it had made are restored; for the rest, deploy its files again`,
    )
  for (const each of target.skipped ?? []) flow.warn('rollout', skippedRunText(each))
  for (const each of target.namesakes)
    flow.warn(
      'rollout',
      `${each.kind} ${each.name} was removed and created again since release ${target.number}; the new one is used`,
    )
  const { items } = await services.list({ labels: { [stackLabel]: name } }, flow.call)
  const present = new Map(items.map(({ spec }) => [spec.name, spec]))
  const scaled = new Set(target.scaled)
  const specs = target.specs.map((spec) => keepingOperatorsChoices(spec, present.get(spec.name), scaled.has(spec.name)))
  // Warn if the old specs mount other data, or change the access rules of routes.
  for (const text of specs.flatMap((spec) => dataSwitchWarnings(present.get(spec.name), spec))) flow.warn('files', text)
  for (const text of specs.flatMap((spec) => guardWarnings(present.get(spec.name), spec))) flow.warn('rollout', text)
  const nothingElse = { builds: [], secrets: [], configs: [], networks: [], leftOut: [], notHonoured: [], warnings: [] }
  return { stack: { name, file: `release ${target.number}`, services: specs, ...nothingElse }, target }
}

/** What a deploy leaves alone, a rollback leaves alone too: a scale that the files do not state, and the suspension of a schedule. */
function keepingOperatorsChoices(spec: ServiceSpec, present: ServiceSpec | undefined, isScaled: boolean): ServiceSpec {
  const { mode = { replicas: 1 } } = spec
  if (present === undefined || mode === 'global' || spec.autoscale !== undefined) return spec
  if (mode.schedule !== undefined) {
    if (present.mode?.schedule === undefined) return spec
    const [{ suspended: _then, ...schedule }, { suspended }] = [mode.schedule, present.mode.schedule]
    return { ...spec, mode: { ...mode, schedule: { ...schedule, ...(suspended && { suspended }) } } }
  }
  if (mode.replicas === undefined || present.mode?.replicas === undefined) return spec
  return { ...spec, mode: isScaled ? mode : { replicas: chosenReplicas(present) ?? mode.replicas } }
}
