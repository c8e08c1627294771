/** Turns Traefik's routers into routes. A router that is not plainly public gives none. Labels without effect are reported. */
import { hostPatterns, isBelow, pathForm, type Route, routeKey } from '../model/http-route.js'
import { OverBudget } from './budget.js'
import type { Place } from './note.js'
import { type Findings, report, warn, withhold } from './notes.js'
import { defined, unlessEmpty } from './readers.js'
import type { FileService } from './service.js'
import { isOff, itemsOf, type Label, type Labels, labelsOf, parseRule } from './traefik-labels.js'

const routerLabel = /^(traefik\.http\.routers\.[^.]+)\./
const portLabel = /^traefik\.http\.services\.([^.]+)\.loadbalancer\.server\.port$/
const otherKnownLabel =
  /^traefik\.(?:enable|http\.routers\.[^.]+\.(?:rule|service|entrypoints|tls|tls\.certresolver|tls\.options)|http\.middlewares\.[^.]+\.stripprefix\.prefixes)$/
/** Middlewares that do not decide who may send a request. */
const harmlessKinds = ['redirectscheme', 'compress', 'headers', 'retry', 'stripprefix', 'stripprefixregex']
const publicEntryPoints = ['web', 'websecure', 'http', 'https']
const secureEntryPoint = /^(?:websecure|https)$/i
/** Stands for a path that is not known, which any route may cover. */
const anyPath = '*'
/** Hosts, paths and prefixes multiply, and each result is compared with all others. A service may keep 100 routes of them. */
const matchesMax = 1_000

/** Why a router gives no route, although its rule could be one. */
interface Restriction {
  readonly place: Place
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
}

/** Adds to the number of matches that the labels of one service describe. */
type Count = (matches: number, place: Place) => void

export function traefikRoutes(service: FileService, findings: Findings): readonly Route[] | undefined {
  const labels = labelsOf(service)
  if (isOff(labels.get('traefik.enable'))) return undefined
  // Traefik's own labels describe its dashboard, which it serves itself.
  if (/(?:^|\/)traefik(?:[:@]|$)/.test(service.given.image ?? '')) return undefined
  // One guarded router stops all routes of the service, because another router may cover the same requests.
  const guard = findGuard(labels)
  if (guard !== undefined)
    return report(guard, 'no routes are made, because this middleware may restrict access; write `x-skein-routes`', findings)
  for (const [name, { place }] of labels)
    if (!portLabel.test(name) && !otherKnownLabel.test(name) && !namesOnlyStrippers(labels, name))
      report(place, 'routes do not use this Traefik label; see `x-skein-routes`', findings)
  const names = new Set([...labels.keys()].flatMap((name) => routerLabel.exec(name)?.[1] ?? []))
  const count = counter()
  const routers = withRedirectsRestricted([...names].map((name) => readRouter(service, labels, name, { findings, count })))
  const all = merged(routers.flatMap(({ routes }) => routes))
  const withheld = new Set<string>()
  for (const { restriction, routes } of routers) {
    if (restriction === undefined) continue
    const covering = all.filter((route) => restriction.guarded.some((guarded) => covers(route, guarded)))
    const keys = [...new Set([...routes, ...covering].map(routeKey))]
    for (const key of keys) withheld.add(key)
    const words = `${restriction.why}, so no route is made${keys.length > 0 ? ` for ${keys.join(', ')}` : ''}; write \`x-skein-routes\``
    withhold(restriction.place, words, { keys, routes: all }, findings)
  }
  const open = all.filter((route) => !withheld.has(routeKey(route)))
  for (const router of routers) warnOfClearText(labels, router, open, findings)
  return unlessEmpty(open)
}

function counter(): Count {
  let total = 0
  return (matches, place) => {
    total += matches
    if (total > matchesMax)
      throw new OverBudget(
        place,
        `the labels combine more than ${matchesMax} hosts, paths and prefixes; write \`x-skein-routes\``,
      )
  }
}

