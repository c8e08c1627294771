/**
 * The HTTP router in each node's proxy. It listens on the HTTP and HTTPS ports while any service has routes, and matches each
 * request to a route by host and path. It responds to ACME challenges, redirects to HTTPS and unmatched requests itself. Any
 * other request passes the route's options (steps), such as authentication or a rate limit, and then an `HttpExchange` forwards
 * it to a task.
 */

import { isIP } from 'node:net'
import { createSecureContext, type SecureContext } from 'node:tls'
import { messageOf } from '../../../../base/errors.js'
import { systemClock } from '../../../../base/system.js'
import { legacyPathStepText } from '../../../../model/legacy-text/path-step.js'
import type { CatalogService, CatalogVersion } from '../../../../model/traffic/catalog.js'
import type { ClosedPort } from '../../../../model/traffic/closed-port.js'
import { type HttpPorts, plainHost, type ResolvedRoute, RouteIndex, withoutPrefix } from '../../../../model/traffic/http-route.js'
import { type PortClaim, portsCollide, type ResolvedPort } from '../../../../model/traffic/port.js'
import type { ProxyContext, ProxyPart } from '../context.js'
import type { DesiredListener } from '../listeners.js'
import { AcmeChallenges } from './acme-challenges.js'
import type { Downstream } from './downstream.js'
import { type ExchangeDeps, type ExchangeRoute, HttpExchange } from './exchange.js'
import { forwardedClient } from './forwarded.js'
import { HttpFrontend } from './frontend.js'
import { IdlePool } from './idle-pool.js'
import { mayLeave, type RequestOrigin, type RequestTarget, readTarget, requestHeaders } from './messages.js'
import { accessRulesFor } from './options/other-spellings.js'
import { RateLimits } from './options/rate-limit.js'
import { stepsOf } from './options/steps.js'
import type { ProxyWatch } from './proxy-watch.js'
import { headerOf, RequestContext, type RouteStep, setHeader } from './request-context.js'
import type { RequestTrace } from './request-trace.js'
import { type Upstream, upstreamOf, upstreamOfVersion } from './versions.js'

type Scheme = keyof HttpPorts

interface RouteEntry extends ResolvedRoute, ExchangeRoute {
  readonly service: CatalogService
  readonly pem: string | undefined
  /** The route's options, as middleware that runs in order. */
  readonly steps: readonly RouteStep[]
  /** Made at the first handshake. */
  context?: SecureContext
}

const noTarget: RequestTarget = { authority: '', host: '', path: '', query: '' }

export class HttpRoutes implements ProxyPart {
  ports: HttpPorts = { http: 0, https: 0 }
  readonly #context: ProxyContext
  readonly #exchanges: ExchangeDeps
  readonly #trace: RequestTrace
  /** Reports load balancers in front of this node that are not configured as trusted proxies. */
  readonly #proxies: ProxyWatch
  readonly #rateLimits: RateLimits
  readonly #challenges = new AcmeChallenges(systemClock)
  #services: readonly CatalogService[] = []
  #index = new RouteIndex<RouteEntry>([])
  /** The hosts with a certificate that are IP addresses. */
  #addresses: readonly string[] = []
  #schemes: readonly Scheme[] = []
  #front: HttpFrontend | undefined

  constructor(context: ProxyContext, trace: RequestTrace, proxies: ProxyWatch) {
    this.#proxies = proxies
    this.#trace = trace
    this.#context = context
    this.#rateLimits = new RateLimits(context.counters)
    this.#exchanges = { ...context, pool: new IdlePool(context), copies: { usedBytes: 0 } }
  }

