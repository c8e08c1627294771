/**
 * Converts the Traefik router labels of a Compose service to routes of skein's own proxy, and reports labels that have no effect.
 *
 * The conversion must never expose what Traefik would protect. A "guard" is an option that restricts access, such as
 * authentication or an IP allow list. If a router may be private, or its guard cannot be converted, its routes are withheld,
 * along with any wider route of the service that would serve the same requests.
 */

import type { Place } from '../../../../model/stacks/note.js'
import { hostPatterns, isBelow, pathForm, type Route, routeKey, sharesHost } from '../../../../model/traffic/http-route.js'
import { isRestricted, type RouteOptions } from '../../../../model/traffic/route-options.js'
import { type Diagnostics, emptyDiagnostics, recordError, reportNoEffect, reportWithheldRoutes, warnAt } from '../diagnostics.js'
import { omitUndefined, unlessEmpty } from '../readers.js'
import type { FileService } from '../service/service.js'
import { OverBudgetError } from '../source/budget.js'
import { publicEntryPoints, withEntryGuards } from './entry-points.js'
import { isOff, itemsOf, labelsOf, parseRule, type TraefikLabel, type TraefikLabels } from './traefik-labels.js'
import { type Middleware, type Middlewares, mergeRouteOptions, routeOptionsError } from './traefik-middlewares.js'
import { middlewareKinds, stickyOf, TraefikSettings } from './traefik-options.js'

const routerLabel = /^(traefik\.http\.routers\.[^.]+)\./
const portLabel = /^traefik\.http\.services\.([^.]+)\.loadbalancer\.server\.port$/
const serviceLabel = /^traefik\.http\.services\.([^.]+)\./
const knownScheme = /^traefik\.http\.services\.[^.]+\.loadbalancer\.server\.scheme=h2c$/
const otherKnownLabel =
  /^traefik\.(?:enable|http\.routers\.[^.]+\.(?:rule|service|middlewares|entrypoints|tls|tls\.certresolver|tls\.options)|http\.services\.[^.]+\.loadbalancer\.sticky(?:\.cookie(?:\.(?:name|maxage|secure|httponly|samesite|domain))?)?)$/
const secureEntryPoint = /^(?:websecure|https)$/i
/** A placeholder for an unknown path. Every route is assumed to match it. */
const anyPath = '*'
/**
 * Limits the combinations of hosts, paths and prefixes, because each is compared with all the others. A service may end up with
 * at most 100 routes.
 */
const matchesMax = 1_000

/** Why a router's routes are withheld, even if its rule can be converted. */
interface Restriction {
  readonly location: Place
  readonly why: string
  /** The requests that no other router of the service may serve either. */
  readonly guarded: readonly Route[]
}

interface Router {
  readonly name: string
  readonly routes: readonly Route[]
  readonly restriction: Restriction | undefined
  /** The label that makes the router send every client to HTTPS, so that it serves nothing itself. */
  readonly redirect: Place | undefined
  readonly priority: number
  /** Its options that restrict access, and the requests to which Traefik applies them. */
  readonly guard: { readonly location: Place; readonly options: RouteOptions; readonly matches: readonly Route[] } | undefined
}

interface RouterContext {
  readonly labels: TraefikLabels
  readonly diagnostics: Diagnostics
  readonly count: Count
  /** The middlewares of a router, in its order. */
  used(router: string): readonly Middleware[]
}

/** Adds to the number of matches that the labels of one service describe. */
type Count = (matches: number, location: Place) => void

