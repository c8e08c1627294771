/** Turns Traefik's labels for a router's rule and a service's port into routes. Its other labels are reported. */
import type { Route } from '../model/http-route.js'
import { hostForm, pathForm } from '../model/resolve-routes.js'
import { type Findings, type Place, report } from './notes.js'
import { defined, fieldAt, unlessEmpty } from './readers.js'
import type { FileService } from './service.js'

const ruleLabel = /^(traefik\.http\.routers\.[^.]+)\.rule$/
const portLabel = /^traefik\.http\.services\.([^.]+)\.loadbalancer\.server\.port$/
const otherKnownLabel = /^traefik\.(?:enable|http\.routers\.[^.]+\.(?:service|tls\.certresolver))$/
/** Middlewares that do not decide who may send a request. */
const harmlessKinds = ['redirectscheme', 'compress', 'headers', 'retry', 'stripprefix']

/** By name in lower case, because Traefik ignores the case. */
type Labels = ReadonlyMap<string, { readonly value: string; readonly place: Place }>

export function traefikRoutes(service: FileService, findings: Findings): readonly Route[] | undefined {
  const labels = labelsOf(service)
  if (labels.get('traefik.enable')?.value === 'false') return undefined
  // Traefik's own labels describe its dashboard, which it serves itself.
  if (/(?:^|\/)traefik(?:[:@]|$)/.test(service.given.image ?? '')) return undefined
  // One guarded router stops all routes of the service, because another router may cover the same requests.
  const guard = findGuard(labels)
  if (guard !== undefined)
    return report(guard, 'no routes are made, because this middleware may restrict access; write `x-skein-routes`', findings)
  const routes = new Map<string, Route>()
  for (const [name, { value, place }] of labels) {
    const router = ruleLabel.exec(name)?.[1]
    if (router === undefined) {
      if (!portLabel.test(name) && !otherKnownLabel.test(name))
        report(place, 'routes do not use this Traefik label; see `x-skein-routes`', findings)
      continue
    }
    const matches = parseRule(value)
    const port = portOf(labels, router)
    const obstacle =
      matches === undefined ? 'only rules of Host and PathPrefix become routes' : obstacleOf(service, labels, router, port)
    if (obstacle !== undefined) report(place, `${obstacle}; write \`x-skein-routes\``, findings)
    for (const match of obstacle === undefined ? (matches ?? []) : []) {
      // Stacks often have one router for HTTP and one for HTTPS, with the same rule.
      const key = `${match.host}${match.path ?? ''}`.replace(/\/$/, '')
      const isAcme = labels.has(`${router}.tls.certresolver`) && /^[^*]*[a-z]$/.test(match.host ?? '')
      routes.set(key, { ...routes.get(key), ...match, ...defined({ port, tls: isAcme ? 'acme' : undefined }) })
    }
  }
  return unlessEmpty([...routes.values()])
}

function labelsOf({ given, field }: FileService): Labels {
  const under = (labels: Readonly<Record<string, string>> | undefined, ...keys: string[]) =>
    Object.entries(labels ?? {}).map(
      ([name, value]) => [name.toLowerCase(), { value, place: fieldAt(field, ...keys, name) }] as const,
    )
  const all = [...under(given.labels, 'labels'), ...under(given.deploy?.labels, 'deploy', 'labels')]
  return new Map(all.filter(([name]) => name.startsWith('traefik.')))
}

/** Reads alternatives of Host, PathPrefix or both. Undefined for any other rule. */
function parseRule(rule: string): readonly Route[] | undefined {
  const routes: Route[] = []
  for (const alternative of rule.replace(/\s/g, '').split('||')) {
    const terms = new Map<string, readonly (string | undefined)[]>()
    for (const term of alternative.replace(/^\((.*\))\)$/, '$1').split('&&')) {
      const [, name, list = ''] = /^(Host|PathPrefix)\([`"](.*)[`"]\)$/.exec(term) ?? []
      const values = list.split(/[`"],[`"]/)
      if (name === undefined || terms.has(name) || !values.every((each) => (name === 'Host' ? hostForm : pathForm).test(each)))
        return undefined
      terms.set(name, values)
    }
    for (const host of terms.get('Host') ?? [undefined])
      for (const path of terms.get('PathPrefix') ?? [undefined]) routes.push(defined({ host: host?.toLowerCase(), path }))
  }
  return routes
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
  const isCrowded = driver !== 'docker' && replicas > 1 && placement?.maxPerNode !== 1
  const isFixed = port !== undefined && !given.ports?.some(({ target, published }) => target === undefined && published === port)
  return isCrowded && isFixed ? `replicas on one node cannot all listen on port ${port}` : undefined
}

function findGuard(labels: Labels): Place | undefined {
  const uses = [...labels].filter(([name]) => /^traefik\.http\.routers\.[^.]+\.middlewares$/.test(name))
  return uses.find(([, { value }]) => value.split(',').some((name) => name !== '' && !isHarmless(labels, name)))?.[1].place
}

function isHarmless(labels: Labels, middleware: string): boolean {
  const prefix = `traefik.http.middlewares.${middleware.trim().toLowerCase().replace(/@.*/, '')}.`
  return [...labels.keys()].some((name) => harmlessKinds.some((kind) => name.startsWith(prefix + kind)))
}
