/**
 * Exports a service's HTTP routes as a Kubernetes Ingress. An Ingress cannot express access rules (guards) such as basic
 * authentication. A route that would lose one is left out, so that the export exposes nothing that was protected.
 */

import { isIP } from 'node:net'
import { isBelow, type ResolvedRoute, sharesHost } from '../../model/traffic/http-route.js'
import { isGuarded } from '../../model/traffic/route-options.js'
import { isDnsName, plainName, unlessEmpty } from '../../runtime/drivers/kubernetes/pod-names.js'
import type { ExportDraft, ExportedService } from './draft.js'
import type { PayloadExporter } from './payloads.js'

export function addIngress(
  draft: ExportDraft,
  app: ExportedService,
  apps: readonly ExportedService[],
  payloads: PayloadExporter,
): void {
  const { routes = [], ports = [] } = app.resolved
  // Services with the same image serve the same paths, so their protected routes count too.
  const alike = apps.flatMap(({ resolved }) => (resolved.task.image === app.resolved.task.image && resolved.routes) || [])
  const rules = new Map<string, object[]>()
  const certificates = new Map<string, Set<string>>()
  for (const [index, route] of routes.entries()) {
    const { host, path, portIndex, tls } = route
    const blocker = blockerOf(route, alike)
    if (blocker !== undefined) {
      draft.note(app, `routes[${index}]`, `${host}${path} is left out, because ${blocker}`)
      continue
    }
    const backend = { service: { name: app.name, port: { number: ports[portIndex]?.target } } }
    rules.set(host, [...(rules.get(host) ?? []), { path, pathType: 'Prefix', backend }])
    if (tls === undefined) continue
    const secret =
      tls === 'acme' ? `${plainName(host.replace('*', 'wildcard'), 200)}-tls` : payloads.certificate(tls.secret, tls.keySecret)
    certificates.set(secret, (certificates.get(secret) ?? new Set<string>()).add(host))
    if (tls === 'acme')
      draft.note(
        app,
        `routes[${index}]`,
        `cert-manager can fill the Secret ${secret}; add the annotation cert-manager.io/cluster-issuer`,
      )
  }
  if (rules.size === 0) return
  const spec = {
    tls: unlessEmpty(
      [...certificates].map(([secretName, hosts]) => ({
        hosts: unlessEmpty([...hosts].filter((host) => host !== '*')),
        secretName,
      })),
    ),
    rules: [...rules].map(([host, paths]) => ({ host: host === '*' ? undefined : host, http: { paths } })),
  }
  draft.add('Ingress', { name: app.name, of: app.name }, { spec })
}

function blockerOf(route: ResolvedRoute, all: readonly ResolvedRoute[]): string | undefined {
  const { host, path, redirectTo } = route
  if (isGuarded(route))
    return 'an Ingress would serve it without its access rule; add it with the annotations of your ingress controller'
  // The protected route is not exported, so requests for its path would fall through to this one.
  const inner = all.find((other) => isGuarded(other) && sharesHost(other.host, host) && isBelow(other.path, path))
  if (inner !== undefined) return `it would serve ${inner.host}${inner.path} without its access rule`
  if (redirectTo !== undefined) return 'an Ingress cannot redirect'
  const isValid = host === '*' || (isIP(host) === 0 && isDnsName(host.replace(/^\*\./, '')))
  return isValid && !/%2f/i.test(path) ? undefined : 'an Ingress takes only a DNS name, and no %2F in a path'
}