export function traefikRoutes(
  service: FileService,
  middlewares: Middlewares,
  diagnostics: Diagnostics,
): readonly Route[] | undefined {
  const written = labelsOf(service)
  if (isOff(written.get('traefik.enable'))) return undefined
  // Traefik's own labels describe its dashboard, which it serves itself.
  if (/(?:^|\/)traefik(?:[:@]|$)/.test(service.declared.image ?? '')) return undefined
  const names = [...new Set([...written.keys()].flatMap((name) => routerLabel.exec(name)?.[1] ?? []))]
  const labels = withEntryGuards(written, names, middlewares.entrySettings, (label) =>
    middlewares.listed(label, service).some(({ blocker, options }) => blocker !== undefined || isRestricted(options)),
  )
  const used = (router: string) => middlewares.listed(labels.get(`${router}.middlewares`), service)
  const read = (collector: Diagnostics): readonly Router[] => {
    const reading = { labels, diagnostics: collector, used, count: counter() }
    return withGuardsInherited(withRedirectsRestricted(names.map((name) => readRouter(service, name, reading))))
  }
  // One unknown guard stops all routes of the service, because another router may cover the same requests.
  for (const name of names) {
    const uses = labels.get(`${name}.middlewares`)
    const blocker = used(name).find((each) => each.blocker)?.blocker
    if (uses === undefined || blocker === undefined) continue
    const { all } = mergeRouters(read(emptyDiagnostics()))
    const message = `no routes are made, because ${blocker}; write \`x-skein-routes\``
    reportWithheldRoutes(uses.location, message, { keys: all.map(routeKey), routes: all }, diagnostics)
    return undefined
  }
  for (const [name, { location, value }] of labels)
    if (!portLabel.test(name) && !otherKnownLabel.test(name) && !isKnownMiddleware(name) && !knownScheme.test(`${name}=${value}`))
      reportNoEffect(location, 'routes do not use this Traefik label; see `x-skein-routes`', diagnostics)
  const routers = read(diagnostics)
  const { all, conflicts } = mergeRouters(routers)
  const withheld = new Set<string>()
  for (const { restriction, routes } of [...routers, ...conflicts]) {
    if (restriction === undefined) continue
    // If a guarded route is not made, no wider route may take its requests.
    const own = new Set(routes.map(routeKey))
    const closed = [...restriction.guarded, ...all.filter((route) => own.has(routeKey(route)) && isRestricted(route))]
    const covering = all.filter((route) => closed.some((guarded) => covers(route, guarded)))
    const keys = [...new Set([...routes, ...covering].map(routeKey))]
    for (const key of keys) withheld.add(key)
    const message = `${restriction.why}, so no route is made${keys.length > 0 ? ` for ${keys.join(', ')}` : ''}; write \`x-skein-routes\``
    reportWithheldRoutes(restriction.location, message, { keys, routes: all }, diagnostics)
  }
  const open = all.filter((route) => !withheld.has(routeKey(route)))
  for (const router of routers) warnOfClearText(labels, router, open, diagnostics)
  return unlessEmpty(open)
}

function counter(): Count {
  let total = 0
  return (matches, location) => {
    total += matches
    if (total > matchesMax)
      throw new OverBudgetError(
        location,
        `the labels combine more than ${matchesMax} hosts, paths and prefixes; write \`x-skein-routes\``,
      )
  }
}

/** `Middlewares` reports the settings of these that have no effect. */
function isKnownMiddleware(label: string): boolean {
  return label.startsWith('traefik.http.middlewares.') && Object.hasOwn(middlewareKinds, label.split('.')[4] ?? '')
}

