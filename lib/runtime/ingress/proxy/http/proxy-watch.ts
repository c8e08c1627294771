/**
 * Detects a load balancer in front of this node that is not configured as a trusted proxy, and reports it to the peer. Behind
 * one, a route's address lists and rate limit see the balancer's address instead of the client's.
 */
import type { IncomingHttpHeaders } from 'node:http'
import type { RouteOptions } from '../../../../model/traffic/route-options.js'
import { treatsProxyAsClient, type UntrustedProxy } from '../../../../model/traffic/untrusted-proxy.js'
import type { RequestOrigin } from './messages.js'

/** The minimum time between reports for a route. Behind a balancer, every request would otherwise be reported. */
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
