/**
 * Finds the networks that a deploy must create, and checks that the external ones exist. On a "routed" network, containers' own
 * addresses are reachable across nodes.
 */

import { isDeepStrictEqual } from 'node:util'
import { SkeinError } from '../../../base/errors.js'
import type { Workflow } from '../../../control/client/workflow.js'
import { mtuOption } from '../../../model/routed/network.js'
import type { Stack, StackNetwork } from '../../../model/stacks/loaded-stack.js'
import type { EngineNetwork } from '../../../model/traffic/network.js'
import type { Remark } from '../../../protocol/contract/waiting.js'
import { chooseRouting, type RoutingOption } from '../routing/choose.js'
import { type CurrentService, moveWarnings } from '../routing/moves.js'
import { readHosts } from './read-site.js'

interface NetworkPlan {
  /** The networks to create. */
  readonly networks: readonly StackNetwork[]
  /** The names of the networks that are routed after the deploy. */
  readonly routed: readonly string[]
  readonly remarks: readonly Remark[]
}

/**
 * An external network that exists only in Docker gets a cluster network that points to it. Other stacks may use that network too,
 * so it belongs to no stack.
 * @throws {SkeinError} ERR_SKEIN_NOT_FOUND if an external network is missing, ERR_SKEIN_PRECONDITION
 */
export async function networksToMake(
  flow: Workflow,
  stack: Stack,
  current: readonly CurrentService[],
  o: RoutingOption,
): Promise<NetworkPlan> {
  const { services } = stack
  const used = new Set(services.flatMap(({ task }) => task.networks ?? []))
  const { items } = used.size === 0 ? { items: [] } : await flow.cluster.networks.list({}, flow.call)
  const stored = new Map(items.map((network) => [network.name, network]))
  const networks = chooseRouting(stack, stored, o)
  const missing = [...used].filter((name) => !stored.has(name) && !networks.some((each) => each.name === name))
  const hosts = missing.length === 0 ? [] : await readHosts(flow, stack)
  const joinings = missing.map((name): Remark => {
    const having = hosts.filter((host) => host.networks.includes(name)).map((host) => host.name)
    const text = `containers join the Docker network ${name} of ${having.join(', ')}, and cannot run on a node without it`
    if (having.length > 0) return { type: 'note', about: 'network', text }
    const user = services.find(({ task }) => task.networks?.includes(name))?.name
    const group = items[0]?.namespace === undefined ? '' : ', which needs foreign-networks'
    const hint = `create it with \`skein network create ${name}\`; to join a Docker network of the nodes${group}, add \`--existing ${name}\``
    const message = `${user}: the cluster has no network ${name}; ${hint}; nothing was changed`
    throw new SkeinError('ERR_SKEIN_NOT_FOUND', message, { kind: 'network', ref: name })
  })
  for (const { name, engine } of networks) {
    const was = stored.get(name)
    const mtu = was?.routed && engine?.driverOptions?.[mtuOption]
    if (mtu && Number(mtu) !== (await flow.cluster.networks.get(name, flow.call)).routing?.mtu)
      flow.warn('network', `network ${name} keeps its MTU; to change it, run skein network set-mtu ${name} ${mtu}`)
    const [before, now] = [was?.engine, engine].map((each) => (was?.routed ? withoutMtu(each) : each))
    if (was !== undefined && !isDeepStrictEqual(before, now))
      flow.note('network', `network ${name} exists with other settings, and keeps them; to change them, give it another \`name\``)
  }
  const joined = missing.map((name) => ({ name, labels: {}, engine: { existing: name } }))
  const allRouted = [...items, ...networks].flatMap((each) => (each.routed ? each.name : []))
  const routed = allRouted.filter((name) => used.has(name))
  const text = `--routed has no effect, because ${stack.name} defines no network that may be routed; create an external one with skein network create --routed`
  const unused: Remark[] = o.routed && routed.length === 0 ? [{ type: 'warning', about: 'network', text }] : []
  return {
    networks: [...networks.filter(({ name }) => !stored.has(name)), ...joined],
    routed,
    remarks: [...joinings, ...unused, ...moveWarnings(stack, current, allRouted)],
  }
}

/** By name, the subnets that the new routed networks would get, and the nodes that cannot join. Rejects as a creation would. */
export async function planRouted(
  flow: Workflow,
  all: readonly StackNetwork[],
): Promise<{ readonly subnets: ReadonlyMap<string, string | undefined>; readonly remarks: readonly Remark[] }> {
  const networks = all.flatMap(({ name, engine, routed }) => (routed ? { name, ...(engine && { engine }) } : []))
  if (networks.length === 0) return { subnets: new Map(), remarks: [] }
  const { subnets, warnings = [] } = await flow.calls.call('networks.plan', { networks }, flow.call, { name: flow.name })
  return {
    subnets: new Map(networks.map(({ name }, at) => [name, subnets[at]])),
    remarks: warnings.map((text) => ({ type: 'warning', about: 'network', text })),
  }
}

function withoutMtu({ driverOptions: { [mtuOption]: _, ...driverOptions } = {}, ...engine }: EngineNetwork = {}): EngineNetwork {
  return { ...engine, driverOptions }
}
