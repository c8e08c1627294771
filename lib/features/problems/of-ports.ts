/**
 * Finds the ports that nodes cannot open, and the services that clients cannot connect to, as problems for `skein status`. The
 * `endOf` functions decide whether a problem that is no longer detected has really recovered. Pure.
 */

import { presentService } from '../../control/manager/api/present/present.js'
import { type FoundProblem, joinNonEmpty, type ProblemContext } from '../../control/manager/problem-context.js'
import {
  closedBecause,
  headOf,
  isSwitchedOff,
  nodeOutcome,
  type ProblemOutcome,
  recovered,
  serviceOutcome,
  unknownBecause,
} from '../../control/manager/problem-outcome.js'
import { namespaceOf, qualifiedName } from '../../model/tenants/namespace.js'
import { type ClosedPort, closedPortsMax, everyPort, publishedName } from '../../model/traffic/closed-port.js'
import type { Service as PublicService } from '../../protocol/contract/service-state.js'
import { isWatched } from './listener-watch.js'

/** A port is closed for a moment while it changes hands, or while the proxy restarts. */
const graceMs = 5_000

/** If the named port is closed on every node, returns one of those nodes with its reason. */
type ClosedEverywhere = (name: string) => (ClosedPort & { readonly node: string; readonly nodeName: string }) | undefined

/** The names of the ports at which visitors from outside reach the service. */
export function ingressPortNamesOf({ spec, ports = [] }: PublicService): readonly string[] {
  return [
    ...(spec.routes ?? []).map(({ tls }) => (tls === undefined ? 'http' : 'https')),
    ...ports.flatMap(({ mode, published, protocol }) =>
      mode === 'ingress' && published ? publishedName(published, protocol) : [],
    ),
  ]
}

/** The nodes that respond. `ports` is undefined for a node that has not reported them. */
function reports({ view, load, isSilent }: ProblemContext) {
  const nodes = [...view.nodes()].filter((node) => node.state !== 'down' && !isSilent(node))
  return nodes.map(({ id, name }) => ({ node: id, nodeName: name, ports: load(id)?.closedPorts }))
}

function entryFor(name: string, ports: readonly ClosedPort[] | undefined): ClosedPort | undefined {
  return ports?.find((port) => port.name === name || port.name === everyPort)
}

export function* findPorts(context: ProblemContext): Generator<FoundProblem> {
  for (const { node, nodeName, ports = [] } of reports(context))
    for (const { name, why } of ports.filter(({ isIntended }) => !isIntended))
      yield {
        id: `ports/${node}/${name}`,
        kind: 'route',
        severity: 'warning',
        title: `Node ${nodeName} cannot open its ${name === everyPort ? 'ports' : `${name} port`}`,
        detail: why,
        remedy: joinNonEmpty(
          `fix the cause on ${nodeName}, which keeps trying`,
          name.startsWith('http') && `its --${name}-port chooses another port, and 0 opens none`,
        ),
        node,
        graceMs,
        isLive: true,
      }
}

export function endOfPorts(context: ProblemContext, subject: string): ProblemOutcome {
  const { view, load } = context
  const [id, name] = headOf(subject)
  return nodeOutcome(context, id, (node) => {
    const ports = load(id)?.closedPorts
    const entry = entryFor(name, ports)
    if (entry?.isIntended) return closedBecause(entry.why)
    if (ports === undefined || entry !== undefined || ports.length >= closedPortsMax)
      return unknownBecause(`${node.name} has not reported that port`)
    const used = [...view.services()].flatMap((service) => ingressPortNamesOf(presentService(view, service)))
    // The port for http also redirects to https.
    return name === everyPort || used.some((each) => each.startsWith(name))
      ? recovered
      : closedBecause('no service uses that port any more')
  })
}

export function closedEverywhere(context: ProblemContext): ClosedEverywhere {
  const [all, known] = [reports(context), new Map<string, ReturnType<ClosedEverywhere>>()]
  const find: ClosedEverywhere = (name) => {
    if (!all.every(({ ports }) => entryFor(name, ports))) return undefined
    const entries = all.map(({ ports, ...at }) => ({ ...at, ...(entryFor(name, ports) as ClosedPort) }))
    return entries.find(({ isIntended }) => !isIntended) ?? entries[0]
  }
  return (name) => (known.has(name) ? known : known.set(name, find(name))).get(name)
}

export function unreachableServiceProblem(presented: PublicService, closedPorts: ClosedEverywhere): FoundProblem | undefined {
  const port = ingressPortNamesOf(presented).map(closedPorts).find(Boolean)
  if (port === undefined || isSwitchedOff(presented)) return undefined
  return {
    id: `reach/${presented.id}`,
    kind: 'route',
    severity: 'critical',
    title: `No node accepts traffic for ${qualifiedName(presented, presented.name)}`,
    detail: `on ${port.nodeName}: ${port.why}`,
    remedy: "have the cluster's admin open that port on a node, or change the service's routes and ports",
    scope: namespaceOf(presented),
    service: presented.id,
    graceMs,
    causes: [`ports/${port.node}/${port.name}`],
  }
}

export function notListeningProblem({ listeningOf }: ProblemContext, presented: PublicService): FoundProblem | undefined {
  const { id, name, running } = presented
  const result = listeningOf(presented.id)
  if (result.state !== 'refused' || result.atMs - result.sinceMs < graceMs || running === 0) return undefined
  return {
    id: `listener/${id}`,
    kind: 'route',
    severity: 'critical',
    title: `${qualifiedName(presented, name)} runs, but accepts no connection`,
    detail: result.why,
    remedy: `read its output with skein service logs ${name}; skein service restart ${name} starts new tasks`,
    scope: namespaceOf(presented),
    service: id,
    causes: [`tasks/${id}`, `route/${id}`],
  }
}

export function endOfListener(context: ProblemContext, id: string, sinceMs: number): ProblemOutcome {
  return serviceOutcome(context, id, (_, service) => {
    const { state, atMs } = context.listeningOf(id)
    // Recovered if a connection was accepted after the problem began. The times are on different clocks, so their ages are
    // compared.
    if (state === 'accepted' && context.wallMs - atMs <= context.nowMs - sinceMs) return recovered
    if (!isWatched(context.view, service)) return closedBecause('its ports are no longer checked')
    return unknownBecause('no task has accepted a connection since', `tasks/${id}`)
  })
}

export function endOfReach(context: ProblemContext, id: string): ProblemOutcome {
  return serviceOutcome(context, id, (presented) => {
    const [names, all] = [ingressPortNamesOf(presented), reports(context)]
    if (names.length === 0) return closedBecause('the service no longer has a route or a published port')
    const isOpen = (name: string): boolean => all.some(({ ports }) => ports !== undefined && !entryFor(name, ports))
    return names.every(isOpen) ? recovered : unknownBecause('no node has reported its port as open')
  })
}
