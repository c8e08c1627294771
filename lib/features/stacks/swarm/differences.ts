/**
 * Lists the ways in which a stack behaves differently under skein than under Docker Swarm. Each rule in `swarmRules` gets a
 * container service's spec and its YAML as `written`, and returns a message for each difference. Services with the same message
 * are grouped.
 */

import type { ServiceSpec } from '../../../model/spec/service.js'
import type { Stack } from '../../../model/stacks/loaded-stack.js'
import type { ComposeDifference } from '../../../model/stacks/stack-mode.js'
import type { Remark } from '../../../protocol/contract/waiting.js'
import { originOf } from '../compose/load-from.js'
import { type RuleSubject, swarmRules } from './rules.js'

/**
 * @param texts By service, the content of its configs and mounted files.
 * @param deployed A difference is left out if it already affects the service's spec among these.
 */
export function swarmDifferencesOf(
  stack: Stack,
  texts: ReadonlyMap<string, readonly string[]>,
  deployed: readonly ServiceSpec[],
): readonly ComposeDifference[] {
  const origin = originOf(stack)
  const members = (stack.written?.containers ?? []).flatMap(({ service, key }): RuleSubject | [] => {
    const [spec, written] = [stack.services.find(({ name }) => name === service), origin?.service(key)]
    return spec && written && origin ? { spec, key, written, texts: texts.get(service) ?? [], stack, origin } : []
  })
  return swarmRules.flatMap(([topic, rule]) => {
    const affected = new Map<string, readonly RuleSubject[]>()
    for (const member of members) {
      const spec = deployed.find(({ name }) => name === member.spec.name)
      const known = spec === undefined ? [] : rule({ ...member, spec })
      for (const text of new Set(rule(member)))
        if (!known.includes(text)) affected.set(text, [...(affected.get(text) ?? []), member])
    }
    return [...affected].map(([text, some]) => ({
      from: 'swarm' as const,
      topic,
      services: some.map(({ spec }) => spec.name),
      text: `${some.map(({ key }) => key).join(', ')}: ${text}`,
    }))
  })
}

/** A shared volume puts data at risk in any file. The other differences matter only if the file comes from Swarm. */
export function swarmRemarks(stack: string, differences: readonly ComposeDifference[]): readonly Remark[] {
  if (differences.length === 0) return []
  const type = differences.some(({ topic }) => topic === 'shared-volume') ? 'warning' : 'note'
  return [{ type, about: 'mode', text: `${stack} differs from Docker Swarm:`, details: differences.map(({ text }) => text) }]
}
