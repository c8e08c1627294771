/** The options of a route: what the proxy does with a request besides passing it on. Pure. */
import { isIP } from 'node:net'

/** These options restrict access to a route, and let the proxy change its requests and responses. */
export interface RouteOptions {
  /** Addresses and CIDR ranges of the only clients that are served. Others get status 403. Default: all. */
  readonly allow?: readonly string[]
  /** Addresses and CIDR ranges of clients that get status 403, even if `allow` has them. */
  readonly deny?: readonly string[]
  /** Redirects every request, with its path and query: to a host such as `example.com`, or below a URL such as `https://example.com/shop`. */
  readonly redirectTo?: string
  /** Lets pages of other origins call the route. The proxy answers preflight requests. */
  readonly cors?: RouteCors
  /** Limits the requests of each client address, on each node. Further requests get status 429. Default: no limit. */
  readonly rateLimit?: RateLimit
  /** Requires HTTP basic authentication. */
  readonly basicAuth?: BasicAuth
  /** Asks another service whether each request may pass. */
  readonly forwardAuth?: ForwardAuth
  /** The route's access rules and authentication also cover paths that only begin with the text of `path`, such as `/apiary` for `/api`. Default false. */
  readonly guardPrefix?: boolean
  /** Headers that the task gets in place of the client's. An empty value removes the header. */
  readonly requestHeaders?: Readonly<Record<string, string>>
  /** Headers that the client gets in place of the task's. An empty value removes the header. */
  readonly responseHeaders?: Readonly<Record<string, string>>
  /** Sticky sessions: a cookie routes each client to the same task. Default false. */
  readonly sticky?: boolean | StickyCookie
  /**
   * Sends a request to a task on the node that has received it, and to another node only if no task there can serve. A sticky
   * cookie and a canary's share come first. Default false.
   */
  readonly preferLocal?: boolean
  /**
   * The URL path below which files are named after their content, such as `/assets`. While two versions serve, a GET or HEAD
   * there that gets status 404 is retried once on the other version. Default: no retries.
   */
  readonly assets?: string
  /** Compresses responses with brotli or gzip. Default false. */
  readonly compress?: boolean | Compression
  /** How long the proxy waits for the task. */
  readonly timeouts?: RouteTimeouts
  /** Whether HTTPS clients are offered HTTP/2. False on one route turns it off for all routes of that host. Default true. */
  readonly http2?: boolean
}

/** The other origins whose pages may call a route, and what they may send and read. */
export interface RouteCors {
  /** Origins such as `https://app.example.com`, or `*` for any. */
  readonly origins: readonly string[]
  /** The methods that a preflight allows. */
  readonly methods?: readonly string[]
  /** The request headers that a preflight allows. */
  readonly headers?: readonly string[]
  /** The response headers that a page may read. */
  readonly expose?: readonly string[]
  /** Whether a page may send cookies and passwords. Default false. */
  readonly credentials?: boolean
  /** How long a browser may cache a preflight response. */
  readonly maxAgeMs?: number
}

/** How many requests a client may send to a route in a period. */
export interface RateLimit {
  /** The requests that a client may send in each period, on average. */
  readonly requests: number
  /** The length of the period. Default 1,000. */
  readonly periodMs?: number
  /** The requests that a client may send at once, after a pause. Default: `requests`. */
  readonly burst?: number
}

/** Makes a route ask for a name and a password, which it checks against a secret. */
export interface BasicAuth {
  /** The name of a secret with lines `user:hash`, as `htpasswd` writes them: bcrypt, apr1 or SHA-1. */
  readonly secret: string
  /** Names the protected area to the client. Default `restricted`. */
  readonly realm?: string
  /** A header in which the task gets the user's name. */
  readonly userHeader?: string
  /** Removes the `Authorization` header before the request reaches the task. Default false. */
  readonly removeHeader?: boolean
}

/** Makes a route ask another server whether each request may pass. */
export interface ForwardAuth {
  /** Gets a GET for each request, such as `http://auth:9091/verify` for the service `auth`. Status 2xx lets the request pass. */
  readonly url: string
  /** The only headers of the client that are sent there. Default: all. */
  readonly requestHeaders?: readonly string[]
  /** The headers of a 2xx response that the task gets. A client cannot set them. */
  readonly responseHeaders?: readonly string[]
}

/** The cookie by which a route sends a browser to the same task again. */
export interface StickyCookie {
  /** The cookie's name. Default: `skein-` and a digest of the service's id. */
  readonly cookie?: string
  /** The cookie's lifetime. Default: the browser's session. */
  readonly maxAgeMs?: number
  /** Whether browsers send it only over HTTPS. Default: true if it is set over HTTPS. */
  readonly secure?: boolean
  /** Whether it is hidden from scripts. Default true. */
  readonly httpOnly?: boolean
  /** The attribute `SameSite`. Default: left to the browser. */
  readonly sameSite?: 'lax' | 'strict' | 'none'
  /** The attribute `Domain`. Default: only the request's host. */
  readonly domain?: string
}

/** Chooses by size and type which responses of a route the proxy compresses. */
export interface Compression {
  /** A response with a smaller `Content-Length` stays as it is. Default 1024. */
  readonly minBytes?: number
  /** The only media types to compress. Default: text, JSON, XML, JavaScript, WebAssembly and plain fonts. */
  readonly types?: readonly string[]
  /** Media types that stay as they are. */
  readonly exceptTypes?: readonly string[]
}

/** How long the proxy waits for a task's response, and on an idle request. */
export interface RouteTimeouts {
  /** From the end of the request to the head of the response. The client then gets status 504. Default: only `idleMs` applies. */
  readonly responseMs?: number
  /** How long a request may go without data in either direction. 0 disables the timeout. Default 300,000. */
  readonly idleMs?: number
}

export function resolveRateLimit({ requests, periodMs = 1_000, burst = requests }: RateLimit): Required<RateLimit> {
  return { requests, periodMs, burst }
}

/** Whether an option decides who may send a request. */
export function isGuarded({ allow, deny, basicAuth, forwardAuth }: RouteOptions): boolean {
  return (allow ?? deny ?? basicAuth ?? forwardAuth) !== undefined
}

/** Whether clients send credentials, which must not travel over plain HTTP by accident. */
export function hasLogin({ basicAuth, forwardAuth }: RouteOptions): boolean {
  return (basicAuth ?? forwardAuth) !== undefined
}

/** Whether an option decides who may send a request, or how often. */
export function isRestricted(options: RouteOptions): boolean {
  return isGuarded(options) || options.rateLimit !== undefined
}

/**
 * Whether forward auth leaves the cluster. A name of one or two labels, such as `auth.shop`, is always a service: if that service
 * were missing, DNS might find a stranger's host.
 */
export function isOutsideCluster({ protocol, hostname }: URL): boolean {
  const isAddress = hostname === 'localhost' || hostname.startsWith('[') || isIP(hostname) !== 0
  return protocol !== 'http:' || isAddress || hostname.split('.').length > 2
}
