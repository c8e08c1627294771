/**
 * Streams each worker's task assignments during one leader term. A stream sleeps until a change in the store concerns its node.
 * The assignments also carry the catalog: the routes and reachable tasks that each node's proxy needs.
 */

import type { Clock } from '../../base/clock.js'
import { taskId } from '../../model/tasks/task.js'
import type { Endpoints } from '../../protocol/contract/networks.js'
import type { Assignments, ManagerAddress } from '../../protocol/contract/peers/session.js'
import type { Store } from '../../protocol/store/store.js'
import type { RecordChange } from '../../protocol/store/watch/changes.js'
import { AssignmentFeed, type OpenSecret } from './assignments.js'
import { BudgetSource } from './budget-source.js'
import { CatalogSource } from './catalog-source.js'
import { RetentionSource } from './retention-source.js'

export interface StreamDeps {
  readonly store: Pick<Store, 'view'> & Partial<Pick<Store, 'onWrite'>>
  readonly clock: Clock
  /** Where managers can be reached now. */
  managers(): readonly ManagerAddress[]
  /** Decrypts the secrets that tasks need. If omitted, no secret can be delivered. */
  readonly openSecret?: OpenSecret | undefined
  /** Watches the ports that nodes have chosen for their tasks, which go into the catalog. */
  readonly watchEndpoints?: Endpoints['watch'] | undefined
}

interface Stream {
  readonly session: string
  readonly feed: AssignmentFeed
  woken: PromiseWithResolvers<void>
  /** Ids of the node's tasks that changed since the last message. */
  readonly changed: Set<string>
}

/** Changes of the catalog within this time reach the workers in one message. Every such message goes to every node. */
const catalogBatchMs = 25

