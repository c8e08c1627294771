/**
 * Implements `peer.endpoints`, which lists and watches endpoints (the addresses of running tasks) without asking a manager. It
 * combines the rows that nodes gossip about their tasks with the endpoints that apps announce. The catalog is the leader's list
 * of routes and reachable tasks.
 */

import type { Agent } from 'node:http'
import { assert } from '../../base/assert.js'
import type { HostPort } from '../../base/host-port.js'
import { rejectUnknownOptions } from '../../model/options.js'
import type { CatalogTask } from '../../model/traffic/catalog.js'
import { sharedOptions } from '../../protocol/contract/call-options.js'
import type { Endpoint, EndpointChange, EndpointFilter, Endpoints, FetchDispatcher } from '../../protocol/contract/networks.js'
import {
  byServiceAndSlot,
  type CachedEndpointRow,
  type Catalog,
  diffEndpoints,
  endpointKey,
  endpointsOf,
} from '../../runtime/discovery/index.js'
import { Announcements } from './announcements.js'
import type { EndpointRowRef, NetworkGossip } from './network-gossip.js'

/** Changed tasks tracked for a slow watcher. Beyond this number the watcher compares all endpoints. */
const changedMax = 1_024

interface Filter extends EndpointFilter {
  /**
   * Includes every namespace. Without it, only the endpoints of `default` are listed, because the app belongs to that namespace.
   */
  readonly seesAll?: true
  /** Endpoints without ports may be left out. */
  readonly withPorts?: true
}

type Networks = Pick<NetworkGossip, 'rows' | 'rowsOf' | 'isUsable' | 'observe'>
type Clients = Omit<Endpoints, 'list' | 'watch'>

export class PeerEndpoints implements Endpoints {
  /** The source of `Endpoint.published`. */
  catalog: Catalog | undefined
  /** Implements the methods that pick or connect to an endpoint. Set when the ingress starts. */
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
    rejectUnknownOptions('endpoints.list', filter, ['service', 'network'], sharedOptions)
    return this.listAmong(filter)
  }

  /** For the manager, which may ask for every namespace. */
  listAmong(filter: Filter): readonly Endpoint[] {
    return [...this.#endpointsOf(this.#networks.rows(filter.withPorts), filter), ...this.announcements.list(filter)].sort(
      byServiceAndSlot,
    )
  }

  pick(service: string): Endpoint | undefined {
    return this.#requireClients().pick(service)
  }

  address(service: string, port?: string | number): Promise<HostPort> {
    return this.#requireClients().address(service, port)
  }

  agent(): Agent {
    return this.#requireClients().agent()
  }

  dispatcher(): FetchDispatcher {
    return this.#requireClients().dispatcher()
  }

  #requireClients(): Clients {
    assert(this.clients !== undefined, 'the ingress starts before the app gets its peer')
    return this.clients
  }

  #endpointsOf(rows: Iterable<CachedEndpointRow>, filter: Filter): readonly Endpoint[] {
    const seen = filter.seesAll ? rows : [...rows].filter(({ value }) => value.namespace === undefined)
    return endpointsOf(seen, filter, { catalog: this.catalog, isUsable: (row) => this.#networks.isUsable(row) })
  }

  async *watch({
    signal,
    ...filter
  }: EndpointFilter & { readonly signal?: AbortSignal } = {}): AsyncGenerator<readonly EndpointChange[], void> {
    rejectUnknownOptions('endpoints.watch', filter, ['service', 'network', 'signal'], sharedOptions)
    yield* this.watchAmong(filter, signal)
  }

  async *watchAmong(filter: Filter, signal: AbortSignal | undefined): AsyncGenerator<readonly EndpointChange[], void> {
    const over = signal === undefined ? this.#stopping.signal : AbortSignal.any([signal, this.#stopping.signal])
    const reported = new Map<string, Endpoint>()
    // While a task fails its probes, its eligibility depends on the other tasks, so all endpoints are compared.
    let failingCount = 0
    let woken = Promise.withResolvers<void>()
    const wake = (): void => woken.resolve()
    // Tasks that may have changed since the last yield.
    let changed: Map<string, EndpointRowRef> | 'all' = 'all'
    const unobserve = this.#networks.observe((row) => {
      if (row === undefined || (changed !== 'all' && changed.size >= changedMax)) changed = 'all'
      else if (changed !== 'all') changed.set(endpointKey(row.owner, row.task), row)
      wake()
    })
    const unobserveAnnouncements = this.announcements.observe(() => {
      changed = 'all'
      wake()
    })
    // A canary that has no share of the traffic is withheld until it is promoted. Only the catalog reports those changes.
    const unobserveCatalog = this.catalog?.observe(({ tasks }) => {
      const hasEligibilityChanged = ({ node, id, isWithheld = false }: CatalogTask): boolean => {
        const was = reported.get(endpointKey(node, id))
        return was?.state === 'ready' && !was.failing && was.eligible === isWithheld
      }
      if (!tasks.some(hasEligibilityChanged)) return
      changed = 'all'
      wake()
    })
    over.addEventListener('abort', wake, { once: true })
    try {
      while (!over.aborted) {
        woken = Promise.withResolvers<void>()
        const changes = this.#changesOf(failingCount > 0 ? 'all' : changed, reported, filter)
        for (const { prev, next } of changes) failingCount += (next?.failing ? 1 : 0) - (prev?.failing ? 1 : 0)
        changed = new Map()
        if (changes.length > 0) yield changes
        else await woken.promise
      }
    } finally {
      over.removeEventListener('abort', wake)
      unobserve()
      unobserveAnnouncements()
      unobserveCatalog?.()
    }
  }

  #changesOf(
    changed: ReadonlyMap<string, EndpointRowRef> | 'all',
    reported: Map<string, Endpoint>,
    filter: Filter,
  ): EndpointChange[] {
    if (changed === 'all') return diffEndpoints(reported, this.listAmong(filter), reported)
    const rows = [...changed.values()].flatMap((row) => [...this.#networks.rowsOf(row, filter.withPorts)])
    if (rows.some(({ value }) => value.isFailing)) return this.#changesOf('all', reported, filter)
    const reportedSubset = new Map<string, Endpoint>()
    for (const key of changed.keys()) {
      const prev = reported.get(key)
      if (prev !== undefined) reportedSubset.set(key, prev)
    }
    return diffEndpoints(reported, this.#endpointsOf(rows, filter), reportedSubset)
  }
}