function readRouter(
  service: FileService,
  labels: Labels,
  name: string,
  { findings, count }: { readonly findings: Findings; readonly count: Count },
): Router {
  const rule = labels.get(`${name}.rule`)
  const matches = rule && parseRule(rule.value, (routes) => count(routes, rule.place))
  const port = portOf(labels, name)
  const obstacle =
    matches === undefined ? 'only rules of Host and PathPrefix become routes' : obstacleOf(service, labels, name, port)
  if (rule !== undefined && obstacle !== undefined) report(rule.place, `${obstacle}; write \`x-skein-routes\``, findings)
  const routes = (obstacle === undefined ? (matches ?? []) : []).map((match): Route => {
    const isAcme = labels.has(`${name}.tls.certresolver`) && /^[^*]*[a-z]$/.test(match.host ?? '')
    return { ...match, ...defined({ port, tls: isAcme ? ('acme' as const) : undefined }) }
  })
  const stripped = withPrefixesStripped(labels, name, routes, count)
  const uses = labels.get(`${name}.middlewares`)
  const unfit = stripped === undefined && uses !== undefined
  const why = 'a route can remove only its whole path, and this middleware removes something else'
  return {
    name,
    routes: stripped ?? routes,
    // A rule that cannot be read may match any request.
    restriction:
      privacyOf(labels, name, matches ?? [{ path: anyPath }]) ?? (unfit ? { place: uses.place, why, guarded: [] } : undefined),
    redirect: redirectOf(labels, name),
  }
}

/** The label by which the router asks for TLS. */
function tlsOf(labels: Labels, router: string): Label | undefined {
  const tls = labels.get(`${router}.tls`)
  return (isOff(tls) ? undefined : tls) ?? labels.get(`${router}.tls.certresolver`)
}

function redirectOf(labels: Labels, router: string): Place | undefined {
  const uses = labels.get(`${router}.middlewares`)
  const redirects = itemsOf(uses).some((name) => labels.has(`${middlewarePrefix(name)}redirectscheme.scheme`))
  const isSecure = itemsOf(labels.get(`${router}.entrypoints`)).some((name) => secureEntryPoint.test(name))
  return redirects && tlsOf(labels, router) === undefined && !isSecure ? uses?.place : undefined
}

/**
 * A router that redirects often has a wider rule than the router that serves, and must not open the difference. If all routers
 * redirect, TLS ends before Traefik, and they do serve.
 */
function withRedirectsRestricted(routers: readonly Router[]): readonly Router[] {
  const serving = routers.filter(({ redirect }) => redirect === undefined)
  if (serving.length === 0) return routers
  const served = new Set(serving.flatMap(({ routes }) => routes.map(routeKey)))
  return routers.map((router) => {
    const routes = router.routes.filter((route) => !served.has(routeKey(route)))
    if (router.redirect === undefined || router.restriction !== undefined || routes.length === 0) return router
    return { ...router, routes, restriction: { place: router.redirect, why: 'this router only redirects to HTTPS', guarded: [] } }
  })
}

function privacyOf(labels: Labels, router: string, matches: readonly Route[]): Restriction | undefined {
  const options = labels.get(`${router}.tls.options`)
  // Traefik applies TLS options in the handshake, so they guard every path of the host.
  if (options !== undefined) {
    const guarded = matches.map((match) => ({ ...match, path: anyPath }))
    return { place: options.place, why: 'TLS options may demand a client certificate', guarded }
  }
  // A router to `noop@internal` is the usual way to close one path of a service. With a middleware, it redirects instead.
  const service = labels.get(`${router}.service`)
  const closed = matches.filter(({ path = '/' }) => path !== '/')
  if (service?.value === 'noop@internal' && closed.length > 0 && !labels.has(`${router}.middlewares`))
    return { place: service.place, why: 'this router keeps requests from the service', guarded: closed }
  const entryPoints = labels.get(`${router}.entrypoints`)
  const other = itemsOf(entryPoints).find((name) => !publicEntryPoints.includes(name.toLowerCase()))
  if (entryPoints === undefined || other === undefined) return undefined
  const why = `entry point ${other} may be private (only ${publicEntryPoints.join(', ')} count as public)`
  return { place: entryPoints.place, why, guarded: matches }
}

/** Whether the route would serve requests that the guarded rule matches. A route below the guarded path is public on purpose. */
function covers({ host = '*', path = '/' }: Route, { host: guardedHost = '*', path: guardedPath = '/' }: Route): boolean {
  const sharesHost = hostPatterns(guardedHost).includes(host) || hostPatterns(host).includes(guardedHost)
  return sharesHost && (guardedPath === anyPath || isBelow(guardedPath, plainPath(path)))
}

/** Stacks often have one router for HTTP and one for HTTPS, with the same rule. */
function merged(routes: readonly Route[]): readonly Route[] {
  const byKey = new Map<string, Route>()
  for (const route of routes) byKey.set(routeKey(route), { ...byKey.get(routeKey(route)), ...route })
  return [...byKey.values()]
}