  refresh(): void {
    const services = this.#context.catalog.services().filter(({ routes }) => routes !== undefined)
    if (services.length !== this.#services.length || services.some((each, at) => each !== this.#services[at]))
      this.#rebuildIndex(services)
    const served = this.#schemes.filter((scheme) => this.closedReason(scheme) === undefined)
    this.#context.listeners.want(
      'http',
      served.map((scheme) => this.#listenerFor(scheme)),
    )
  }

  finish(): void {
    this.#front?.finish()
  }

  retire(): void {
    this.#front?.retire()
  }

  setChallenge(host: string, token: string, answer: string): void {
    this.#challenges.set(host, token, answer)
  }

  claimOf(scheme: Scheme): PortClaim {
    return { port: this.ports[scheme], protocol: 'tcp', address: this.#context.publishAddress() }
  }

  /**
   * Why this node does not try to listen for the scheme, if it does not. A service that publishes the same port takes precedence,
   * so a stack can bring its own reverse proxy.
   */
  closedReason(scheme: Scheme): string | undefined {
    const claim = this.claimOf(scheme)
    if (claim.port === 0) return `its --${scheme}-port is 0`
    if (!this.#schemes.includes(scheme))
      return scheme === 'http' ? 'no service has a route' : 'no route has a certificate; set tls'
    const takes = (port: ResolvedPort): boolean => portsCollide({ ...port, port: port.published ?? 0 }, claim)
    const holder = this.#context.catalog.services().find(({ ports }) => ports.some(takes))
    const service = holder?.namespace === undefined ? holder?.name : holder.id
    return service && legacyPathStepText({ code: 'published-port', port: claim.port, service })
  }

  /** The ports that routes need, and that this node does not try to open. */
  unopened(): readonly ClosedPort[] {
    return this.#schemes.flatMap((name) => {
      const why = this.closedReason(name)
      return why === undefined ? [] : { name, why, isIntended: true }
    })
  }

  /** Why this node has no port for the routes. Undefined if it has one, or if there are no routes. */
  unservedReason(): string | undefined {
    const reasons = this.#schemes.map((scheme) => this.closedReason(scheme))
    return reasons.length === 0 || reasons.includes(undefined) ? undefined : `the node serves no HTTP routes: ${reasons[0]}`
  }

  #rebuildIndex(services: readonly CatalogService[]): void {
    const entries = services.flatMap((service) => this.#entriesOf(service))
    this.#rateLimits.keepOnly(services)
    this.#services = services
    this.#index = new RouteIndex(entries)
    this.#addresses = entries.filter(({ host, pem }) => pem !== undefined && isIP(host) !== 0).map(({ host }) => host)
    this.#front?.forgetCertificates()
    this.#schemes = entries.length === 0 ? [] : entries.some(({ tls }) => tls) ? ['http', 'https'] : ['http']
  }

  #entriesOf(service: CatalogService): readonly RouteEntry[] {
    const { id, ports, routes = [], certificates = [] } = service
    const steps = stepsOf(service, this.#context, this.#rateLimits)
    return routes.map((route, index) => {
      const upstream = upstreamOf(route, ports)
      const entry: RouteEntry = {
        ...route,
        service,
        upstream,
        pem: certificates.find(({ hosts }) => hosts.includes(route.host))?.pem,
        steps: steps[index] as readonly RouteStep[],
        to: { service: id, port: upstream.port, balance: ports[route.portIndex]?.balance },
        upstreamFor: (target, version) => this.#upstreamFor(entry, target, version),
      }
      return entry
    })
  }

  /**
   * The forwarding settings for a task of this version. Undefined if the route has gained an access rule while the request waited
   * for a task, for example in a rollback to a version with authentication.
   */
  #upstreamFor(entry: RouteEntry, target: RequestTarget, version: number | undefined): Upstream | undefined {
    const service = this.#context.catalog.service(entry.service.id) ?? entry.service
    if (service === entry.service) return upstreamOfVersion(service, version, target) ?? entry.upstream
    const passed = accessRulesFor(entry.service.routes ?? [], target)
    if (accessRulesFor(service.routes ?? [], target).some((rule) => !passed.includes(rule))) return undefined
    const route = new RouteIndex(service.routes ?? []).find(target.host, target.path)
    return upstreamOfVersion(service, version, target) ?? (route ? upstreamOf(route, service.ports) : entry.upstream)
  }

