/**
 * The part of the proxy that serves published ports. Every node listens on the ingress-mode ports of all services, as in Swarm's
 * routing mesh. It also listens on the host-mode ports that its own process tasks do not open themselves.
 */

import type { CatalogService } from '../../../model/traffic/catalog.js'
import { formatClaim, type Port, type PortClaim, type TaskPort } from '../../../model/traffic/port.js'
import { portRefOf } from '../../discovery/index.js'
import type { ServiceDestination } from '../destination.js'
import type { ProxyContext, ProxyPart } from './context.js'
import { forwardTcp, forwardWithHeader } from './forward-tcp.js'
import { forwardUdp } from './forward-udp.js'
import type { DesiredListener } from './listeners.js'

export interface PortBlocker {
  readonly port: number
  readonly why: string
}

interface Published {
  readonly claim: PortClaim
  readonly to: ServiceDestination
  readonly proxyProtocol?: Port['proxyProtocol']
}

const owner = 'published'

export class PublishedPorts implements ProxyPart {
  readonly #context: ProxyContext
  #published = new Map<string, Published>()

  constructor(context: ProxyContext) {
    this.#context = context
  }

  refresh(): void {
    const { catalog, listeners } = this.#context
    const all = [...this.#ofLocalTasks(), ...catalog.services().flatMap((service) => this.#ofService(service))]
    this.#published = new Map(all.map((each) => [formatClaim(each.claim), each]))
    const wanted = all.map((each) => this.#listenerFor(each))
    listeners.want(owner, wanted)
  }

  /** The first ingress port of the service that this node cannot open. */
  async findObstacle(id: string): Promise<PortBlocker | undefined> {
    const { catalog, listeners } = this.#context
    const service = catalog.service(id)
    for (const { claim } of service === undefined ? [] : this.#ofService(service)) {
      const status = await listeners.status(owner, claim)
      // A port may be published on an address that only another node has.
      if (status.state === 'failed' && status.code !== 'EADDRNOTAVAIL') return { port: claim.port, why: status.why }
    }
    return undefined
  }

  #ofService({ id: service, ports }: CatalogService): readonly Published[] {
    return ports
      .filter(({ mode, published }) => mode === 'ingress' && published !== undefined)
      .map((port) => ({
        claim: this.#claimOf(port),
        to: { service, port: portRefOf(port, ports), balance: port.balance },
        proxyProtocol: port.proxyProtocol,
      }))
  }

  #ofLocalTasks(): readonly Published[] {
    return [...this.#context.local.all].flatMap(([task, { service, ports }]) =>
      ports
        .filter(({ isProxied }) => isProxied)
        .map((port) => ({ claim: this.#claimOf(port), to: { service, task, port: portRefOf(port, ports) } })),
    )
  }

  #claimOf({ published = 0, protocol, address = this.#context.publishAddress() }: TaskPort): PortClaim {
    return { port: published, protocol, address }
  }

  #listenerFor({ claim, to, proxyProtocol }: Published): DesiredListener {
    // `isShared` marks an ingress port, which one peer serves for all peers of the cluster on this host. If the peer stays down,
    // the proxy may close a port for which `works` is false.
    return {
      ...claim,
      isShared: to.task === undefined,
      works: (isServed) => to.task !== undefined || isServed(to.service),
      onConnection: (client) =>
        proxyProtocol === undefined
          ? forwardTcp(this.#context, client, to)
          : void forwardWithHeader(this.#context, client, to, proxyProtocol),
      onSocket: (socket) => forwardUdp(this.#context, socket, () => this.#published.get(formatClaim(claim))?.to),
    }
  }
}