/** A prefix below a route's path becomes a route of its own. Undefined if routes cannot do what the middlewares do. */
function withPrefixesStripped(
  labels: Labels,
  router: string,
  routes: readonly Route[],
  count: Count,
): readonly Route[] | undefined {
  const middlewares = itemsOf(labels.get(`${router}.middlewares`))
  if (middlewares.some((name) => labels.has(`${middlewarePrefix(name)}stripprefixregex.regex`))) return undefined
  const [first, ...more] = middlewares.flatMap((name) => stripperOf(labels, name) ?? [])
  if (first === undefined) return routes
  if (more.length > 0) return undefined
  const prefixes = itemsOf(first).map(plainPath)
  count(routes.length * prefixes.length, first.place)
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

/** The label with the middleware's prefixes, if it has one. */
function stripperOf(labels: Labels, middleware: string): Label | undefined {
  return labels.get(`${middlewarePrefix(middleware)}stripprefix.prefixes`)
}

function namesOnlyStrippers(labels: Labels, name: string): boolean {
  return name.endsWith('.middlewares') && itemsOf(labels.get(name)).every((each) => stripperOf(labels, each) !== undefined)
}

function plainPath(path: string): string {
  return path.replace(/(?<=.)\/$/, '')
}

/** Traefik has certificates in its own files, which the labels do not name. */
function warnOfClearText(labels: Labels, { name, routes }: Router, open: readonly Route[], findings: Findings): void {
  const entryPoints = labels.get(`${name}.entrypoints`)
  const isSecureOnly = entryPoints !== undefined && itemsOf(entryPoints).every((each) => secureEntryPoint.test(each))
  const asks = tlsOf(labels, name) ?? (isSecureOnly ? entryPoints : undefined)
  const hasCertificate = ({ host }: Route): boolean => open.some((other) => other.host === host && other.tls !== undefined)
  const clear = routes.find((route) => open.some((each) => routeKey(each) === routeKey(route)) && !hasCertificate(route))
  if (asks === undefined || clear === undefined) return
  const words = `${routeKey(clear)} is served over plain HTTP unless its host has a certificate; give \`tls\` in \`x-skein-routes\``
  warn(asks.place, words, findings)
}

/** The port of the Traefik service that the router names, else of its namesake, else the first. */
function portOf(labels: Labels, router: string): number | undefined {
  const wanted = labels.get(`${router}.service`)?.value.toLowerCase().replace(/@.*/, '') ?? router.split('.').at(-1)
  const ports = [...labels].filter(([name]) => portLabel.test(name))
  const [, label] = ports.find(([name]) => portLabel.exec(name)?.[1] === wanted) ?? ports[0] ?? []
  return label && Number(label.value)
}

function obstacleOf(
  { driver, given }: FileService,
  labels: Labels,
  router: string,
  port: number | undefined,
): string | undefined {
  if (labels.get(`${router}.service`)?.value.endsWith('@internal')) return 'this router leads to Traefik itself'
  if (port !== undefined && !(Number.isInteger(port) && port > 0 && port < 65_536))
    return 'its `server.port` is not a port number'
  const { replicas = 1, placement } = given.deploy ?? {}
  const isCrowded = !driver.runsContainer && replicas > 1 && placement?.maxPerNode !== 1
  const isFixed = port !== undefined && !given.ports?.some(({ target, published }) => target === undefined && published === port)
  return isCrowded && isFixed ? `replicas on one node cannot all listen on port ${port}` : undefined
}

function findGuard(labels: Labels): Place | undefined {
  const uses = [...labels].filter(([name]) => /^traefik\.http\.routers\.[^.]+\.middlewares$/.test(name))
  return uses.find(([, label]) => itemsOf(label).some((name) => !isHarmless(labels, name)))?.[1].place
}

function isHarmless(labels: Labels, middleware: string): boolean {
  const prefix = middlewarePrefix(middleware)
  return [...labels.keys()].some((name) => name.startsWith(prefix) && harmlessKinds.includes(name.split('.')[4] ?? ''))
}

/** Labels define the middlewares of Docker's providers only. `auth@file` is another middleware than the labels' `auth`. */
function middlewarePrefix(middleware: string): string {
  return `traefik.http.middlewares.${middleware.toLowerCase().replace(/@(?:docker|swarm)$/, '')}.`
}