export class AssignmentStreams {
  readonly catalog = new CatalogSource((id) => this.#deps.openSecret?.(id))
  readonly #deps: StreamDeps
  /** Aborts when the term ends. */
  readonly #ending: AbortSignal
  readonly #streams = new Map<string, Stream>()
  /** Each service's `availability.minRunning`, for drivers whose tasks another system may evict. */
  readonly #budgets = new BudgetSource()
  /** The stopped containers that nodes must keep for reuse. */
  readonly #retention = new RetentionSource()
  #cancelCatalog: (() => void) | undefined
  #followsPorts = false
  readonly #cleanups: (() => void)[] = []

  constructor(deps: StreamDeps, ending: AbortSignal) {
    this.#deps = deps
    this.#ending = ending
  }

  begin(): void {
    const { store } = this.#deps
    this.catalog.begin(store.view())
    this.#retention.begin(store.view())
    for (const { id, spec } of store.view().services()) this.#budgets.set(id, spec)
    void this.#followPorts()
    this.#followNamespaces()
    this.#followRoutedNetworks()
  }

  /** Stops following the store. A stream ends once it is woken and finds its session invalid. */
  end(): void {
    for (const cleanup of this.#cleanups.splice(0)) cleanup()
    this.#cancelCatalog?.()
  }

  /**
   * If the agent opens a second stream for the session, the first stream ends.
   * @param requireSession Throws once the session is over.
   */
  async *open(
    node: string,
    session: string,
    signal: AbortSignal,
    requireSession: () => void,
  ): AsyncGenerator<Assignments, void, void> {
    requireSession()
    const budgets = () => this.#budgets.all
    const retention = this.#retention.reader(this.#deps.store.view(), node)
    const feed = new AssignmentFeed(node, this.#deps.openSecret, this.catalog.reader(), budgets, retention)
    const stream: Stream = { session, feed, woken: Promise.withResolvers<void>(), changed: new Set() }
    this.wake(node)
    this.#streams.set(node, stream)
    const onAbort = (): void => stream.woken.resolve()
    signal.addEventListener('abort', onAbort)
    try {
      yield feed.complete(this.#deps.store.view(), this.#deps.managers())
      while (!signal.aborted && this.#streams.get(node) === stream) {
        requireSession()
        const message = feed.difference(this.#deps.store.view(), this.#deps.managers(), stream.changed)
        stream.changed.clear()
        if (message !== undefined) yield message
        else await stream.woken.promise
        stream.woken = Promise.withResolvers<void>()
      }
    } finally {
      signal.removeEventListener('abort', onAbort)
      if (this.#streams.get(node) === stream) this.#streams.delete(node)
    }
  }

  /** Wakes the streams of the nodes that the changes concern. */
  apply(changes: readonly RecordChange[]): void {
    const touched = new Set<string>()
    for (const change of changes) {
      if (change.kind === 'task') {
        const task = change.type === 'set' ? change.object : change.was
        if (task.node === undefined) continue
        touched.add(task.node)
        this.#streams.get(task.node)?.changed.add(taskId(task))
      }
      if (change.kind === 'service' && this.#budgets.apply(change)) for (const node of this.#streams.keys()) touched.add(node)
      // Wake all streams only if the manager list may have changed. Doing so for each joining worker would take quadratic time.
      if (change.kind === 'node' && concernsManagers(change)) for (const node of this.#streams.keys()) touched.add(node)
    }
    if (this.#retention.apply(this.#deps.store.view(), changes)) this.#sendCatalogSoon()
    for (const node of touched) this.wake(node)
    if (this.catalog.apply(this.#deps.store.view(), changes)) this.#sendCatalogSoon()
  }

  wake(node: string): void {
    this.#streams.get(node)?.woken.resolve()
  }

  wakeAll(): void {
    for (const { woken } of this.#streams.values()) woken.resolve()
  }

  /** Workers delete the logs of a removed namespace, and follow its `blockMetadata`. */
  #followNamespaces(): void {
    const { store } = this.#deps
    if (store.onWrite === undefined) return
    let known = [...store.view().namespaces()]
    const compare = (): void => {
      const removed = known.filter(({ id, name }) => store.view().namespace(name)?.id !== id).map(({ id }) => id)
      known = [...store.view().namespaces()]
      for (const { feed, woken } of removed.length > 0 ? this.#streams.values() : []) {
        feed.removedNamespaces.push(...removed)
        woken.resolve()
      }
      if (this.catalog.readNamespaces(store.view())) this.#sendCatalogSoon()
    }
    this.#cleanups.push(store.onWrite(['namespace'], compare))
  }

  #followRoutedNetworks(): void {
    const { store } = this.#deps
    if (store.onWrite === undefined) return
    const isInUse = (): boolean => store.view().hasRoutedNetworks || store.view().routedNodes().length > 0
    let wasInUse = isInUse()
    const refresh = (): void => {
      if (!wasInUse && !isInUse()) return
      wasInUse = isInUse()
      for (const { feed } of this.#streams.values()) feed.isRoutedPlanStale = true
      this.#sendCatalogSoon()
    }
    this.#cleanups.push(store.onWrite(['network', 'node', 'routedNode', 'routedBlock'], refresh))
  }

  /** Begins with the catalog's first entry, so that a cluster without ports does not pay for the watch. */
  async #followPorts(): Promise<void> {
    if (this.#followsPorts || this.catalog.isEmpty) return
    this.#followsPorts = true
    const signal = this.#ending
    for await (const changes of this.#deps.watchEndpoints?.({ signal }) ?? [])
      for (const { next } of changes) if (next && !signal.aborted && this.catalog.setPorts(next)) this.#sendCatalogSoon()
  }

  #sendCatalogSoon(): void {
    void this.#followPorts()
    this.#cancelCatalog ??= this.#deps.clock.after(catalogBatchMs, () => {
      this.#cancelCatalog = undefined
      this.wakeAll()
    })
  }
}

function concernsManagers(change: Extract<RecordChange, { kind: 'node' }>): boolean {
  const next = change.type === 'set' ? change.object : undefined
  if (change.was?.role !== 'manager' && next?.role !== 'manager') return false
  // A stopped standby is left out of the list until it returns.
  const hasReturned = change.was?.state === 'down' && next?.state !== 'down'
  return hasReturned || change.was?.role !== next?.role || change.was?.address !== next?.address
}
