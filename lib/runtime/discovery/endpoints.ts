/**
 * Turns the rows that nodes gossip about their own tasks into the endpoints that an app lists. Proxies use the leader's catalog
 * instead: it leads to a task through its node's proxy, whereas an endpoint is an address that the app dials itself.
 */

import { parseTaskId } from '../../model/tasks/task.js'
import type { NetworkRef } from '../../model/traffic/network.js'
import type { Endpoint, EndpointChange, EndpointFilter } from '../../protocol/contract/networks.js'
import type { EndpointRow } from '../../protocol/contract/peers/endpoint-rows.js'
import type { Catalog } from './catalog.js'
import { preferHealthy } from './prefer-healthy.js'

/** One gossiped row: a task's address on one network. `owner` is the id of the node that runs it. */
export interface CachedEndpointRow {
  readonly network: NetworkRef
  readonly owner: string
  /** Task id. */
  readonly task: string
  readonly value: EndpointRow
}

export interface EndpointSources {
  /** The source of `Endpoint.published`. */
  readonly catalog: Catalog | undefined
  /** Whether the row's node may get connections. */
  readonly isUsable: (row: CachedEndpointRow) => boolean
}

/** One endpoint for each task, sorted. */
export function endpointsOf(
  rows: Iterable<CachedEndpointRow>,
  filter: EndpointFilter,
  { catalog, isUsable }: EndpointSources,
): readonly Endpoint[] {
  const found = new Map<string, Endpoint>()
  for (const row of rows) {
    const task = parseTaskId(row.task)
    if (task === undefined || !matchesFilter(filter, task.service, row)) continue
    const key = endpointKey(row.owner, row.task)
    const published = catalog?.service(task.service)?.ports.filter((port) => port.published !== undefined) ?? []
    // A withheld task is a canary whose share of the traffic is 0. It is listed, but not eligible for connections.
    const endpoint = catalog?.task(row.task)?.isWithheld
      ? ({ ...merged(found.get(key), row, task, false), withheld: true } as const)
      : merged(found.get(key), row, task, isUsable(row))
    found.set(key, published.length === 0 ? endpoint : { ...endpoint, published })
  }
  return withoutFailing([...found.values()]).sort(byServiceAndSlot)
}

function matchesFilter({ service, network }: EndpointFilter, serviceId: string, row: CachedEndpointRow): boolean {
  if (network !== undefined && row.network.name !== network) return false
  return service === undefined || service === serviceId || service === row.value.serviceName
}

/** Merges the rows of a task that is on several networks. If they disagree, draining and ineligible win. */
function merged(
  other: Endpoint | undefined,
  { network, owner, task, value: { serviceName, host, ports, state, isFailing } }: CachedEndpointRow,
  { service, slot }: { readonly service: string; readonly slot: number },
  isUsable: boolean,
): Endpoint {
  const isDraining = state === 'draining' || other?.state === 'draining'
  return {
    task,
    name: `${serviceName}.${slot}`,
    service,
    serviceName,
    slot,
    node: owner,
    networks: [...(other?.networks ?? []), network.name].sort(),
    host,
    ports,
    state: isDraining ? 'draining' : 'ready',
    eligible: isUsable && !isDraining && other?.eligible !== false,
    ...((isFailing || other?.failing) && { failing: true }),
  }
}

/** Marks as ineligible the failing endpoints that their service can do without. */
function withoutFailing(endpoints: readonly Endpoint[]): Endpoint[] {
  const byService = new Map<string, Endpoint[]>(endpoints.map(({ service }) => [service, []]))
  for (const each of endpoints) if (each.eligible) byService.get(each.service)?.push(each)
  const used = new Set([...byService.values()].flatMap((eligible) => preferHealthy(eligible, ({ failing }) => failing)))
  return endpoints.map((each) => (each.eligible && !used.has(each) ? { ...each, eligible: false } : each))
}

/** Returns how `present` differs from `reported`, and updates `reported`. Entries of `compared` missing from `present` are removals. */
export function diffEndpoints(
  reported: Map<string, Endpoint>,
  present: readonly Endpoint[],
  compared: ReadonlyMap<string, Endpoint>,
): EndpointChange[] {
  const changes: EndpointChange[] = []
  const gone = new Map(compared)
  for (const next of present) {
    const key = endpointKey(next.node, next.task)
    const prev = reported.get(key)
    gone.delete(key)
    if (prev !== undefined && isSame(prev, next)) continue
    reported.set(key, next)
    changes.push({ prev, next })
  }
  for (const [key, prev] of gone) {
    reported.delete(key)
    changes.push({ prev, next: undefined })
  }
  return changes
}

function isSame(a: Endpoint, b: Endpoint): boolean {
  if (JSON.stringify(a.announced) !== JSON.stringify(b.announced)) return false
  if (a.failing !== b.failing) return false
  if (a.state !== b.state || a.eligible !== b.eligible || a.host !== b.host || a.serviceName !== b.serviceName) return false
  return a.ports.join() === b.ports.join() && a.networks.join() === b.networks.join()
}

export function endpointKey(node: string, task: string): string {
  return `${node} ${task}`
}

export function byServiceAndSlot(a: Endpoint, b: Endpoint): number {
  if (a.serviceName !== b.serviceName) return a.serviceName < b.serviceName ? -1 : 1
  return a.slot - b.slot || (a.task < b.task ? -1 : 1)
}
