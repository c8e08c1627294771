/** The objects that `cluster.namespace()` gives. Each namespace has leases of its own, which end when the peer or client stops. */
import type { Logger } from '../base/logger.js'
import type { Cluster } from '../contract/cluster.js'
import type { Replication } from '../contract/machines.js'
import { Coordinator } from '../coordination/index.js'
import type { HolderWorld } from '../coordination/world.js'
import { replicationOver } from '../machines/index.js'
import { clusterOver } from './cluster.js'
import { callerIn } from './namespaces.js'

export interface ApiWorld extends HolderWorld {
  readonly logger: Logger
}

export class NamespaceApis {
  readonly #world: ApiWorld
  readonly #made = new Map<string, { readonly api: Cluster & Replication; readonly coordinator: Coordinator }>()
  #isStopped = false

  constructor(world: ApiWorld) {
    this.#world = world
  }

  readonly get = (name: string): Cluster & Replication => this.#made.get(name)?.api ?? this.#make(name)

  /** As `Coordinator.stop`. */
  async stop(deserted?: AbortSignal): Promise<void> {
    this.#isStopped = true
    await Promise.all(Array.from(this.#made.values(), ({ coordinator }) => coordinator.stop(deserted)))
  }

  #make(name: string): Cluster & Replication {
    const { clock, logger, detour } = this.#world
    const caller = callerIn(name, this.#world.caller)
    const detourIn = () => {
      const other = detour?.()
      return other && callerIn(name, other)
    }
    const coordinator = new Coordinator({ ...this.#world, caller, ...(detour && { detour: detourIn }) })
    if (this.#isStopped) void coordinator.stop()
    const api = {
      ...clusterOver(caller, clock, (head) => coordinator.processLease(head), logger),
      ...coordinator.api,
      ...replicationOver({ caller, clock }, logger),
      namespace: this.get,
    }
    this.#made.set(name, { api, coordinator })
    return api
  }
}