function readRouter(service: FileService, name: string, reading: RouterContext): Router {
  const { labels, diagnostics, count } = reading
  const middlewares = reading.used(name)
  const options = optionsOf(reading, name)
  const hasGuard = middlewares.some((each) => isRestricted(each.options))
  const rule = labels.get(`${name}.rule`)
  const matches = rule && parseRule(rule.value, (routes) => count(routes, rule.location))
  const port = portOf(labels, name)
  const blocker =
    matches === undefined ? 'only rules of Host and PathPrefix become routes' : blockerOf(service, labels, name, port)
  if (rule !== undefined && blocker !== undefined)
    reportNoEffect(rule.location, `${blocker}; write \`x-skein-routes\``, diagnostics)
  const routes = (blocker === undefined ? (matches ?? []) : []).map((match): Route => {
    const isAcme = labels.has(`${name}.tls.certresolver`) && /^[^*]*[a-z]$/.test(match.host ?? '')
    // Traefik's `PathPrefix` compares text, so its guard for `/admin` also covers `/administrator`.
    const guardPrefix = (hasGuard && /[^/]$/.test(match.path ?? '/')) || undefined
    return {
      ...match,
      ...options,
      ...omitUndefined({
        guardPrefix,
        port,
        h2c: speaksH2c(labels, name) || undefined,
        tls: isAcme ? ('acme' as const) : undefined,
      }),
    }
  })
  const stripped = withPrefixesStripped(middlewares, routes, count)
  const uses = labels.get(`${name}.middlewares`)
  // A rule that cannot be read may match any request.
  const requests = matches ?? [{ path: anyPath }]
  const why = [
    stripped === undefined && 'a route can remove only its whole path, and this middleware removes something else',
    options === undefined && 'a route has only one access rule of each kind, and one rate limit',
    hasGuard && blocker !== undefined && 'this router has access rules, but cannot be converted to a route',
  ].find((each) => each !== false)
  const { allow, rateLimit, basicAuth, forwardAuth } = options ?? {}
  const priority = Number(labels.get(`${name}.priority`)?.value) || (rule?.value.length ?? 0)
  const redirect = redirectOf(labels, name, middlewares)
  return {
    name,
    routes: stripped ?? routes,
    restriction:
      privacyRestrictionOf(labels, name, requests, redirect) ??
      (uses && why ? { location: uses.location, why, guarded: hasGuard ? requests : [] } : undefined),
    redirect,
    priority,
    guard:
      uses && hasGuard
        ? {
            location: uses.location,
            options: omitUndefined({ allow, rateLimit, basicAuth, forwardAuth }),
            matches: matches ?? [],
          }
        : undefined,
  }
}

/** The label by which the router asks for TLS. */
function tlsOf(labels: TraefikLabels, router: string): TraefikLabel | undefined {
  const tls = labels.get(`${router}.tls`)
  return (isOff(tls) ? undefined : tls) ?? labels.get(`${router}.tls.certresolver`)
}

function redirectOf(labels: TraefikLabels, router: string, middlewares: readonly Middleware[]): Place | undefined {
  const uses = labels.get(`${router}.middlewares`)
  const redirects = middlewares.some((each) => each.labels.has('redirectscheme.scheme'))
  const isSecure = itemsOf(labels.get(`${router}.entrypoints`)).some((name) => secureEntryPoint.test(name))
  return redirects && tlsOf(labels, router) === undefined && !isSecure ? uses?.location : undefined
}

/**
 * A router that redirects to HTTPS often has a wider rule than the router that serves, and the extra requests must not become
 * public. If all routers redirect, TLS is terminated in front of Traefik, and they do serve requests.
 */
function withRedirectsRestricted(routers: readonly Router[]): readonly Router[] {
  const serving = routers.filter(({ redirect }) => redirect === undefined)
  if (serving.length === 0) return routers
  const served = new Set(serving.flatMap(({ routes }) => routes.map(routeKey)))
  return routers.map((router) => {
    const routes = router.routes.filter((route) => !served.has(routeKey(route)))
    if (router.redirect === undefined || router.restriction !== undefined || routes.length === 0) return router
    return {
      ...router,
      routes,
      restriction: { location: router.redirect, why: 'this router only redirects to HTTPS', guarded: [] },
    }
  })
}

function privacyRestrictionOf(
  labels: TraefikLabels,
  router: string,
  matches: readonly Route[],
  redirect: Place | undefined,
): Restriction | undefined {
  const options = labels.get(`${router}.tls.options`)
  // Traefik applies TLS options in the handshake, so they guard every path of the host.
  if (options !== undefined) {
    const guarded = matches.map((match) => ({ ...match, path: anyPath }))
    return { location: options.location, why: 'TLS options may demand a client certificate', guarded }
  }
  // A router to `noop@internal` is the usual way to close one path of a service, unless the router redirects.
  const service = labels.get(`${router}.service`)
  const closed = matches.filter(({ path = '/' }) => path !== '/')
  if (service !== undefined && leadsElsewhere(labels, service) && closed.length > 0 && redirect === undefined)
    return { location: service.location, why: 'this router keeps requests from the service', guarded: closed }
  const entryPoints = labels.get(`${router}.entrypoints`)
  const other = itemsOf(entryPoints).find((name) => !publicEntryPoints.includes(name.toLowerCase()))
  if (entryPoints === undefined || other === undefined) return undefined
  const why = `entry point ${other} may be private (only ${publicEntryPoints.join(', ')} count as public)`
  return { location: entryPoints.location, why, guarded: matches }
}

