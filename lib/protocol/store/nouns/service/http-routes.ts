/** HTTP routes in the tables. Pure. */

import { SkeinError } from '../../../../base/errors.js'
import type { ResolvedServiceSpec, Service } from '../../../../model/spec/service.js'
import { acmeSecretName, type ResolvedRoute, secretsOfCertificate } from '../../../../model/traffic/http-route.js'
import type { View } from '../../view.js'

type Services = Pick<View, 'services' | 'spec'>

export type OwnedRoute = ResolvedRoute & { readonly service: Service }

export function allRoutes(view: Services): readonly OwnedRoute[] {
  return [...view.services()].flatMap(
    (service) => view.spec(service.id, service.specVersion)?.routes?.map((route) => ({ ...route, service })) ?? [],
  )
}

/** Runs during apply, so that concurrent writes cannot take the same route. @throws {SkeinError} ERR_SKEIN_PORT_IN_USE */
export function refuseTakenRoutes(view: Services, id: string, { name, routes }: ResolvedServiceSpec): void {
  if (routes === undefined) return
  const wanted = new Set(routes.map(({ host, path }) => host + path))
  const taken = allRoutes(view).find(({ service, host, path }) => service.id !== id && wanted.has(host + path))
  if (taken === undefined) return
  const address = taken.host + taken.path
  const words = `service ${name}: route ${address} is taken by service ${taken.service.spec.name}; choose another host or path, or remove it there`
  throw new SkeinError('ERR_SKEIN_PORT_IN_USE', words, { address, reason: 'host-taken' })
}

/** The PEM text of a route's certificate and key. Undefined without `tls`, and while a secret is missing. ACME's secrets are the cluster's, and lie in `default`. */
export function pemOf(
  view: Pick<View, 'secretByName'>,
  route: ResolvedRoute,
  namespace: string | undefined,
  open: (id: string) => Uint8Array | undefined,
): string | undefined {
  const names = route.tls === 'acme' ? [acmeSecretName(route.host)] : secretsOfCertificate(route.tls)
  const values = names
    .map((name) => view.secretByName(name, route.tls === 'acme' ? undefined : namespace))
    .map((secret) => secret && open(secret.id))
  if (values.length === 0 || values.includes(undefined)) return undefined
  return values.map((value) => new TextDecoder().decode(value)).join('\n')
}
