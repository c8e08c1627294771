/** This process's view of service endpoints: the gossip rows of all networks, merged by task and marked eligible or not. */

import type { Agent } from 'node:http'
import { assert } from '../../base/assert.js'
import { deferred } from '../../base/deferred.js'
import type { HostPort } from '../../base/host-port.js'
import { sharedOptions } from '../../contract/call-options.js'
import type { Endpoint, EndpointChange, EndpointFilter, Endpoints, FetchDispatcher } from '../../contract/networks.js'
import type { RouteTable } from '../../discovery/index.js'
import { refuseUnknown } from '../../model/options.js'
import { parseTaskId } from '../../model/task.js'
import { Announcements } from './announcements.js'
import type { HeldRow, NetworkGossip, RowRef } from './network-gossip.js'

/** Changed tasks tracked for a slow watcher. Beyond this number the watcher compares all endpoints. */
const changedMax = 1_024

type Networks = Pick<NetworkGossip, 'rows' | 'rowsOf' | 'isUsable' | 'observe'>
type Clients = Omit<Endpoints, 'list' | 'watch'>

export class PeerEndpoints implements Endpoints {
  /** The source of `Endpoint.published`. */
  routes: RouteTable | undefined
  clients: Clients | undefined
  readonly announcements = new Announcements()
  readonly #networks: Networks
  readonly #stopping = new AbortController()

  constructor(networks: Networks) {
    this.#networks = networks
  }

  /** Ends every watch. */
  stop(): void {
    this.#stopping.abort()
  }

  list(filter: EndpointFilter = {}): readonly Endpoint[] {
    refuseUnknown('endpoints.list', filter, ['service', 'network'], sharedOptions)
    return [...this.#endpointsOf(this.#networks.rows(), filter), ...this.announcements.list(filter)].sort(byServiceAndSlot)
  }

  pick(service: string): Endpoint | undefined {
    return this.#theClients().pick(service)
  }

  address(service: string, port?: string | number): Promise<HostPort> {
    return this.#theClients().address(service, port)
  }

  agent(): Agent {
    return this.#theClients().agent()
  }

  dispatcher(): FetchDispatcher {
    return this.#theClients().dispatcher()
  }

  #theClients(): Clients {
    assert(this.clients !== undefined, 'the ingress starts before the app gets its peer')
    return this.clients
  }

  #endpointsOf(rows: Iterable<HeldRow>, filter: EndpointFilter): readonly Endpoint[] {
    const found = new Map<string, Endpoint>()
    for (const row of rows) {
      const task = parseTaskId(row.task)
      if (task === undefined || !isAskedFor(filter, task.service, row)) continue
      const key = keyOf(row.owner, row.task)
      const published = this.routes?.service(task.service)?.ports.filter((port) => port.published !== undefined) ?? []
      const endpoint = merged(found.get(key), row, task, this.#networks.isUsable(row))
      found.set(key, published.length === 0 ? endpoint : { ...endpoint, published })
    }
    return preferHealthy([...found.values()]).sort(byServiceAndSlot)
  }

  async *watch({
    signal,
    ...filter
  }: EndpointFilter & { readonly signal?: AbortSignal } = {}): AsyncGenerator<readonly EndpointChange[], void> {
    refuseUnknown('endpoints.watch', filter, ['service', 'network', 'signal'], sharedOptions)
    const over = signal === undefined ? this.#stopping.signal : AbortSignal.any([signal, this.#stopping.signal])
    const told = new Map<string, Endpoint>()
    // While a task fails its probes, its eligibility depends on the other tasks, so all endpoints are compared.
    let failingCount = 0
    let woken = deferred()
    const wake = (): void => woken.resolve()
    // Tasks that may have changed since the last yield.
    let changed: Map<string, RowRef> | 'all' = 'all'
    const unobserve = this.#networks.observe((row) => {
      if (row === undefined || (changed !== 'all' && changed.size >= changedMax)) changed = 'all'
      else if (changed !== 'all') changed.set(keyOf(row.owner, row.task), row)
      wake()
    })
    const unannounce = this.announcements.observe(() => {
      changed = 'all'
      wake()
    })
    over.addEventListener('abort', wake, { once: true })
    try {
      while (!over.aborted) {
        woken = deferred()
        const changes = this.#changesOf(failingCount > 0 ? 'all' : changed, told, filter)
        for (const { prev, next } of changes) failingCount += (next?.failing ? 1 : 0) - (prev?.failing ? 1 : 0)
        changed = new Map()
        if (changes.length > 0) yield changes
        else await woken.promise
      }
    } finally {
      over.removeEventListener('abort', wake)
      unobserve()
      unannounce()
    }
  }

  #changesOf(
    changed: ReadonlyMap<string, RowRef> | 'all',
    told: Map<string, Endpoint>,
    filter: EndpointFilter,
  ): EndpointChange[] {
    if (changed === 'all') return differences(told, this.list(filter), told)
    const rows = [...changed.values()].flatMap((row) => [...this.#networks.rowsOf(row)])
    if (rows.some(({ value }) => value.isFailing)) return this.#changesOf('all', told, filter)
    const toldOfThem = new Map<string, Endpoint>()
    for (const key of changed.keys()) {
      const prev = told.get(key)
      if (prev !== undefined) toldOfThem.set(key, prev)
    }
    return differences(told, this.#endpointsOf(rows, filter), toldOfThem)
  }
}

function isAskedFor({ service, network }: EndpointFilter, serviceId: string, row: HeldRow): boolean {
  if (network !== undefined && row.network.name !== network) return false
  return service === undefined || service === serviceId || service === row.value.serviceName
}

/** Merges the rows of a task that is on several networks. If they disagree, draining and ineligible win. */
function merged(
  other: Endpoint | undefined,
  { network, owner, task, value: { serviceName, host, ports, state, isFailing } }: HeldRow,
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

/** If every task of a service fails its probes, the check may be at fault, so all stay eligible. */
function preferHealthy(endpoints: readonly Endpoint[]): Endpoint[] {
  const served = new Set(endpoints.filter(({ eligible, failing }) => eligible && !failing).map(({ service }) => service))
  return endpoints.map((each) => (each.failing && served.has(each.service) ? { ...each, eligible: false } : each))
}

/** Returns how `present` differs from `told`, and updates `told`. Entries of `looked` missing from `present` are removals. */
function differences(
  told: Map<string, Endpoint>,
  present: readonly Endpoint[],
  looked: ReadonlyMap<string, Endpoint>,
): EndpointChange[] {
  const changes: EndpointChange[] = []
  const gone = new Map(looked)
  for (const next of present) {
    const key = keyOf(next.node, next.task)
    const prev = told.get(key)
    gone.delete(key)
    if (prev !== undefined && isSame(prev, next)) continue
    told.set(key, next)
    changes.push({ prev, next })
  }
  for (const [key, prev] of gone) {
    told.delete(key)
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

function keyOf(node: string, task: string): string {
  return `${node} ${task}`
}

function byServiceAndSlot(a: Endpoint, b: Endpoint): number {
  if (a.serviceName !== b.serviceName) return a.serviceName < b.serviceName ? -1 : 1
  return a.slot - b.slot || (a.task < b.task ? -1 : 1)
}
