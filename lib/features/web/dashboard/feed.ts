/**
 * Runs in the dashboard's server, and keeps the tables that it streams to browsers current while a page is open. A watch event
 * only triggers a new listing. Lists are polled too, because running counts, loads and the reasons of pending tasks change
 * without an event.
 */
import { setMaxListeners } from 'node:events'
import type { Clock } from '../../../base/clock.js'
import { pause } from '../../../base/pause.js'
import type { AccessKey } from '../../../protocol/contract/access.js'
import type { Cluster } from '../../../protocol/contract/cluster.js'
import type { DashboardRows, EventRow, ProblemRow } from './protocol.js'
import { QueueMeter } from './queue-rows.js'
import { readFailureText } from './read-failure.js'
import { eventRow, nodeRow, problemRows, serviceRow, statusRow, taskRows, usageRow } from './rows.js'
import { DashboardTables } from './tables.js'

/** `queues` is for keys that may see only queues and the status. Asking for more would fill the audit trail with rejections. */
export type FeedScope = 'all' | 'queues'

/** The shortest pause between two reads. A lost leader shows at most this much later than the manager notices it. */
const restMs = 150
/** The pause grows with a list, so that a large cluster costs its leader no larger share of time. */
const pausePerRowMs = 0.25
/** Without a change, a list is read again after this many pauses. */
const idlePauseFactor = 15
const retryMs = 500
const problemsEveryMs = 1_000
const queuesEveryMs = 1_000
const usageEveryMs = 2_000
/** Task events have their own limit, so that a crash loop cannot push out the record of who changed what. */
const eventsRetained = { tasks: 200, others: 500 }

export function scopeOfKey(key: AccessKey | undefined): FeedScope {
  return key?.role === 'coordinator' ? 'queues' : 'all'
}

export class DashboardFeed {
  readonly tables = new DashboardTables()
  readonly #cluster: Cluster
  readonly #clock: Clock
  readonly #stopping = new AbortController()
  readonly #faults = new Map<string, DashboardRows['faults']>()
  readonly #meter = new QueueMeter()
  #changes = 0

  constructor(cluster: Cluster, clock: Clock) {
    this.#cluster = cluster
    this.#clock = clock
  }

  start(scope: FeedScope): void {
    const [cluster, { signal }] = [this.#cluster, this.#stopping]
    setMaxListeners(0, signal)
    this.tables.replace('faults', [])
    void this.#repeat('queues', () => this.#readQueues(), queuesEveryMs)
    void this.#repeat('status', async () => {
      this.#publish('status', [statusRow(await cluster.clusterStatus({ signal, deadlineMs: 2_000 }))])
    })
    if (scope === 'queues') {
      for (const name of ['nodes', 'services', 'tasks'] as const) this.#publish(name, [])
      return
    }
    void this.#repeat('problems', async () => this.#publish('problems', await this.#problems()), problemsEveryMs)
    void this.#repeat('usage', () => this.#readUsage(), usageEveryMs)
    void this.#repeat('events', () => this.#followEvents())
    void this.#repeat('changes', async () => {
      for await (const { type } of cluster.watch({ kinds: ['node', 'service', 'task'], signal })) {
        this.#clearFault('changes')
        if (type !== 'mark') this.#changes++
      }
    })
    this.#keepListed(
      'nodes',
      () => cluster.nodes.list({ signal }),
      (nodes) => nodes.map(nodeRow),
    )
    this.#keepListed(
      'services',
      () => cluster.services.list({}, { signal }),
      (services) => services.map((service) => serviceRow(service, this.#clock.wallMs())),
    )
    this.#keepListed(
      'tasks',
      () => cluster.tasks.list({}, { signal }),
      (tasks) => taskRows(tasks, this.#clock.wallMs()),
    )
  }

  stop(): void {
    this.#stopping.abort()
  }

  #keepListed<Name extends keyof DashboardRows, Item>(
    name: Name,
    list: () => Promise<{ readonly items: readonly Item[] }>,
    rowsOf: (items: readonly Item[]) => readonly DashboardRows[Name][],
  ): void {
    let last = { changes: -1, atMs: Number.NEGATIVE_INFINITY, restMs: 0 }
    void this.#repeat(name, async () => {
      const changes = this.#changes
      if (this.#clock.now() < last.atMs + last.restMs * (changes === last.changes ? idlePauseFactor : 1)) return
      const { items } = await list()
      last = { changes, atMs: this.#clock.now(), restMs: Math.max(restMs, items.length * pausePerRowMs) }
      this.#publish(name, rowsOf(items))
    })
  }

  async #problems(): Promise<readonly ProblemRow[]> {
    return problemRows(await this.#cluster.problems({ signal: this.#stopping.signal, deadlineMs: 5_000 }))
  }

  /** Metrics that cannot be read are absent. The other tables show why. */
  async #readUsage(): Promise<void> {
    const usage = await this.#cluster.usage.get({ signal: this.#stopping.signal }).catch(() => undefined)
    const rows = usage ? [...usage.services, ...usage.nodes].map(usageRow) : []
    this.#publish('usage', rows)
    await pause(this.#clock, rows.length * pausePerRowMs, this.#stopping.signal)
  }

  async #readQueues(): Promise<void> {
    const { signal } = this.#stopping
    const list = await this.#cluster.queues.list({ signal })
    this.#publish('queues', this.#meter.rowsOf(list, this.#clock.now()))
    await pause(this.#clock, list.items.length * pausePerRowMs, signal)
  }

  async #followEvents(): Promise<void> {
    const retained: Record<keyof typeof eventsRetained, EventRow[]> = { tasks: [], others: [] }
    let cancel: (() => void) | undefined
    for await (const event of this.#cluster.events({ follow: true, signal: this.#stopping.signal })) {
      const group = event.kind === 'task' ? 'tasks' : 'others'
      if (retained[group].push(eventRow(event)) > eventsRetained[group]) retained[group].shift()
      // Events arrive in batches. Publish once for each batch.
      cancel?.()
      cancel = this.#clock.after(0, () => this.#publish('events', [...retained.tasks, ...retained.others]))
    }
  }

  /** Never rejects: the page shows an error until the next success. */
  async #repeat(id: string, step: () => Promise<void>, pauseMs = restMs): Promise<void> {
    const { signal } = this.#stopping
    while (!signal.aborted) {
      try {
        await step()
        await pause(this.#clock, pauseMs, signal)
      } catch (error) {
        this.#faults.set(id, { id, why: readFailureText(error) })
        this.tables.replace('faults', [...this.#faults.values()])
        await pause(this.#clock, retryMs, signal)
      }
    }
  }

  #publish<Name extends keyof DashboardRows>(name: Name, rows: readonly DashboardRows[Name][]): void {
    this.tables.replace(name, rows)
    this.#clearFault(name)
  }

  #clearFault(id: string): void {
    if (this.#faults.delete(id)) this.tables.replace('faults', [...this.#faults.values()])
  }
}