/**
 * Whether a router sends its requests somewhere other than the labelled container. An `@file` service is unknown, and is taken to
 * be the container only if all routers name it.
 */
function leadsElsewhere(labels: TraefikLabels, { value }: TraefikLabel): boolean {
  if (!value.endsWith('@file')) return value === 'noop@internal'
  const routers = [...labels.keys()].flatMap((name) => routerLabel.exec(name)?.[1] ?? [])
  return routers.some((router) => labels.get(`${router}.service`)?.value !== value)
}

/** Whether the route would serve requests that the guarded rule matches. A route below the guarded path is public on purpose. */
function covers({ host = '*', path = '/' }: Route, { host: guardedHost = '*', path: guardedPath = '/' }: Route): boolean {
  return sharesHost(host, guardedHost) && (guardedPath === anyPath || isBelow(guardedPath, plainPath(path)))
}

/** Stacks often have one router for HTTP and one for HTTPS, with the same rule. The route gets the guards of both. */
function mergeRouters(routers: readonly Router[]): { readonly all: readonly Route[]; readonly conflicts: readonly Router[] } {
  const byKey = new Map<string, Route>()
  const conflicts: Router[] = []
  for (const router of routers)
    for (const route of router.routes) {
      const both = mergeRouteOptions(byKey.get(routeKey(route)) ?? {}, route)
      if (both !== undefined) byKey.set(routeKey(route), both)
      else if (router.guard !== undefined) {
        const why = 'another router applies different access rules to the same requests'
        conflicts.push({ ...router, routes: [route], restriction: { location: router.guard.location, why, guarded: [route] } })
      }
    }
  return { all: [...byKey.values()], conflicts }
}

/**
 * skein picks the route with the longest path, and Traefik the router with the highest priority. A route therefore inherits the
 * guards of the routers that Traefik would prefer to its own.
 */
function withGuardsInherited(routers: readonly Router[]): readonly Router[] {
  const guarding = routers.filter(({ guard, redirect }) => guard && !redirect).sort((a, b) => a.priority - b.priority)
  return routers.map((router) => {
    const inherit = (route: Route, { guard, priority }: Router): Route => {
      const takes = ({ host = '*', path = '/' }: Route): boolean =>
        hostPatterns(route.host ?? '*').includes(host) && `${route.path ?? ''}/`.startsWith(path)
      return guard !== router.guard && priority >= router.priority && guard?.matches.some(takes)
        ? { ...route, ...guard.options }
        : route
    }
    return { ...router, routes: router.routes.map((route) => guarding.reduce(inherit, route)) }
  })
}

/** A prefix below a route's path becomes a route of its own. Undefined if routes cannot do what the middlewares do. */
function withPrefixesStripped(
  middlewares: readonly Middleware[],
  routes: readonly Route[],
  count: Count,
): readonly Route[] | undefined {
  if (middlewares.some(({ labels }) => labels.has('stripprefixregex.regex'))) return undefined
  const [first, ...more] = middlewares.flatMap(({ labels }) => labels.get('stripprefix.prefixes') ?? [])
  if (first === undefined) return routes
  if (more.length > 0) return undefined
  const prefixes = itemsOf(first).map(plainPath)
  count(routes.length * prefixes.length, first.location)
  const result: Route[] = []
  for (const route of routes) {
    const path = plainPath(route.path ?? '/')
    // Traefik removes the first prefix that fits.
    const fitting = prefixes.find((prefix) => isBelow(path, prefix))
    if (fitting !== undefined && fitting !== path && fitting !== '/') return undefined
    const below = prefixes.filter((prefix) => prefix !== path && isBelow(prefix, path) && pathForm.test(prefix))
    const reachable = below.filter((prefix) => prefixes.find((each) => isBelow(prefix, each)) === prefix)
    result.push(fitting === path ? { ...route, stripPath: true } : route)
    result.push(...reachable.map((prefix) => ({ ...route, path: prefix, stripPath: true })))
  }
  return result
}

