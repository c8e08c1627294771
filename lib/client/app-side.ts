/** The part of a peer or client that runs the app's code: the public calls, and the holders of locks, duties and jobs. */

import type { Cluster } from '../contract/cluster.js'
import type { Replication } from '../contract/machines.js'
import { Coordinator } from '../coordination/index.js'
import { callClockOf } from '../coordination/world.js'
import { replicationOver } from '../machines/index.js'
import { clusterOver } from './cluster.js'
import { CallQueue } from './connection/call-queue.js'
import { PutGatherer } from './connection/put-gatherer.js'
import { type ApiWorld, NamespaceApis } from './namespace-apis.js'

/** What a peer tells the holders of all namespaces. See `Coordinator`. */
export interface Holders {
  readonly hasLeaderWork: boolean
  leadsIn(term: number | undefined): void
  managerLost(): void
  finishJobs(withinMs: number): void
  stop(deserted?: AbortSignal): Promise<void>
}

export class AppSide implements Holders {
  readonly api: Cluster & Replication
  readonly onLeader: Coordinator['onLeader']
  readonly #coordinator: Coordinator
  readonly #namespaces: NamespaceApis

  constructor(world: ApiWorld) {
    const { logger, machines, refusesMachines } = world
    const clock = callClockOf(world)
    const caller = new CallQueue(new PutGatherer(world.caller, clock), clock)
    this.#coordinator = new Coordinator({ ...world, caller })
    this.#namespaces = new NamespaceApis({ ...world, caller })
    this.onLeader = this.#coordinator.onLeader
    this.api = {
      ...clusterOver(caller, clock, (head) => this.#coordinator.processLease(head), logger),
      ...this.#coordinator.api,
      ...replicationOver({ caller, clock, own: machines, refusesMachines }, logger),
      namespace: this.#namespaces.get,
    }
  }

  get hasLeaderWork(): boolean {
    return this.#coordinator.hasLeaderWork
  }

  leadsIn(term: number | undefined): void {
    this.#coordinator.leadsIn(term)
  }

  managerLost(): void {
    this.#coordinator.managerLost(this.#namespaces.coordinators())
  }

  finishJobs(withinMs: number): void {
    for (const each of [this.#coordinator, ...this.#namespaces.coordinators()]) void each.finishJobs(withinMs)
  }

  async stop(deserted?: AbortSignal): Promise<void> {
    await Promise.all([this.#coordinator.stop(deserted), this.#namespaces.stop(deserted)])
  }
}
