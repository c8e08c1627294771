/**
 * Decides which networks of a deploy are routed, which makes containers' own addresses reachable across nodes. The setting is
 * fixed when a network is created, so a deploy that would change it is rejected with instructions.
 */

import { isSkeinError, SkeinError } from '../../../base/errors.js'
import { checkRoutedEngine } from '../../../model/routed/network.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import type { Stack, StackNetwork } from '../../../model/stacks/loaded-stack.js'
import { isRoutedStack, routedStackLabel } from '../../../model/stacks/routed-stack.js'
import { stackLabel } from '../../../model/stacks/stack-label.js'
import type { Network } from '../../../protocol/contract/networks.js'
import { originOf } from '../compose/load-from.js'

export interface RoutingOption {
  readonly routed?: boolean | undefined
}

/**
 * The stack's networks with their final settings.
 * @param stored The networks of the stack's namespace, by name.
 * @throws {SkeinError} ERR_SKEIN_PRECONDITION if a network exists with the other setting, ERR_SKEIN_INVALID_SPEC
 */
export function chooseRouting(stack: Stack, stored: ReadonlyMap<string, Network>, o: RoutingOption): readonly StackNetwork[] {
  rejectWrongExternals(stack, stored)
  const routesAll = o.routed === true || isRoutedStack(stack.name, [...stored.values()])
  const isWanted = ({ name, routed }: StackNetwork): boolean => {
    const existing = stored.get(name)
    if (routed !== undefined) return routed
    if (o.routed || existing === undefined) return routesAll
    // A file without the key accepts a network that the option or someone else has routed.
    return existing.routed === true && (routesAll || existing.labels[stackLabel] !== stack.name)
  }
  const changed = stack.networks.flatMap((network) => {
    const existing = stored.get(network.name)
    return existing === undefined || Boolean(existing.routed) === isWanted(network) ? [] : existing
  })
  if (changed.length > 0) throw conflict(conversionText(stack, changed))
  return stack.networks.map((input) => {
    // The field is either true or absent.
    const { routed: _, ...network } = input
    if (!isWanted(input)) return network
    rejectUnroutable(network)
    return { ...network, routed: true, labels: { ...network.labels, ...(routesAll && { [routedStackLabel]: 'true' }) } }
  })
}

/** Without a routed network the mode has no effect. Leaving it out keeps the spec as earlier releases wrote it. */
export function withEffectiveEndpointMode(spec: ServiceSpec, routed: readonly string[]): ServiceSpec {
  const { endpointMode, ...rest } = spec
  return endpointMode === undefined || spec.task.networks?.some((name) => routed.includes(name)) ? spec : rest
}

function rejectUnroutable({ name, engine }: StackNetwork): void {
  try {
    checkRoutedEngine(engine)
  } catch (error) {
    if (!isSkeinError(error, 'ERR_SKEIN_INVALID_SPEC')) throw error
    const message = `network ${name}: ${error.message}; \`x-skein-routed: false\` exempts it from --routed; nothing was changed`
    throw new SkeinError(error.code, message, error.detail)
  }
}

function rejectWrongExternals({ externalRouting = {}, services }: Stack, stored: ReadonlyMap<string, Network>): void {
  for (const [name, routed] of Object.entries(externalRouting)) {
    if (routed === Boolean(stored.get(name)?.routed) || !services.some(({ task }) => task.networks?.includes(name))) continue
    const create = `skein network create${routed ? ' --routed' : ''}`
    const summary = stored.has(name)
      ? `is ${routed ? 'not ' : ''}routed; remove the key, or use a new network from \`${create}\``
      : `does not exist; create it with \`${create} ${name}\``
    throw conflict(`the external network ${name} has \`x-skein-routed: ${routed}\`, but ${summary}; nothing was changed`)
  }
}

/** The stack stops first, because a rolling update would split the members of a service between two networks. */
function conversionText(stack: Stack, networks: readonly Network[]): string {
  const keys = new Map([...(originOf(stack)?.networks() ?? [])].map(([key, { name }]) => [name, key]))
  const own = networks.filter(({ labels }) => labels[stackLabel] === stack.name)
  const details = networks.map(({ name, routed }) => `network ${name} exists and is ${routed ? '' : 'not '}routed`)
  const renames = networks.map(({ name, routed }) => {
    const key = keys.get(name) ?? name.replace(`${stack.name}_`, '')
    return `networks.${key}.name to ${name.slice(0, 56)}_${routed ? 'local' : 'routed'}`
  })
  const lines = [
    `${details.join(', ')}, and a deploy cannot change that; nothing was changed`,
    networks.some(({ routed }) => routed) && 'To keep a network routed, give it `x-skein-routed: true`.',
    'To convert the stack with a short outage, keeping its volumes:',
    `  1. in the stack file, set ${renames.join(' and ')}`,
    `  2. skein stack stop ${stack.name}`,
    '  3. repeat this deploy with --start',
    own.length > 0 && `  4. skein network rm ${own.map(({ name }) => name).join(' ')}`,
    own.length === networks.length
      ? `If all its data is in named volumes, you can instead run \`skein stack rm ${stack.name}\` and repeat this deploy. That forgets its history and mode.`
      : 'Other stacks on the same network need the same change.',
  ]
  return lines.filter(Boolean).join('\n')
}

function conflict(message: string): SkeinError {
  return new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'routed', reason: 'not-applicable' })
}
