import type { NodeRole } from '../model/nodes/node.js'
import { invalidOption } from '../model/options.js'
import type { Replication } from '../protocol/contract/apps/machines.js'
import type { Call } from '../protocol/contract/call.js'
import type { Cluster } from '../protocol/contract/cluster.js'
import type { AppSide } from './client/app-side.js'
import type { PeerEvents } from './types.js'

export interface ClusterAccessors extends Cluster, Replication {}

/**
 * The base class of peers with and without a worker thread. It exposes the cluster API (`services`, `kv` and so on) through
 * getters, so that logging a peer prints none of them.
 */
// biome-ignore lint/suspicious/noUnsafeDeclarationMerging: `forward` defines the members of the interface
export abstract class ClusterAccessors {
  readonly #app: () => AppSide

  constructor(app: () => AppSide) {
    this.#app = app
  }

  /** Gives all peers a getter for each member of the API. */
  protected static forward({ api }: AppSide): void {
    for (const name of Object.keys(api) as (keyof typeof api)[]) {
      if (Object.hasOwn(ClusterAccessors.prototype, name)) continue
      Object.defineProperty(ClusterAccessors.prototype, name, {
        configurable: true,
        get(this: ClusterAccessors) {
          return this.#app().api[name]
        },
      })
    }
  }

  get onLeader() {
    return this.#app().onLeader
  }

  get onStop() {
    return this.#app().onStop
  }

  abstract on<E extends keyof PeerEvents>(event: E, listener: (...args: PeerEvents[E]) => void): this
  abstract off<E extends keyof PeerEvents>(event: E, listener: (...args: PeerEvents[E]) => void): this

  once<E extends keyof PeerEvents>(event: E, listener: (...args: PeerEvents[E]) => void): this {
    if (typeof listener !== 'function') throw invalidOption('listener', 'peer.once: listener: expected a function', undefined)
    const first = (...args: PeerEvents[E]): unknown => {
      this.off(event, first)
      return listener(...args)
    }
    // Node's `off` finds a wrapper by its property `listener`.
    return this.on(event, Object.assign(first, { listener }))
  }

  invite(role: NodeRole, o?: Call): Promise<string> {
    return this.#app().api.invite(role, o)
  }
}
