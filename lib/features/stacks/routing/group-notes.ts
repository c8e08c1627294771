/** Names the groups of clustered software in a plan, and in a deploy that updates one of their services. Also suggests them. */

import { groupsOf } from '../../../model/routed/groups.js'
import { resolveDependency } from '../../../model/spec/order.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import { haveSameTemplate } from '../../../model/spec/spec-settings.js'
import type { Remark } from '../../../protocol/contract/waiting.js'

/**
 * @param specs The stack's services after the deploy.
 * @param routed The names of the networks that are routed then.
 * @param updated The names of the services that change. Undefined for a plan.
 */
export function groupNotes(
  specs: readonly ServiceSpec[],
  routed: readonly string[],
  updated: readonly string[] | undefined,
): readonly Remark[] {
  const groups = groupsOf(specs, routed).filter((group) =>
    group.some(({ name, availability }) => availability === undefined && (updated?.includes(name) ?? true)),
  )
  return groups.map((group) => {
    const members = group.length > 1 ? group.map(({ name }) => name).join(', ') : `the replicas of ${group[0]?.name}`
    const text = `${members} are members of one group, so they stop one at a time, and only while the others work`
    return { type: 'note', about: 'rollout', text }
  })
}

/**
 * Suggests a group for services that restart together and look like members: they have one image and volumes of their own, and
 * others reach them by their own addresses.
 * @param specs The stack's services after the deploy.
 */
export function groupSuggestions(
  specs: readonly ServiceSpec[],
  routed: readonly string[],
  updates: readonly { readonly current: { readonly spec: ServiceSpec }; readonly spec: ServiceSpec }[],
): readonly Remark[] {
  const known = groupsOf(specs, routed).flatMap((group) => group.map(({ name }) => name))
  const likely = updates
    .filter(({ current, spec }) => !known.includes(spec.name) && looksLikeMember(spec) && !haveSameTemplate(current.spec, spec))
    .map(({ spec }) => spec)
  return [...Map.groupBy(likely, ({ task }) => task.image).values()].flatMap((alike) => {
    const names = alike.map(({ name }) => name)
    const unordered = alike.filter(
      ({ dependsOn = [] }) => !dependsOn.some((each) => names.includes(resolveDependency(each).service)),
    )
    if (unordered.length < 2) return []
    const text = `${names.join(', ')} restart at the same time; if they are members of clustered software, give them the same \`deploy.x-skein-group\`, so that they stop one at a time`
    return { type: 'note', about: 'rollout', text } as const
  })
}

function looksLikeMember({ endpointMode, mode, task }: ServiceSpec): boolean {
  const hasData = task.mounts?.some(({ type, readOnly }) => type !== 'tmpfs' && !readOnly) === true
  return hasData && mode?.job === undefined && (endpointMode === 'dnsrr' || task.container?.hostname !== undefined)
}
