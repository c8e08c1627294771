/** Looks up HTTP routes and their TLS certificates in the managers' store. Pure. */

import type { Service } from '../../../../model/spec/service.js'
import { acmeSecretName, type ResolvedRoute, secretsOfCertificate } from '../../../../model/traffic/http-route.js'
import type { StoreView } from '../../view.js'
import { cachedPerService } from './service-cache.js'

type Services = Pick<StoreView, 'services' | 'spec'>

export type OwnedRoute = ResolvedRoute & { readonly service: Service }

const ownedRoutes = cachedPerService((view, service) => routesOf(view, service).map((route) => ({ ...route, service })))

/**
 * The routes that services declare, and those that they have dropped but serve until a successor takes over (`held`). During such
 * a handover, two services have the same route.
 */
export function allRoutes(view: Services): readonly OwnedRoute[] {
  const routes: OwnedRoute[] = []
  for (const service of view.services()) routes.push(...ownedRoutes(view, service))
  return routes
}

export function routesOf(view: Pick<StoreView, 'spec'>, { id, specVersion, served }: Service): readonly ResolvedRoute[] {
  return [...(view.spec(id, specVersion)?.routes ?? []), ...(served?.held?.flatMap(({ route }) => route ?? []) ?? [])]
}

/**
 * The PEM text of a route's certificate and key. Undefined without `tls`, and while a secret is missing. ACME certificates belong
 * to the cluster, and are stored in the `default` namespace.
 * @param open Decrypts the secret with this id.
 */
export function pemOf(
  view: Pick<StoreView, 'secretByName'>,
  route: Pick<ResolvedRoute, 'host' | 'tls'>,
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
