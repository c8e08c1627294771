/**
 * A peer's optional HTTP servers: the dashboard, and monitoring (/metrics, /livez, /readyz and /servingz). Their code is loaded
 * only if an option enables them.
 */

import type { Clock } from '../base/clock.js'
import { messageOf, SkeinError } from '../base/errors.js'
import type { FullManager } from '../features/manager-list.js'
import type { DashboardServer } from '../features/web/dashboard/server.js'
import type { HttpServer } from '../features/web/http-server.js'
import type { MetricValues } from '../features/web/monitoring/prometheus.js'
import { asksToOperate } from '../model/dashboard-options.js'
import { type DuplicatePeers, describeDuplicates } from '../model/nodes/duplicates.js'
import { allNamespaces } from '../model/tenants/namespace.js'
import type { Ingress } from '../runtime/ingress/index.js'
import { connect } from './client/connect.js'
import type { ResolvedPeerOptions } from './options.js'
import type { PeerPart } from './parts.js'
import { notReadyReasons } from './status/readiness.js'
import type { Dashboard, Peer } from './types.js'

interface WebDeps {
  readonly peer: Peer & { readonly failure: unknown }
  readonly options: Pick<ResolvedPeerOptions, 'dashboard' | 'monitoring' | 'httpPorts'>
  readonly clock: Clock
  manager(): FullManager | undefined
  ingress(): Ingress | undefined
  isStopping(): boolean
  /** Whether this peer is in contact with a leader. */
  isInContact(): boolean
  /** Second clusters, and clones of this manager, that were found at the join addresses. */
  readonly duplicates: DuplicatePeers
  /** Set while the peer runs in a worker thread and the app's event loop has been blocked for too long. */
  hangReason(): string | undefined
  isDiskStalled(): boolean
}

export class WebServers {
  readonly #deps: WebDeps
  #monitoring: HttpServer | undefined
  #dashboard: DashboardServer | undefined
  #hasStarted = false

  /** Starts early: probes are answered while the peer waits for a leader, and a busy port fails before it joins. */
  readonly monitoringPart: PeerPart = {
    name: 'monitoring',
    start: () => this.#serveMonitoring(),
    stop: () => this.#monitoring?.stop(),
  }
  /** May start early too, because no sign-in link can be created before `createPeer` resolves. */
  readonly dashboardPart: PeerPart = {
    name: 'dashboard',
    start: () => this.#serveDashboard(),
    stop: () => this.#dashboard?.stop(),
  }

  constructor(deps: WebDeps) {
    this.#deps = deps
  }

  peerStarted(): void {
    this.#hasStarted = true
  }

  get monitoring(): Peer['monitoring'] {
    return this.#monitoring && { address: this.#monitoring.address }
  }

  get dashboard(): Dashboard | undefined {
    const server = this.#dashboard
    if (server === undefined) return undefined
    const link: Dashboard['link'] = (o) => {
      const { role } = this.#deps.peer
      if (!asksToOperate(o)) return server.link('read')
      if (role === 'manager') return server.link('operate')
      const message = 'a worker’s key cannot operate the cluster; make this link on a manager'
      throw new SkeinError('ERR_SKEIN_FORBIDDEN', message, { role, verb: 'dashboard.link' })
    }
    return { address: server.address, url: server.url, link }
  }

  async #serveDashboard(): Promise<void> {
    const { options, peer, clock } = this.#deps
    if (options.dashboard === undefined) return
    const { serveDashboard } = await import('../features/web/dashboard/server.js')
    const { dashboard, httpPorts } = options
    this.#dashboard = await serveDashboard({ ...dashboard, cluster: peer.namespace(allNamespaces), clock, connect, httpPorts })
  }

  async #serveMonitoring(): Promise<void> {
    const { options, peer, manager, isStopping, isInContact, duplicates } = this.#deps
    if (options.monitoring === undefined) return
    const { serveMonitoring } = await import('../features/web/monitoring/server.js')
    const hang = (): string[] => [this.#deps.hangReason() ?? []].flat()
    this.#monitoring = await serveMonitoring(options.monitoring.listen, {
      metrics: () => this.#metrics(),
      notLiveReasons: () => (peer.live() ? hang() : [messageOf(peer.failure ?? 'the peer has stopped')]),
      notServingReasons: () => this.#notServingReasons(),
      notReadyReasons: () =>
        notReadyReasons({
          phase: isStopping() ? 'stopping' : this.#hasStarted ? 'running' : 'starting',
          isInContact: isInContact(),
          isDiskStalled: this.#deps.isDiskStalled(),
          status: this.#hasStarted ? peer.status() : manager()?.status(),
        }).concat(hang(), duplicates.failsReadiness ? describeDuplicates(duplicates.found).title : []),
    })
  }

  /**
   * The reasons that /servingz reports. A node keeps serving its last routes while the managers are unreachable, so only a node
   * without routes needs contact with the leader.
   */
  async #notServingReasons(): Promise<readonly string[]> {
    const ingress = this.#deps.ingress()
    if (this.#deps.isStopping()) return ['the peer is stopping']
    if (ingress === undefined) return ['the peer is starting']
    if (ingress.catalog.services().length > 0 || (this.#hasStarted && this.#deps.isInContact()))
      return await ingress.notServingReasons()
    return [this.#hasStarted ? 'the node has no routes, and no session with a leader' : 'the peer is starting']
  }

  async #metrics(): Promise<MetricValues> {
    const { peer, manager, clock } = this.#deps
    const { leaderMetrics } = await import('./status/cluster-metrics.js')
    const own = peer.leading ? manager() : undefined
    // A leader that loses its quorum must still report its own metrics.
    const ofCluster = own && (await leaderMetrics(peer.namespace(allNamespaces), own, clock).catch(() => undefined))
    return { ...peer.metrics(), ...ofCluster }
  }
}
