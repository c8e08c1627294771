/**
 * Builds and caches the public API objects that `cluster.namespace(name)` returns. Each has its own coordinator, which runs the
 * app's locks, singletons and cron jobs in that namespace, and renews their leases until the peer or client stops.
 */

import type { Logger } from '../../base/logger.js'
import { withCopiedInputs } from '../../control/client/boundary.js'
import { callsOver } from '../../control/client/calls.js'
import { coreMembers } from '../../control/client/cluster.js'
import { callerIn } from '../../control/client/namespaces.js'
import { coreNeeds, featureMembers } from '../../features/client-list.js'
import { Coordinator } from '../../features/coordination/coordinator.js'
import { callClockOf, type HolderDeps } from '../../features/coordination/deps.js'
import type { OwnMachines } from '../../features/machines/index.js'
import { OptionWarnings } from '../../model/option-warnings.js'
import type { KV } from '../../protocol/contract/apps/kv.js'
import type { Replication } from '../../protocol/contract/apps/machines.js'
import type { Cluster } from '../../protocol/contract/cluster.js'
import type { ControlCaller } from '../../protocol/contract/control.js'

export interface ApiDeps extends HolderDeps {
  readonly logger: Logger
  /** The replicated state machines that the app runs on this peer. Undefined for a client. */
  readonly machines?: OwnMachines
  readonly rejectsMachines?: boolean
  /** The public object of this peer. Undefined for a client. */
  readonly peer?: object
}

interface NamespaceApi {
  readonly api: Cluster & Replication
  readonly coordinator: Coordinator
}

/** Builds the public object of one namespace. A member that neither the core nor a feature supplies fails to compile here. */
export function apiOver(deps: ApiDeps, inNamespace: Cluster['namespace']): NamespaceApi {
  const { caller, logger, machines, rejectsMachines, namespace, busy } = deps
  const coordinator = new Coordinator(deps)
  const client = {
    ...callsOver(caller, callClockOf(deps), new OptionWarnings(logger)),
    logger,
    coordinator,
    own: machines,
    rejectsMachines,
    namespace,
    busy,
    get cluster(): Cluster {
      return api
    },
  }
  const api: NamespaceApi['api'] = { ...coreMembers(client, coreNeeds), ...featureMembers(client), namespace: inNamespace }
  return { api: withCopiedInputs(api), coordinator }
}

const names = new WeakMap<Cluster, string>()

/** The name with which `cluster.namespace()` gave this object. Undefined for a peer or client itself. */
export function namespaceOfApi(api: Cluster): string | undefined {
  return names.get(api)
}

/** Scopes all calls to `namespace`, including those over `detour`, the second route to the leader through another manager. */
export function depsIn(namespace: string, deps: ApiDeps): ApiDeps {
  const detour = () => {
    const other = deps.detour?.()
    return other && callerIn(namespace, other)
  }
  return { ...deps, namespace, caller: callerIn(namespace, deps.caller), detour }
}

/**
 * Caches the API objects weakly, so that a program may use any number of namespaces. An object stays alive while any of its
 * parts, leases or subscriptions does: each refers to the object's `caller`, which `#retainedBy` maps back to the object.
 */
export class NamespaceApis {
  readonly #deps: ApiDeps
  readonly #cache = new Map<string, WeakRef<NamespaceApi>>()
  readonly #retainedBy = new WeakMap<ControlCaller | Disposable, NamespaceApi>()
  /** The registrations of `kv.onLost`, which must outlast a time without leases. */
  readonly #listening = new Set<Disposable>()
  readonly #collected = new FinalizationRegistry<string>((name) => {
    if (this.#cache.get(name)?.deref() === undefined) this.#cache.delete(name)
  })
  #isStopped = false

  constructor(deps: ApiDeps) {
    this.#deps = deps
  }

  readonly get = (name: string): Cluster & Replication => this.#cache.get(name)?.deref()?.api ?? this.#make(name)

  coordinators(): readonly Coordinator[] {
    return [...this.#cache.values()].flatMap((ref) => ref.deref()?.coordinator ?? [])
  }

  /**
   * Ends the work and the leases of every namespace.
   * @param quorumGone Aborts when too few managers remain to respond.
   * @param together All coordinators that stop now. Their work may hold each other's locks.
   */
  async stop(quorumGone?: AbortSignal, together?: readonly Coordinator[]): Promise<void> {
    this.#isStopped = true
    await Promise.all(this.coordinators().map((coordinator) => coordinator.stop(quorumGone, together)))
  }

  #make(name: string): Cluster & Replication {
    const deps = depsIn(name, this.#deps)
    const { api: cluster, coordinator } = apiOver(deps, this.get)
    if (this.#isStopped) void coordinator.stop()
    const onLost: KV['onLost'] = (listener) => {
      const registration = cluster.kv.onLost(listener)
      this.#listening.add(registration)
      this.#retainedBy.set(registration, made)
      return { [Symbol.dispose]: () => void (this.#listening.delete(registration) && registration[Symbol.dispose]()) }
    }
    const api = { ...cluster, kv: { ...cluster.kv, onLost } }
    const made: NamespaceApi = { api, coordinator }
    names.set(api, name)
    // For the socket.io adapter, which may come from another copy of skein.
    Object.defineProperty(api, Symbol.for('skein.peer'), { value: this.#deps.peer })
    this.#cache.set(name, new WeakRef(made))
    this.#retainedBy.set(deps.caller, made)
    this.#collected.register(made, name)
    return api
  }
}