  #listenerFor(scheme: Scheme): DesiredListener {
    this.#front ??= new HttpFrontend({
      counters: this.#context.counters,
      certificateFor: (host) =>
        this.#certifiedEntry(plainHost(host))?.context ?? this.#challenges.placeholderFor(plainHost(host)),
      certificateAt: (local) => this.#certifiedEntry(this.#hostAt(local))?.pem,
      offersHttp2: (host) => this.#offersHttp2(isIP(host) === 0 ? plainHost(host) : this.#hostAt(host)),
      isTrusted: this.#context.isTrusted,
      serve: (downstream, origin) => this.#serve(downstream, origin),
    })
    // `isShared` marks a public port. If the peer stays down, the proxy may close a port for which `works` is false, so that
    // clients try another node.
    return {
      ...this.claimOf(scheme),
      isShared: true,
      onConnection: (client) => void this.#front?.accept(client, scheme),
      works: (isServed) => this.#services.some(({ id, routes }) => isServed(id) || routes?.some(this.#redirectsOutside)),
      dismissClients: () => this.#front?.dismissClients(),
    }
  }

  /** A redirect needs no task, unless it leads to another route of the cluster. */
  readonly #redirectsOutside = ({ redirectTo = '' }: ResolvedRoute): boolean =>
    URL.canParse(redirectTo) && this.#index.ofHost(new URL(redirectTo).hostname).length === 0

  /**
   * The route host for a client without SNI. Behind NAT, the local address is not the one that the client used, so this falls
   * back on the first IP address with a certificate.
   */
  #hostAt(local: string): string {
    return this.#addresses.includes(local) ? local : (this.#addresses[0] ?? '*')
  }

  /**
   * One route with `http2: false` disables HTTP/2 for its whole host, because the protocol is negotiated before any path is
   * known. A wildcard's setting does not apply to a host with routes of its own.
   */
  #offersHttp2(host: string): boolean {
    const entries = this.#index.ofHost(host)
    return !entries.some((entry) => entry.http2 === false && entry.host === entries[0]?.host)
  }

  #certifiedEntry(host: string): RouteEntry | undefined {
    const entry = this.#index.ofHost(host).find(({ pem }) => pem !== undefined)
    try {
      if (entry !== undefined) entry.context ??= createSecureContext({ cert: entry.pem, key: entry.pem })
    } catch {
      this.#context.counters.add('unusable_certificates') // this node's OpenSSL may be stricter than the leader's
    }
    return entry?.context && entry
  }

  #serve(downstream: Downstream, connection: RequestOrigin): void {
    const { counters, isTrusted } = this.#context
    const origin = forwardedClient(downstream.head.headers, connection, isTrusted)
    const target = readTarget(downstream.head)
    const entry = target && this.#index.find(target.host, target.path)
    const challenge = target && this.#challenges.get(target.host)
    const request = new RequestContext(downstream, target ?? noTarget, origin, this.#ended)
    request.service = entry?.to.service
    counters.add('requests')
    if (entry !== undefined) this.#proxies.record(entry, entry.service.id, connection, downstream.head.headers)
    if (target === undefined || (entry !== undefined && mayLeaveRoute(entry, target))) {
      const cause = 'the host or path of the request is malformed'
      counters.add('malformed_requests')
      request.respond(400, { cause, body: `${cause}\n`, headers: ['Connection', 'close'] })
    } else if (challenge?.path === target.path) {
      request.respond(200, { cause: 'an ACME challenge', body: challenge.answer })
    } else if (entry === undefined) {
      const cause = 'no route matches this host and path'
      counters.add('unrouted_requests')
      // The client has reused another host's connection. After 421 it connects anew, perhaps to another server (RFC 9110 §15.5.20).
      const isMisdirected = (origin.serverName ?? target.host) !== target.host && this.#index.ofHost(target.host).length === 0
      request.respond(isMisdirected ? 421 : 404, { cause, body: `${cause}\n` })
    } else if ((origin.serverName ?? target.host) !== target.host && !this.#offersHttp2(target.host)) {
      request.respond(421, { cause: 'the host has HTTP/2 turned off, and the connection was made for another host' })
    } else if (origin.scheme === 'http' && this.#index.redirects(target.host, entry)) {
      request.respond(308, { cause: 'the route redirects to HTTPS', headers: ['Location', this.#secureUrl(target)] })
    } else {
      const { prefix } = entry.upstream
      request.path = withoutPrefix(target.path, prefix) + target.query
      request.headers = requestHeaders(downstream.head, target, origin)
      request.headers.push('X-Request-Id', request.id)
      if (prefix !== '')
        setHeader(request.headers, 'X-Forwarded-Prefix', (headerOf(request.headers, 'x-forwarded-prefix') ?? '') + prefix)
      void this.#runStepsAndForward(request, entry)
    }
  }

  async #runStepsAndForward(request: RequestContext, entry: RouteEntry): Promise<void> {
    try {
      for (const step of entry.steps) {
        await step(request)
        if (request.hasResponse || request.isClosed) return
      }
      new HttpExchange(this.#exchanges, request, entry).start()
    } catch (error) {
      request.respond(500, { cause: `an option of the route failed: ${messageOf(error)}`, body: 'the proxy failed\n' })
    }
  }

  /** Called once for every request, at its end. */
  readonly #ended = (request: RequestContext): void => {
    this.#trace.record(request)
    const { canaries, traffic } = this.#context.dialer
    // A redirect, or a rejection by an access rule, is no load on the service. A failure of the route's options counts as an
    // error of the service.
    if (request.service === undefined || (!request.isDialled && request.status < 500)) return
    if (!request.isDialled) traffic.arrived(request.service)
    traffic.ended(request.service, request)
    if (request.task === undefined) return
    traffic.ended(request.task, request)
    // Count the response towards the verdict on a canary (a task that tries a new version). Skip a request that the task refused
    // unread, and a stream that was counted when it began, unless it then failed.
    if (!request.isRefused && (!request.isCounted || request.isBrokenOff)) canaries.countResponse(request.task, request)
  }

  /** A client that named no port came through port 80, so it is sent to port 443 even if a router maps both to other ports. */
  #secureUrl({ authority, host, path, query }: RequestTarget): string {
    const isUsual = this.ports.https === 443 || (this.ports.http !== 80 && !/:\d+$/.test(authority))
    return `https://${host}${isUsual ? '' : `:${this.ports.https}`}${path}${query}`
  }
}

/**
 * Whether an escaped `../` could take the request outside its route's path prefix. Earlier versions of the service are checked
 * too, because they may route a longer prefix.
 */
function mayLeaveRoute({ path, service }: RouteEntry, target: RequestTarget): boolean {
  const leaves = ({ version }: CatalogVersion) => mayLeave(upstreamOfVersion(service, version, target)?.path ?? '/', target.path)
  return mayLeave(path, target.path) || service.versions?.some(leaves) === true
}
