/** Names the groups of clustered software in a plan, and in a deploy that updates one of their services. */

import { groupsOf } from '../../../model/routed/groups.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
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
