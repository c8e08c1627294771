/**
 * The part of a peer or client that runs the app's code. It owns the public API objects and, for each namespace, the
 * `Coordinator` that runs the app's locks, singletons, cron jobs and queue workers under leases.
 */

import { awaitHostStop, type HandlerGroup } from '../../base/async/handler-group.js'
import type { Clock } from '../../base/clock.js'
import { pause } from '../../base/pause.js'
import { setImmediate } from '../../base/timers.js'
import { CallQueue } from '../../control/client/connection/call-queue.js'
import { WriteBatcher } from '../../control/client/connection/write-batcher.js'
import type { Coordinator } from '../../features/coordination/coordinator.js'
import { callClockOf } from '../../features/coordination/deps.js'
import type { Replication } from '../../protocol/contract/apps/machines.js'
import type { Client, Cluster } from '../../protocol/contract/cluster.js'
import { type ApiDeps, apiOver, NamespaceApis } from './namespace-apis.js'

/** How a peer notifies the coordinators of all namespaces about leadership, a lost manager and its own shutdown. */
export interface LeaseHolders {
  /** True if the app has registered an `onLeader` callback. */
  readonly hasLeaderWork: boolean
  /**
   * Reports the Raft term in which this peer leads, or undefined if it does not lead. This starts or stops the `onLeader`
   * callbacks.
   */
  leadsIn(term: number | undefined): void
  /** Reports a lost connection to a manager. */
  managerLost(): void
  /** The app's functions that a stop waits for. Absent if they run in another thread. */
  readonly handlers?: readonly HandlerGroup[]
  /**
   * Runs the app's last work, starts no more queue jobs or cron runs, and aborts what still runs after its time.
   * @param timeoutMs Replaces the default times.
   * @returns Resolves when the last work has ended, and never rejects. Undefined if there is none.
   */
  finishWork(timeoutMs: number | undefined): Promise<void> | undefined
  /**
   * Lets jobs and cron runs finish, aborts the remaining work, and ends the leases.
   * @param quorumGone Aborts when too few managers remain to respond, which cuts the wait short.
   */
  stop(quorumGone?: AbortSignal): Promise<void>
}

/** How long a stop waits for calls. Without a quorum, they would hold it up until their deadlines. */
const finishMs = 1_000
const pollIntervalMs = 5

export class AppSide implements LeaseHolders {
  readonly api: Cluster & Replication
  readonly onLeader: Coordinator['onLeader']
  readonly onStop: Coordinator['onStop']
  readonly #coordinator: Coordinator
  readonly #namespaces: NamespaceApis
  readonly #calls: CallQueue
  /** API objects add themselves here while they have something left to send, so that `finishCalls` waits for them. */
  readonly #busy = new Set<object>()
  readonly #clock: Clock

  constructor(deps: ApiDeps) {
    const clock = callClockOf(deps)
    const caller = new CallQueue(new WriteBatcher(deps.caller, clock), clock)
    this.#namespaces = new NamespaceApis({ ...deps, caller, busy: this.#busy })
    const { api, coordinator } = apiOver({ ...deps, caller, busy: this.#busy }, this.#namespaces.get)
    this.#calls = caller
    this.#clock = clock
    this.api = api
    this.onLeader = coordinator.onLeader
    this.onStop = coordinator.onStop
    this.#coordinator = coordinator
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

  get handlers(): readonly HandlerGroup[] {
    return [this.#coordinator, ...this.#namespaces.coordinators()].flatMap(({ handlers }) => handlers)
  }

  finishWork(timeoutMs: number | undefined): Promise<void> | undefined {
    for (const each of this.#namespaces.coordinators()) each.finishWork(timeoutMs)
    return this.#coordinator.finishWork(timeoutMs).lastWork
  }

  /**
   * Waits up to `finishMs` for pending calls and broadcasts. It first yields to the event loop, so that batched jobs have been
   * sent.
   */
  async finishCalls(signal: AbortSignal | undefined): Promise<void> {
    if (signal?.aborted) return
    const endMs = this.#clock.now() + finishMs
    await setImmediate()
    while (!this.#isIdle && this.#clock.now() < endMs) await pause(this.#clock, pollIntervalMs)
  }

  /**
   * Builds the public `Client` object.
   * @param close Stops this `AppSide`, and then closes the connections.
   */
  asClient(close: () => Promise<void>): Client {
    // `stop` may be used as a listener. It then receives a signal name or an event, neither of which has `timeoutMs`.
    const stop = (o?: { readonly timeoutMs?: number | undefined }): Promise<void> => {
      if (typeof o?.timeoutMs === 'number' && o.timeoutMs >= 0) void this.finishWork(o.timeoutMs)
      return awaitHostStop(close(), this.handlers)
    }
    return { ...this.api, onStop: this.onStop, stop, [Symbol.asyncDispose]: stop }
  }

  async stop(quorumGone?: AbortSignal): Promise<void> {
    // The last work is not cut short without a quorum, because it may write elsewhere.
    const lastWork = this.finishWork(undefined)
    if (lastWork !== undefined) await lastWork
    // Each coordinator is given the others, because work in one namespace may hold a lock of another.
    const together = [this.#coordinator, ...this.#namespaces.coordinators()]
    await Promise.all([this.#coordinator.stop(quorumGone, together), this.#namespaces.stop(quorumGone, together)])
  }

  get #isIdle(): boolean {
    return this.#calls.isIdle && this.#busy.size === 0
  }
}
