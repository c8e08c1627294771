/** Tracks which nodes belong to which networks, incrementally from a manager's replicated tables. */
import { isTerminal, type Task } from '../../model/tasks/task.js'
import type { StoreView } from '../../protocol/store/view.js'
import type { RecordChange } from '../../protocol/store/watch/changes.js'

type Networks = readonly { readonly id: string }[]

/** The clock and time window for `hasLeftLately`. */
export interface RecentWindow {
  nowMs(): number
  readonly forMs: number
}

/** A node belongs to a network exactly while it is assigned an unfinished task on that network. */
export class NetworkAttachments {
  /** The networks of each attached task, by handle. They outlive its spec, which may be deleted together with the task. */
  readonly #byTask = new Map<number, Networks>()
  /** Network → node → number of tasks. */
  readonly #counts = new Map<string, Map<string, number>>()
  /** Network and node → when the node left, oldest first. Entries expire after `RecentWindow.forMs`. */
  readonly #departures = new Map<string, number>()
  readonly #recentWindow: RecentWindow

  constructor(lately: RecentWindow) {
    this.#recentWindow = lately
  }

  has(network: string, node: string): boolean {
    return this.#counts.get(network)?.has(node) ?? false
  }

  /** Whether a node was seen to leave a network a short while ago. */
  hasLeftLately(network: string, node: string): boolean {
    const { nowMs, forMs } = this.#recentWindow
    const leftAtMs = this.#departures.get(departureKey(network, node))
    return leftAtMs !== undefined && nowMs() - leftAtMs < forMs
  }

  /** The networks that have a node. */
  networks(): Iterable<string> {
    return this.#counts.keys()
  }

  nodes(network: string): Iterable<string> {
    return this.#counts.get(network)?.keys() ?? []
  }

  /** Rebuilds the index from `view`. */
  reset(view: StoreView): void {
    this.#byTask.clear()
    this.#counts.clear()
    this.#departures.clear()
    for (const task of view.tasks()) this.#put(view, task, true)
  }

  /** Applies the changes. Returns true if a node joined or left a network. */
  follow(view: StoreView, changes: readonly RecordChange[]): boolean {
    let hasChanged = false
    for (const change of changes) {
      if (change.kind !== 'task') continue
      if (this.#put(view, change.type === 'set' ? change.object : change.was, change.type === 'set')) hasChanged = true
    }
    return hasChanged
  }

  #put(view: StoreView, { handle, node, observed, service, specVersion }: Task, exists: boolean): boolean {
    const was = this.#byTask.get(handle)
    // A task's node and spec never change, so its attachment can only appear or disappear.
    if (node === undefined || (was !== undefined) === (exists && !isTerminal(observed))) return false
    const networks = was ?? view.spec(service, specVersion)?.task.networks ?? []
    if (was === undefined) this.#byTask.set(handle, networks)
    else this.#byTask.delete(handle)
    return networks.map(({ id }) => this.#count(id, node, was === undefined ? 1 : -1)).includes(true)
  }

  #count(network: string, node: string, by: 1 | -1): boolean {
    const nodes = this.#counts.get(network) ?? new Map<string, number>()
    const before = nodes.get(node) ?? 0
    const now = before + by
    if (now === 0) {
      nodes.delete(node)
      this.#recordDeparture(network, node)
    } else nodes.set(node, now)
    if (nodes.size === 0) this.#counts.delete(network)
    else this.#counts.set(network, nodes)
    return before === 0 || now === 0
  }

  #recordDeparture(network: string, node: string): void {
    const { nowMs, forMs } = this.#recentWindow
    const atMs = nowMs()
    for (const [parting, leftAtMs] of this.#departures) {
      if (atMs - leftAtMs < forMs) break
      this.#departures.delete(parting)
    }
    const parting = departureKey(network, node)
    this.#departures.delete(parting)
    this.#departures.set(parting, atMs)
  }
}

function departureKey(network: string, node: string): string {
  return `${network} ${node}`
}
