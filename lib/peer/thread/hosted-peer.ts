/**
 * Runs the real peer inside the worker thread (`thread: true`), and serves its methods, properties and events to the stand-in
 * that the app holds (`threaded-peer.ts`). The app "hangs" once its event loop has been blocked for `hangMs`.
 */
import type { LeaseHolders } from '../client/app-side.js'
import type { ApiDeps } from '../client/namespace-apis.js'
import { startPeer } from '../peer.js'
import type { RemoteApp } from '../running-peer.js'
import type { Peer, PeerEvents } from '../types.js'
import { type PeerState, requireStarted } from '../wiring/peer-state.js'
import type { FirstArgument } from './channel.js'
import type { ThreadHost } from './host.js'
import type { PeerProperties, PeerReadings, ThreadCalls } from './protocol.js'

/** The events that are forwarded to the app. `stall` is measured in the app's own thread. */
const forwarded = { leader: 0, role: 0, member: 0 } satisfies Record<Exclude<keyof PeerEvents, 'stall'>, 0>

/**
 * If this peer is elected while its app hangs, it hands leadership over after this long. With less, a cluster whose apps all hang
 * would do little but hold elections.
 */
const hungLeadMs = 5_000

export class HostedPeer implements RemoteApp, LeaseHolders {
  /** Whether the app has an `onLeader` callback. Known only after `stop`. */
  hasLeaderWork = false
  readonly #host: ThreadHost
  #state: PeerState | undefined
  #term: number | undefined
  #cancelHandOver: (() => void) | undefined

  constructor(host: ThreadHost) {
    this.#host = host
  }

  async start(
    { options, network }: FirstArgument<ThreadCalls['startPeer']>,
    signal: AbortSignal | undefined,
  ): Promise<PeerReadings> {
    const { channel, logger } = this.#host
    const inApp = (name: 'join' | 'passphrase') =>
      typeof options[name] === 'function' ? () => channel.call('run', name) as Promise<string> : options[name]
    const own = { ...options, logger, signal, ...('join' in options && { join: inApp('join') }), passphrase: inApp('passphrase') }
    const peer = await startPeer(network === undefined ? {} : (await import(network)).network, own, this)
    this.#host.hangObservers.add(() => this.#handOverIfHung())
    this.#serveMembers(peer)
    this.#serveEndpoints(peer, requireStarted(this.#state, 'peer'))
    return this.#readings(peer)
  }

  attach(deps: ApiDeps, state: PeerState): LeaseHolders {
    this.#state = state
    this.#host.serveCluster(deps)
    return this
  }

  hangReason(): string | undefined {
    return this.#host.hangReason
  }

  /** Tells the app the Raft term in which this peer leads, or undefined if it does not lead. */
  leadsIn(term: number | undefined): void {
    this.#term = term
    this.#host.urgent({ type: 'leads', term })
    this.#cancelHandOver?.()
    if (term !== undefined) this.#cancelHandOver = this.#state?.clock.after(hungLeadMs, () => this.#handOverIfHung())
  }

  managerLost(): void {
    if (this.#term !== undefined) for (const lease of this.#host.leases.values()) void lease.connectionBroke?.()
  }

  finishWork(timeoutMs: number | undefined): Promise<void> {
    return this.#unlessHung(this.#host.channel.notify('finishWork', timeoutMs))
  }

  async stop(quorumGone?: AbortSignal): Promise<void> {
    const host = this.#host
    this.hasLeaderWork = (await this.#unlessHung(host.channel.call('stopHolders', undefined, quorumGone))) ?? false
    host.loseLeases('the peer has stopped')
  }

  /** Waits for the app's work, unless the app hangs. */
  #unlessHung<T>(work: Promise<T>): Promise<T | undefined> {
    const hung = Promise.withResolvers<undefined>()
    this.#host.hangObservers.add(() => hung.resolve(undefined))
    if (this.#host.hangReason !== undefined) hung.resolve(undefined)
    return Promise.race([work, hung.promise])
  }

  /** A hung app cannot run its `onLeader` work, and no other peer will while this one leads. */
  #handOverIfHung(): void {
    if (this.#host.hangReason !== undefined) void this.#state?.usableManager?.handOver()
  }

  #serveMembers(peer: Peer): void {
    const { channel, outbox } = this.#host
    const withoutListeners = new Set(Object.keys(forwarded))
    channel.serve({
      stop: (o) => peer.stop(o),
      leave: (o) => peer.leave(o),
      ended: async () => ({ failure: await peer.ended, readings: this.#readings(peer) }),
      facts: () => this.#properties(peer),
      status: () => peer.status(),
      metrics: () => peer.metrics(),
      link: (o) => requireStarted(peer.dashboard, 'dashboard').link(o),
      listen(event) {
        if (withoutListeners.delete(event)) peer.on(event, (value: unknown) => outbox.push({ type: 'event', event, value }))
      },
    })
  }

  /**
   * Serves `peer.endpoints` and `peer.announce`. The app caches the endpoints and the catalog (the routes and reachable tasks),
   * so each change increments a counter in shared memory.
   */
  #serveEndpoints(peer: Peer, state: PeerState): void {
    const host = this.#host
    const { endpoints, networks } = state.theGossip()
    const { names } = requireStarted(state.ingress, 'ingress')
    const { catalog, silentNodes, openGateway, openAddress, countRequests } = names.clientsDeps
    const announced = new Map<string, Disposable>()
    catalog.observe(() => host.count('catalog'))
    for (const source of [catalog, networks, endpoints.announcements, state.membership])
      source?.observe(() => host.count('endpoints'))
    names.taskLeft = (task) => host.outbox.push({ type: 'task left', task })
    host.hangObservers.add(() => (endpoints.announcements.isWithheld = host.hangReason !== undefined))
    host.channel.serve({
      silentNodes,
      openGateway,
      openAddress,
      countRequests,
      catalog: () => catalog.snapshot(),
      endpoints: (filter) => endpoints.list(filter),
      watchEndpoints: ({ id, filter }, signal) => host.pump(id, endpoints.watch({ ...filter, signal }), signal),
      announce: ([name, addresses]) => void announced.set(name, peer.announce(name, addresses)),
      withdraw(name) {
        announced.get(name)?.[Symbol.dispose]()
        announced.delete(name)
      },
    })
  }

  #readings(peer: Peer): PeerReadings {
    return { facts: this.#properties(peer), status: peer.status(), metrics: peer.metrics() }
  }

  #properties(peer: Peer): PeerProperties {
    const { id, name, role, address, leading, monitoring, dashboard } = peer
    const mayLead = this.#state?.usableManager !== undefined
    return { id, name, role, address, leading, monitoring, dashboard, mayLead, isReady: peer.ready(), isLive: peer.live() }
  }
}
