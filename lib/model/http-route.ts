/** HTTP routes: which requests go to which service. Pure. */
import { createHash } from 'node:crypto'

export interface Route {
  /** A host name, or `*.example.com` for each name directly below it. Default `*`: any host. */
  readonly host?: string
  /** A prefix of whole segments: `/api` takes `/api/users`, but not `/apiary`. Default `/`. */
  readonly path?: string
  /** Where the task listens, as a number or a port's name. Default: the first TCP port, else 80 in a container, else `PORT`. */
  readonly port?: number | string
  /** Removes `path` from the request's path. Default false. */
  readonly stripPath?: boolean
  /** The source of the certificate. `secret` holds the PEM chain, and the key too unless `keySecret` does. */
  readonly tls?: 'acme' | { readonly secret: string; readonly keySecret?: string }
  /** With `tls`, redirects HTTP requests to HTTPS. Default true. */
  readonly redirect?: boolean
  /** Larger request bodies get status 413. Default: no limit. */
  readonly bodyBytesMax?: number
}

export interface ResolvedRoute extends Omit<Route, 'port'> {
  readonly host: string
  readonly path: string
  /** An index into the service's ports. */
  readonly portIndex: number
}

export interface HttpPorts {
  readonly http: number
  readonly https: number
}

export interface AcmeOptions {
  /** The URL of the certificate authority's directory. Setting it accepts that authority's terms of service. */
  readonly directory: string
  readonly email?: string | undefined
}

/** The longest time for which a hold keeps a request waiting. */
export const holdMsMax = 30_000

/** The `host` values that take a request for this host, the most specific first. */
export function hostPatterns(host: string): readonly string[] {
  return [host, host.replace(/^[^.]*/, '*'), '*']
}

/** Lower case, without a port or a final dot. */
export function plainHost(authority: string): string {
  return authority.toLowerCase().replace(/\.?(?::\d*)?$/, '')
}

/** Finds a request's route: the most specific host wins, then the longest path. */
export class RouteIndex<Entry extends Pick<ResolvedRoute, 'host' | 'path'>> {
  readonly #byHost = new Map<string, Entry[]>()

  constructor(entries: readonly Entry[]) {
    for (const entry of entries.toSorted((a, b) => b.path.length - a.path.length)) {
      const siblings = this.#byHost.get(entry.host) ?? []
      siblings.push(entry)
      this.#byHost.set(entry.host, siblings)
    }
  }

  find(host: string, path: string): Entry | undefined {
    for (const pattern of hostPatterns(host)) {
      const found = this.#byHost.get(pattern)?.find((entry) => isBelow(path, entry.path))
      if (found !== undefined) return found
    }
    return undefined
  }

  ofHost(host: string): readonly Entry[] {
    return [...new Set(hostPatterns(host))].flatMap((pattern) => this.#byHost.get(pattern) ?? [])
  }
}

function isBelow(path: string, prefix: string): boolean {
  return prefix === '/' || (path.startsWith(prefix) && (path[prefix.length] ?? '/') === '/')
}

/** The names of the secrets that the user gave for the certificates of these routes. */
export function secretsOfRoutes(routes: readonly Route[] = []): readonly string[] {
  return routes.flatMap(({ tls }) => (typeof tls === 'object' ? [tls.secret, ...(tls.keySecret ? [tls.keySecret] : [])] : []))
}

/** The name of the secret that holds a host's ACME certificate, or the account key for a directory. */
export function acmeSecretName(subject: string): string {
  const digest = createHash('sha256').update(subject).digest('hex').slice(0, 12)
  return `acme-${subject.replace(/[^a-z0-9]+/g, '-').slice(0, 40)}-${digest}`
}

/** Reads `example.com`, `example.com/api` or `/api`. */
export function shortRoute(text: string): Route {
  const at = text.indexOf('/')
  return at < 0 ? { host: text } : { ...(at > 0 && { host: text.slice(0, at) }), path: text.slice(at) }
}
