/**
 * While a route or port moves between services, what a service actually serves differs from what its spec declares. These records
 * hold the differences.
 */
import type { ResolvedRoute } from './http-route.js'
import type { ResolvedPort } from './port.js'

/** An address is a route's host and path (`example.com/api`), or a published port (`8080/tcp`). Empty lists are left out. */
export interface ServedOverrides {
  /** Declared addresses whose requests still go to another service. */
  readonly waiting?: readonly AwaitedAddress[]
  /** Declared addresses that a successor has taken. They return if the successor gives them up. */
  readonly yielded?: readonly string[]
  /** Addresses that are no longer declared, and are served until a successor takes them. */
  readonly held?: readonly HeldAddress[]
  readonly certificates?: readonly InterimCertificate[]
}

export interface AwaitedAddress {
  readonly address: string
  /** The address that takes the requests meanwhile: the same one, or a wider route. */
  readonly from: string
}

/** A route with the port to which it led, or a published port. */
export interface HeldAddress {
  readonly route?: ResolvedRoute
  readonly port: ResolvedPort
}

/** How a host is served until ACME has issued its certificate. */
export interface InterimCertificate {
  readonly host: string
  /** The route whose certificate served the host before. Absent if the host was served over plain HTTP. */
  readonly source?: Required<Pick<ResolvedRoute, 'host' | 'tls'>>
}

/** Lets a write declare addresses that another service of its stack has. */
export interface AddressHandover {
  /** Addresses that the service goes on serving if the write drops them, because a successor will follow. */
  readonly keeps: readonly string[]
}

/** The routes whose secrets a service uses besides those of its spec. */
export function retainedRoutes({
  held = [],
  certificates = [],
}: ServedOverrides = {}): readonly Pick<ResolvedRoute, 'host' | 'tls' | 'basicAuth'>[] {
  return [...held.flatMap(({ route }) => route ?? []), ...certificates.flatMap(({ source }) => source ?? [])]
}
