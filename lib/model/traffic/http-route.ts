/** HTTP routes: which requests go to which service. Pure. */

import { sha256Hex } from '../../base/values/sha256.js'
import type { RouteOptions } from './route-options.js'

export const hostForm = /^(?=.{1,253}$)(?:\*|[-\w]{1,63})(?:\.[-\w]{1,63})*$/
export const pathForm = /^(?=.{1,1024}$)(?!.*\/\.\.?(?:\/|$))(?!.*\/\/)\/[-\w.~%!$&'()+,;=:@/]*$/

/** Sends the HTTP requests for a host and a path to a service's tasks. */
export interface Route extends RouteOptions {
  /** A host name, or `*.example.com` for each name directly below it. Default `*`: any host. */
  readonly host?: string
  /** A prefix of whole segments: `/api` matches `/api/users`, but not `/apiary`. Default `/`. */
  readonly path?: string
  /** Where the task listens, as a number or a port's name. Default: the first TCP port, else 80 in a container, else `PORT`. */
  readonly port?: number | string
  /** Removes `path` from the request's path. Default false. */
  readonly stripPath?: boolean
  /** The source of the certificate. `secret` holds the PEM chain, and the key too unless `keySecret` does. */
  readonly tls?:
    | 'acme'
    | {
        /** The name of the secret with the certificate chain, as PEM. */
        readonly secret: string
        /** The name of the secret with the private key. Default: the key is in `secret`. */
        readonly keySecret?: string
      }
  /** Redirects HTTP requests to HTTPS if the host has a certificate. Default: true with `tls`, else as the host's route with `tls`. */
  readonly redirect?: boolean
  /** Larger request bodies get status 413. Default: no limit. */
  readonly bodyBytesMax?: number
  /** The task speaks HTTP/2 without TLS, as gRPC servers do. Default false: HTTP/1.1. */
  readonly h2c?: boolean
}

/** A route with its defaults filled in. */
export interface ResolvedRoute extends Omit<Route, 'port'> {
  /** The host name to match. `*` matches any host. */
  readonly host: string
  /** The path prefix to match. `/` matches every path. */
  readonly path: string
  /** An index into the service's ports. */
  readonly portIndex: number
}

export interface HttpPorts {
  readonly http: number
  readonly https: number
}

/** The authority and the account from which routes with `tls: 'acme'` get their certificates. */
export interface AcmeOptions {
  /** The URL of the certificate authority's directory. Setting it accepts that authority's terms of service. */
  readonly directory: string
  /** The contact address that the authority gets. */
  readonly email?: string | undefined
  /** External account binding, for an authority that accepts only its customers. */
  readonly externalAccount?:
    | {
        /** The key identifier that the authority gave. */
        readonly keyId: string
        /** The HMAC key that the authority gave, in base64url. */
        readonly hmacKey: string
      }
    | undefined
  /**
   * The program that sets DNS records for wildcard certificates, with its first arguments. The leader runs it without a shell, and
   * appends `present NAME VALUE` or `cleanup NAME VALUE`.
   */
  readonly dnsCommand?: readonly string[] | undefined
  /** How long one run of `dnsCommand` may take. Default 120,000. */
  readonly dnsTimeoutMs?: number | undefined
  /** The time for a new record to reach all name servers of its zone, before the authority looks. Default 30,000. */
  readonly dnsWaitMs?: number | undefined
}

/** An ACME certificate for a wildcard host needs the dns-01 challenge. */
export function isWildcard(host: string | undefined): boolean {
  return host?.startsWith('*.') === true
}

/** The longest time for which a hold keeps a request waiting. */
export const holdMsMax = 30_000

/** The `host` values that take a request for this host, the most specific first. */
export function hostPatterns(host: string): readonly string[] {
  return [host, host.replace(/^[^.]*/, '*'), '*']
}

/** Whether some request fits both `host` values. */
export function sharesHost(one: string, other: string): boolean {
  return hostPatterns(one).includes(other) || hostPatterns(other).includes(one)
}

/** Lower case, without a port or a final dot. */
export function plainHost(authority: string): string {
  return authority.toLowerCase().replace(/\.?(?::\d*)?$/, '')
}

type Indexed = Pick<ResolvedRoute, 'host' | 'path' | 'tls' | 'redirect'>

/** Finds a request's route: the most specific host wins, then the longest path. */
export class RouteIndex<Entry extends Indexed> {
  readonly #byHost = new Map<string, { readonly entry: Entry; readonly path: string }[]>()
  /** For each host with a certificate, whether one of its routes with `tls` redirects. */
  readonly #redirecting = new Map<string, boolean>()

  constructor(entries: readonly Entry[]) {
    const all = entries.map((entry) => ({ entry, path: normalPath(entry.path) }))
    for (const each of all.sort((a, b) => b.path.length - a.path.length)) {
      const { host, tls, redirect = true } = each.entry
      const siblings = this.#byHost.get(host) ?? []
      siblings.push(each)
      this.#byHost.set(host, siblings)
      if (tls !== undefined) this.#redirecting.set(host, redirect || this.#redirecting.get(host) === true)
    }
  }

  find(host: string, path: string): Entry | undefined {
    const normal = normalPath(path)
    for (const pattern of hostPatterns(host)) {
      const found = this.#byHost.get(pattern)?.find((each) => isBelow(normal, each.path))
      if (found !== undefined) return found.entry
    }
    return undefined
  }

  ofHost(host: string): readonly Entry[] {
    return [...new Set(hostPatterns(host))].flatMap((pattern) => this.#byHost.get(pattern)?.map(({ entry }) => entry) ?? [])
  }

  /**
   * Whether an HTTP request for this host and route is sent to HTTPS. A route without `tls` follows the routes that give its host
   * a certificate. A certificate for any host does not count for a named host, which it may not fit.
   */
  redirects(host: string, { host: own, tls, redirect }: Entry): boolean {
    if (tls !== undefined) return redirect ?? true
    const secure = hostPatterns(host).find((each) => this.#redirecting.has(each) && (each !== '*' || own === '*'))
    return secure !== undefined && (redirect ?? this.#redirecting.get(secure) === true)
  }
}

/** Normalises a path: unreserved characters are unescaped, and other escapes are upper case (RFC 9110 §4.2.3). */
function normalPath(path: string): string {
  return path.replace(/%[0-9a-f]{2}|[\u0080-\u00ff]/gi, (found) => {
    const code = found.length === 1 ? found.charCodeAt(0) : Number.parseInt(found.slice(1), 16)
    const character = String.fromCharCode(code)
    return /[-\w.~]/.test(character) ? character : `%${code.toString(16).toUpperCase().padStart(2, '0')}`
  })
}

export function isBelow(path: string, prefix: string): boolean {
  return prefix === '/' || (path.startsWith(prefix) && (path[prefix.length] ?? '/') === '/')
}

/** Removes as many segments as `prefix` has, because the request may spell them differently. The rest keeps its bytes. */
export function withoutPrefix(path: string, prefix: string): string {
  return prefix === '' ? path : `/${path.split('/').slice(prefix.split('/').length).join('/')}`
}

/** The names of the secrets that the user gave for these routes. */
export function secretsOfRoutes(routes: readonly Route[] = []): readonly string[] {
  return routes.flatMap(({ tls, basicAuth }) => [...secretsOfCertificate(tls), ...(basicAuth ? [basicAuth.secret] : [])])
}

export function secretsOfCertificate(tls: Route['tls']): readonly string[] {
  return typeof tls === 'object' ? [tls.secret, ...(tls.keySecret ? [tls.keySecret] : [])] : []
}

/** The name of the secret that holds a host's ACME certificate, or the account key for a directory. */
export function acmeSecretName(subject: string): string {
  const digest = sha256Hex(subject).slice(0, 12)
  return `acme-${subject.replace(/[^a-z0-9]+/g, '-').slice(0, 40)}-${digest}`
}

/** The normalised host and path, such as `example.com/api`. No two routes of a cluster have the same key. */
export function routeKey({ host = '*', path = '/' }: Pick<Route, 'host' | 'path'>): string {
  return host.toLowerCase() + path.replace(/(?<=.)\/$/, '')
}

/** Reads `example.com`, `example.com/api` or `/api`. */
export function shortRoute(text: string): Route {
  const at = text.indexOf('/')
  return at < 0 ? { host: text } : { ...(at > 0 && { host: text.slice(0, at) }), path: text.slice(at) }
}
