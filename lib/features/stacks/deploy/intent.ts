/**
 * Turns the diff between a stack's files and the cluster into an "intent": one action for each service, from which
 * `ReleasePlanner` derives the steps of the deploy. The actions are `write` (create or update), `keep` (unchanged), `retry`
 * (unchanged, but failing or to be started), `leave` (stays stopped) and `prune`.
 */

import { isContainer } from '../../../model/nodes/driver-abilities.js'
import { resolveDependency } from '../../../model/spec/order.js'
import { isScaledOrRelabelled, type ServiceSpec } from '../../../model/spec/service.js'
import type { IntendedService, ReleaseIntent } from '../../../model/stacks/release-run.js'
import type { Service } from '../../../protocol/contract/service-state.js'
import type { DeployPlan } from '../compose/deploy-plan.js'
import { foundService } from '../run/steps.js'

/** @param specs All specs of the files, each after its dependencies. */
export function intentOf(
  specs: readonly ServiceSpec[],
  plan: DeployPlan<Service>,
  {
    wait = true,
    isRollback = false,
    start = false,
  }: { readonly wait?: boolean; readonly isRollback?: boolean; readonly start?: boolean },
): ReleaseIntent {
  const existing = (service: Service, action: IntendedService['action']) => ({
    name: service.name,
    action,
    found: foundService(service),
    ...(action === 'leave' && { staysStopped: true as const }),
    ...(start && service.stopped && action !== 'prune' && { starts: true as const }),
  })
  const ofStopped = start ? 'retry' : 'leave'
  const named: readonly IntendedService[] = [
    ...plan.create.map((spec) => ({ name: spec.name, action: 'write', spec }) as const),
    ...plan.update.map(({ current, spec }) => ({ ...existing(current, 'write'), spec })),
    ...plan.unchanged.map((service) =>
      existing(service, service.stopped ? ofStopped : needsRetry(service, plan) ? 'retry' : 'keep'),
    ),
  ]
  const byName = new Map(named.map((each) => [each.name, each]))
  const services = [
    ...serversFirst(specs, plan).flatMap(({ name }) => byName.get(name) ?? []),
    ...plan.remove.map((service) => existing(service, 'prune')),
  ]
  // The leader sets `inherited`, the service replacements that an earlier deploy left unfinished.
  return { services, inherited: [], isDetached: !wait, isRollback }
}

/** A deploy also retries unchanged services that have failed. */
function needsRetry({ running, desired, rollout }: Service, { create, update }: DeployPlan<Service>): boolean {
  if (rollout?.phase !== 'paused') return running < desired || rollout?.phase === 'rolled-back'
  // A deploy that changes only labels or replica counts resumes no paused rollout, not even that of another service.
  return (
    create.length > 0 || update.length === 0 || !update.every(({ current, spec }) => isScaledOrRelabelled(current.spec, spec))
  )
}

/**
 * Moves new services with ports to the front, because a process task gets SKEIN_SVC_ variables only for services that already
 * exist. They still wait for any new dependencies before they start.
 */
function serversFirst(specs: readonly ServiceSpec[], { create, update }: DeployPlan<Service>): readonly ServiceSpec[] {
  if (specs.every(({ task }) => isContainer(task))) return specs
  const updated = new Set(update.map(({ spec }) => spec.name))
  const first = create.filter(
    ({ ports, dependsOn }) => ports?.length && !dependsOn?.some((each) => updated.has(resolveDependency(each).service)),
  )
  return [...first, ...specs.filter(({ name }) => !first.some((each) => each.name === name))]
}
