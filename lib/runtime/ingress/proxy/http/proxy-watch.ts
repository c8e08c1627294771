/** Tells the peer about load balancers that are not marked as trusted. */
import type { IncomingHttpHeaders } from 'node:http'
import type { RouteOptions } from '../../../../model/traffic/route-options.js'
import { treatsProxyAsClient, type UntrustedProxy } from '../../../../model/traffic/untrusted-proxy.js'
import type { RequestOrigin } from './messages.js'

/** Behind a balancer, every request would be reported. */
const pauseMs = 60_000

export class ProxyWatch {
  readonly #report: (proxy: UntrustedProxy) => void
  readonly #reportedMs = new WeakMap<RouteOptions, number>()

  constructor(report: (proxy: UntrustedProxy) => void) {
    this.#report = report
  }

  record(route: RouteOptions, service: string, { address, isTrusted }: RequestOrigin, headers: IncomingHttpHeaders): void {
    if (isTrusted || (route.allow ?? route.deny ?? route.rateLimit) === undefined) return
    if ((headers['x-forwarded-for'] ?? headers.forwarded ?? headers['x-real-ip']) === undefined) return
    const nowMs = performance.now()
    if (nowMs - (this.#reportedMs.get(route) ?? -pauseMs) < pauseMs || !treatsProxyAsClient(route, address)) return
    this.#reportedMs.set(route, nowMs)
    this.#report({ service, address })
  }
}
