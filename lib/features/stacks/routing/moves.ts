/**
 * Warns when a deploy or a rollback moves running services to or from a routed network, on which containers' own addresses are
 * reachable across nodes.
 */

import type { ServiceSpec } from '../../../model/spec/service.js'
import type { Stack } from '../../../model/stacks/loaded-stack.js'
import type { Remark } from '../../../protocol/contract/waiting.js'

export interface CurrentService {
  readonly spec: ServiceSpec
  readonly stopped?: object
}

/** @param routed The names of the routed networks, before and after the deploy. */
export function moveWarnings(stack: Stack, current: readonly CurrentService[], routed: readonly string[]): readonly Remark[] {
  const running = new Map(current.flatMap(({ spec, stopped }) => (stopped ? [] : [[spec.name, spec] as const])))
  return stack.services.flatMap(({ name, task: { networks: after = [] } }): readonly Remark[] => {
    const before = running.get(name)?.task.networks ?? []
    const left = before.filter((network) => !after.includes(network))
    const joined = after.filter((network) => !before.includes(network))
    if (left.length === 0 || joined.length === 0 || ![...left, ...joined].some((network) => routed.includes(network))) return []
    const move = `${name} moves from ${left.join(', ')} to ${joined.join(', ')}`
    const effect = after.some((network) => routed.includes(network))
      ? `so its old and new tasks may not reach each other; for clustered software, first run \`skein stack stop ${stack.name}\``
      : 'which is not routed, so its addresses will no longer work between nodes'
    return [{ type: 'warning', about: 'network', text: `${move}, ${effect}` }]
  })
}
