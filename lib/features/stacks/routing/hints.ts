/**
 * Networking hints for a deploy. Containers' own addresses work across nodes only on a "routed" network, so this suggests one to
 * stacks that may fail silently without it. It also suggests `dnsrr` to clustered servers that are already on one.
 */

import { clusteredServerOf } from '../../../model/routed/clustered-servers.js'
import { hasSeveralMembers, mayHaveReplicas } from '../../../model/routed/groups.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import type { Stack } from '../../../model/stacks/loaded-stack.js'
import { hasTemplate } from '../../../model/tasks/task-templates.js'
import { hasOwnAddress } from '../../../model/traffic/port.js'
import type { Remark } from '../../../protocol/contract/waiting.js'
import { originOf } from '../compose/load-from.js'

export interface RoutingHint extends Remark {
  /** False if the hint already applied to the deployed services. */
  readonly isNew: boolean
}

/**
 * The hints that apply if the cluster has several nodes.
 * @param routed The names of the networks that are routed after the deploy.
 */
export function routingHints(stack: Stack, routed: readonly string[], deployed: ReadonlyMap<string, ServiceSpec>): RoutingHint[] {
  // The networks as the file defines them. `brought` is set for those that the stack creates, and not for external ones.
  const written = [...(originOf(stack)?.networks().values() ?? [])]
  const declined = written.filter((each) => each.routed === false).map(({ name }) => name)
  const containers = stack.services.filter(({ task }) => hasOwnAddress(task) && task.networks !== undefined)
  const isRouted = (spec: ServiceSpec) => networksOf(spec).some((name) => routed.includes(name))
  const isUndecided = (spec: ServiceSpec) => !isRouted(spec) && !networksOf(spec).every((name) => declined.includes(name))
  const before = (specs: readonly ServiceSpec[]) => specs.flatMap(({ name }) => deployed.get(name) ?? [])
  const hints: RoutingHint[] = []
  const add = (type: Remark['type'], text: string, isNew: boolean) => hints.push({ type, about: 'network', text, isNew })
  const hintFor = (specs: readonly ServiceSpec[]) =>
    stack.networks.some(({ name }) => specs.some((spec) => networksOf(spec).includes(name)))
      ? 'deploy with --routed'
      : 'use a network from skein network create --routed'

  const warned: ServiceSpec[] = []
  for (const [server, members] of clustersOf(containers, stack.name)) {
    const isNew = !maySpanNodes(before(members))
    const proxied = members.filter((spec) => isRouted(spec) && !isDnsrr(spec) && !hasOwnHostNames(spec))
    if (members.some(isUndecided)) {
      const summary = `the members of ${server} exchange their addresses, which work only within one node on this network`
      add('warning', `${namesOf(members)}: ${summary}; ${hintFor(members)}`, isNew)
      warned.push(...members)
    } else if (proxied.length > 0) {
      const summary = `a service's virtual address hides the members of ${server} from each other`
      add(
        'warning',
        `${namesOf(proxied)}: ${summary}; set \`deploy.endpoint_mode: dnsrr\``,
        isNew || !before(members).every(isRouted),
      )
    }
  }
  for (const spec of containers.filter(isRouted)) {
    const known = before([spec])
      .filter(isRouted)
      .flatMap((each) => pitfallsOf(each, routed))
    for (const text of pitfallsOf(spec, routed)) add('warning', `${spec.name}: ${text}`, !known.includes(text))
  }
  const direct = containers.filter((spec) => isDnsrr(spec) && isUndecided(spec) && !warned.includes(spec))
  if (direct.length > 0) {
    const summary = "`endpoint_mode: dnsrr` gives the containers' own addresses only on a routed network"
    add('warning', `${namesOf(direct)}: ${summary}; ${hintFor(direct)}`, before(direct).length < direct.length)
  }
  const isUsedBy = (specs: readonly ServiceSpec[], name: string) => specs.some((spec) => networksOf(spec).includes(name))
  const overlays = written
    .filter(({ name, driver, brought }) => driver === 'overlay' && brought && !routed.includes(name) && !declined.includes(name))
    .filter(({ name }) => isUsedBy(containers, name) && !isUsedBy([...warned, ...direct], name))
  if (overlays.length > 0) {
    const summary = "with `driver: overlay`, service names work across nodes, but containers' own addresses do not"
    const isNew = overlays.some(({ name }) => !isUsedBy(before(containers), name))
    add('note', `network ${namesOf(overlays)}: ${summary}; if your software needs them, deploy with --routed`, isNew)
  }
  return hints
}

/** What works on Swarm's overlay networks, but not for this routed service. */
function pitfallsOf(spec: ServiceSpec, routed: readonly string[]): readonly string[] {
  if (!maySpanNodes([spec])) return []
  const unrouted = networksOf(spec).filter((name) => !routed.includes(name))
  return unrouted.map(
    (name) =>
      `its address on ${name} works only within one node, and before Docker 28 it may be that of eth0; announce \`hostname -i\`, or route that network too`,
  )
}

/** The members of each server that has several. */
function clustersOf(specs: readonly ServiceSpec[], stack: string): (readonly [string, readonly ServiceSpec[]])[] {
  const servers = specs.map((spec) => clusteredServerOf(spec, stack))
  return [...new Set(servers)].flatMap((server) => {
    const members = specs.filter((_, at) => servers[at] === server)
    return server !== undefined && maySpanNodes(members) ? [[server, members] as const] : []
  })
}

export function maySpanNodes(members: readonly ServiceSpec[]): boolean {
  const pins = new Set(
    members.map(({ placement }) => placement?.constraints?.find((each) => /^node\.(?:id|name|hostname) *==/.test(each))),
  )
  return hasSeveralMembers(members) && (pins.size > 1 || pins.has(undefined))
}

/** True if each replica has a host name of its own, by which the other members can reach it. */
function hasOwnHostNames(spec: ServiceSpec): boolean {
  const { hostname } = spec.task.container ?? {}
  return hostname !== undefined && (hasTemplate(hostname) || !mayHaveReplicas(spec))
}

function isDnsrr({ endpointMode }: ServiceSpec): boolean {
  return endpointMode === 'dnsrr'
}

function networksOf({ task }: ServiceSpec): readonly string[] {
  return task.networks ?? []
}

function namesOf(items: readonly { readonly name: string }[]): string {
  return items.map(({ name }) => name).join(', ')
}