function plainPath(path: string): string {
  return path.replace(/(?<=.)\/$/, '')
}

/**
 * Warns if a TLS router becomes a plain HTTP route. Traefik may have certificates in its own files, which the labels do not name.
 */
function warnOfClearText(
  labels: TraefikLabels,
  { name, routes }: Router,
  open: readonly Route[],
  diagnostics: Diagnostics,
): void {
  const entryPoints = labels.get(`${name}.entrypoints`)
  const isSecureOnly = entryPoints !== undefined && itemsOf(entryPoints).every((each) => secureEntryPoint.test(each))
  const tlsLabel = tlsOf(labels, name) ?? (isSecureOnly ? entryPoints : undefined)
  const hasCertificate = ({ host }: Route): boolean => open.some((other) => other.host === host && other.tls !== undefined)
  const clear = routes.find((route) => open.some((each) => routeKey(each) === routeKey(route)) && !hasCertificate(route))
  if (tlsLabel === undefined || clear === undefined) return
  const message = `${routeKey(clear)} is served over plain HTTP unless its host has a certificate; give \`tls\` in \`x-skein-routes\``
  warnAt(tlsLabel.location, message, diagnostics)
}

function wantedService(labels: TraefikLabels, router: string): string | undefined {
  return labels.get(`${router}.service`)?.value.toLowerCase().replace(/@.*/, '') ?? router.split('.').at(-1)
}

function speaksH2c(labels: TraefikLabels, router: string): boolean {
  const services = [...labels.keys()].flatMap((name) => /^traefik\.http\.services\.([^.]+)\./.exec(name)?.[1] ?? [])
  const service = services.find((name) => name === wantedService(labels, router)) ?? services[0]
  return labels.get(`traefik.http.services.${service}.loadbalancer.server.scheme`)?.value === 'h2c'
}

/** The port of the Traefik service that the router names, else of its namesake, else the first. */
function portOf(labels: TraefikLabels, router: string): number | undefined {
  const wanted = wantedService(labels, router)
  const ports = [...labels].filter(([name]) => portLabel.test(name))
  const [, label] = ports.find(([name]) => portLabel.exec(name)?.[1] === wanted) ?? ports[0] ?? []
  return label && Number(label.value)
}

/** Why the router cannot become a route, or undefined if it can. */
function blockerOf(
  { driver, declared }: FileService,
  labels: TraefikLabels,
  router: string,
  port: number | undefined,
): string | undefined {
  if (labels.get(`${router}.service`)?.value.endsWith('@internal')) return 'this router leads to Traefik itself'
  if (port !== undefined && !(Number.isInteger(port) && port > 0 && port < 65_536))
    return 'its `server.port` is not a port number'
  const { replicas = 1, placement } = declared.deploy ?? {}
  const isCrowded = !driver.runsContainer && replicas > 1 && placement?.maxPerNode !== 1
  const isFixed =
    port !== undefined && !declared.ports?.some(({ target, published }) => target === undefined && published === port)
  return isCrowded && isFixed ? `replicas on one node cannot all listen on port ${port}` : undefined
}

/** The options of the router's middlewares, and the sticky cookie of its service. */
function optionsOf({ labels, used, diagnostics }: RouterContext, router: string): RouteOptions | undefined {
  const wanted = wantedService(labels, router)
  const names = [...labels.keys()].flatMap((name) => serviceLabel.exec(name)?.[1] ?? [])
  const settings = new TraefikSettings(
    labels,
    `traefik.http.services.${names.find((name) => name === wanted) ?? names[0]}.loadbalancer.sticky.`,
  )
  const [first] = settings.unread.values()
  const own = omitUndefined({ sticky: stickyOf(settings) })
  const fault = routeOptionsError(own)
  if (first !== undefined && fault !== undefined) recordError(first.location, fault, diagnostics)
  return used(router).reduce<RouteOptions | undefined>((all, { options }) => all && mergeRouteOptions(all, options), own)
}
