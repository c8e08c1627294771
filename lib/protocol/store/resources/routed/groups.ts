/** Finds the groups of clustered software (see `model/routed/groups`) in the managers' store. Pure. */

import { supports } from '../../../../model/capabilities.js'
import { groupKeyOf, hasSeveralMembers } from '../../../../model/routed/groups.js'
import type { Service } from '../../../../model/spec/service.js'
import { stackLabel } from '../../../../model/stacks/stack-label.js'
import { hasEnded, lastGood } from '../../../../model/tasks/rollout.js'
import { inNamespace, namespaceOf } from '../../../../model/tenants/namespace.js'
import { chosenReplicas, isSetAside } from '../../../../model/traffic/handover.js'
import type { StoreView } from '../../view.js'
import { routedNetworksOf } from './queries.js'

/** True if the service's replicas are members, unless there is only one. */
export function mayBeMember(view: StoreView, service: Service): boolean {
  const isCandidate = view.hasRoutedNetworks || service.spec.group !== undefined
  return isCandidate && supports(view.cluster, 'memberGroups') && keyOf(view, service) !== undefined
}

/** The services of this one's group, or undefined if it is in none. */
export function groupOf(view: StoreView, service: Service): readonly Service[] | undefined {
  if (!mayBeMember(view, service)) return undefined
  const key = keyOf(view, service)
  const all = key === service.spec.name ? [service] : [...view.servicesIn(namespaceOf(service))]
  const group = all.filter((each) => keyOf(view, each) === key)
  return hasSeveralMembers(group.map(({ spec }) => spec)) ? group : undefined
}

/** True if the rule for members applies to the service's own stops. An explicit budget replaces it. */
export function followsMemberRule(view: StoreView, service: Service): boolean {
  return service.spec.availability === undefined && groupOf(view, service) !== undefined
}

/**
 * How many members a deploy has stopped for a successor that does not exist yet, or no longer does. Their service is scaled to
 * zero meanwhile, but the other members still count them.
 */
export function membersAwaitingSuccessor(view: StoreView, { spec, namespace }: Service): number {
  const stack = spec.labels?.[stackLabel]
  if (stack === undefined || !isSetAside(spec)) return 0
  const { run } = view.releasesOf({ stack, ...inNamespace(namespace) }).findLast((each) => each.run) ?? {}
  const takeover = run?.takeovers.find(({ name }) => name === spec.name)
  const successors = takeover?.successors.flatMap((name) => view.serviceByName(name, namespace) ?? [])
  return successors?.every((each) => isSetAside(each.spec)) ? (chosenReplicas(spec) ?? 0) : 0
}

export function isRouted(view: StoreView, service: string, specVersion: number): boolean {
  return routedNetworksOf(view, view.spec(service, specVersion)?.task).length > 0
}

/** During a rollout the replaced versions count too, because a new image may have a name that skein does not know. */
function keyOf(view: StoreView, { id, spec, specVersion, rollout, kept = [] }: Service): string | undefined {
  if (spec.group === undefined && !isRouted(view, id, specVersion)) return undefined
  const replaced = rollout === undefined || hasEnded(rollout) ? [] : [lastGood(kept), kept.at(-1)]
  const specs = [spec, ...replaced.flatMap((each) => (each && view.spec(id, each.specVersion)?.source) ?? [])]
  const keys = specs.flatMap((each) => groupKeyOf(each) ?? [])
  return keys.find((key) => key !== spec.name) ?? keys[0]
}
