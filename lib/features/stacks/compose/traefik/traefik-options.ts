/** Turns one of Traefik's middlewares, or the sticky cookie of its services, into options of a route. Pure. */
import { framingHeader } from '../../../../model/traffic/route-option-fields.js'
import type { RouteOptions } from '../../../../model/traffic/route-options.js'
import { omitUndefined, unlessEmpty } from '../readers.js'
import { parseDurationMs } from '../values/duration.js'
import { isOff, itemsOf, type TraefikLabel, type TraefikLabels } from './traefik-labels.js'

/**
 * The labels below one prefix, keyed without it. The key `''` is the label of the prefix itself, as in `compress=true`. Reading a
 * label removes it from `unread`, so that the caller can report the rest as unsupported.
 */
export class TraefikSettings {
  readonly unread: Map<string, TraefikLabel>
  readonly #all: TraefikLabels

  constructor(labels: TraefikLabels, prefix: string) {
    const own = [...labels].filter(([name]) => `${name}.`.startsWith(prefix))
    this.#all = new Map(own.map(([name, label]) => [name.slice(prefix.length), label]))
    this.unread = new Map(this.#all)
  }

  label(key: string): TraefikLabel | undefined {
    this.unread.delete(key)
    return this.#all.get(key)
  }

  text(key: string): string | undefined {
    return this.label(key)?.value || undefined
  }

  flag(key: string): boolean | undefined {
    return this.text(key) === undefined ? undefined : !isOff(this.label(key))
  }

  list(key: string): readonly string[] | undefined {
    return unlessEmpty(itemsOf(this.label(key)))
  }

  /** Undefined unless it is a whole number above 0. */
  count(key: string, unit = 1): number | undefined {
    const text = this.text(key) ?? ''
    return /^[1-9]\d{0,14}$/.test(text) ? Number(text) * unit : undefined
  }

  /** Traefik's users often set `Connection` and `Upgrade` for WebSockets, which need neither here. Such headers stay unread. */
  headers(key: string): Readonly<Record<string, string>> {
    const names = [...this.#all.keys()].flatMap((each) => (each.startsWith(`${key}.`) ? each.slice(key.length + 1) : []))
    return Object.fromEntries(
      names.filter((name) => !framingHeader.test(name)).map((name) => [name, this.text(`${key}.${name}`) ?? '']),
    )
  }
}

export interface MiddlewareKind {
  /** For basic auth, the secret is a placeholder, which `traefik-middlewares.ts` replaces. */
  read(settings: TraefikSettings): RouteOptions
  /** Matches the settings that do not restrict access. The route is still created if such a setting is unsupported. */
  readonly harmless: RegExp
}

const anything = /^/
const addressList: MiddlewareKind = {
  read: (settings) => ({ allow: settings.list('sourcerange') ?? [] }),
  harmless: /^rejectstatuscode$/,
}

export const middlewareKinds: Readonly<Record<string, MiddlewareKind>> = {
  // `traefik.ts` interprets the next two kinds, so their labels are only marked as read here. A route with a certificate
  // redirects to HTTPS automatically.
  redirectscheme: {
    read(settings) {
      if (settings.unread.get('scheme')?.value === 'https') settings.label('scheme')
      settings.label('permanent')
      return {}
    },
    harmless: anything,
  },
  stripprefix: {
    read(settings) {
      settings.label('prefixes')
      return {}
    },
    harmless: anything,
  },
  // `traefik-middlewares` reads the members.
  chain: {
    read(settings) {
      settings.label('middlewares')
      return {}
    },
    harmless: /^$/,
  },
  stripprefixregex: { read: () => ({}), harmless: anything },
  retry: { read: () => ({}), harmless: anything },
  ipallowlist: addressList,
  ipwhitelist: addressList,
  ratelimit: { read: rateLimitOf, harmless: /^$/ },
  compress: {
    read(settings) {
      const input = omitUndefined({
        minBytes: settings.count('minresponsebodybytes'),
        types: settings.list('includedcontenttypes'),
        exceptTypes: settings.list('excludedcontenttypes'),
      })
      return settings.flag('') === false ? {} : { compress: unlessEmpty(input) ?? true }
    },
    harmless: anything,
  },
  headers: {
    read: (settings) =>
      omitUndefined({
        requestHeaders: unlessEmpty(settings.headers('customrequestheaders')),
        responseHeaders: unlessEmpty({ ...settings.headers('customresponseheaders'), ...securityHeaders(settings) }),
        cors: corsOf(settings),
      }),
    harmless: /^(?:ssl|customre|accesscontrol|(?:hostsproxyheaders|isdevelopment|addvaryheader|forcestsheader)$)/,
  },
  basicauth: {
    read: (settings) => ({
      basicAuth: {
        secret: 'users',
        ...omitUndefined({
          realm: settings.text('realm'),
          userHeader: settings.text('headerfield'),
          removeHeader: settings.flag('removeheader'),
        }),
      },
    }),
    harmless: /^$/,
  },
  forwardauth: {
    read(settings) {
      settings.label('trustforwardheader') // the peer's trusted proxies decide that
      const lists = { requestHeaders: settings.list('authrequestheaders'), responseHeaders: settings.list('authresponseheaders') }
      return { forwardAuth: { url: settings.text('address') ?? '', ...omitUndefined(lists) } }
    },
    harmless:
      /^(?:addauthcookiestoresponse|headerfield|maxbodysize|maxresponsebodysize|preservelocationheader|tls\.insecureskipverify)$/,
  },
}

/**
 * Uses Traefik's defaults: no limit without an average, and a burst of 1. A malformed value becomes NaN, which fails validation
 * later.
 */
function rateLimitOf(settings: TraefikSettings): RouteOptions {
  const [requests, burst] = [Number(settings.text('average') ?? 0), Number(settings.text('burst') ?? 1)]
  const period = settings.text('period') ?? '1s'
  const periodMs = parseDurationMs(/^\d+$/.test(period) ? `${period}s` : period) ?? Number.NaN
  return requests === 0 ? {} : { rateLimit: { requests, periodMs: periodMs === 0 ? 1_000 : periodMs, burst: Math.max(burst, 1) } }
}

function securityHeaders(settings: TraefikSettings): Readonly<Record<string, string>> {
  const when = (key: string, value: string): string | undefined => (settings.flag(key) ? value : undefined)
  const seconds = settings.count('stsseconds')
  const frames = when('framedeny', 'DENY')
  const filter = when('browserxssfilter', '1; mode=block')
  const transport = [`max-age=${seconds}`, when('stsincludesubdomains', 'includeSubDomains'), when('stspreload', 'preload')]
  settings.label('forcestsheader') // it is always sent, and browsers ignore it over HTTP
  return omitUndefined({
    'strict-transport-security': seconds === undefined ? undefined : transport.filter(Boolean).join('; '),
    'x-frame-options': settings.text('customframeoptionsvalue') ?? frames,
    'x-content-type-options': when('contenttypenosniff', 'nosniff'),
    'x-xss-protection': settings.text('custombrowserxssvalue') ?? filter,
    // A policy in a folded YAML text ends with a line break.
    'content-security-policy': settings.text('contentsecuritypolicy')?.trim(),
    'content-security-policy-report-only': settings.text('contentsecuritypolicyreportonly')?.trim(),
    'referrer-policy': settings.text('referrerpolicy'),
    'permissions-policy': settings.text('permissionspolicy'),
    'feature-policy': settings.text('featurepolicy'),
    'public-key-pins': settings.text('publickey'),
  })
}

function corsOf(settings: TraefikSettings): RouteOptions['cors'] {
  const origins = settings.list('accesscontrolalloworiginlist')
  if (origins === undefined) return undefined
  settings.label('addvaryheader') // it is always sent
  return {
    origins,
    ...omitUndefined({
      methods: settings.list('accesscontrolallowmethods'),
      headers: settings.list('accesscontrolallowheaders'),
      expose: settings.list('accesscontrolexposeheaders'),
      credentials: settings.flag('accesscontrolallowcredentials'),
      maxAgeMs: settings.count('accesscontrolmaxage', 1000),
    }),
  }
}

/** @param settings Those below `loadbalancer.sticky`. */
export function stickyOf(settings: TraefikSettings): RouteOptions['sticky'] {
  if (settings.unread.size === 0) return undefined
  if ([settings.flag(''), settings.flag('cookie')].includes(false)) return undefined
  const input = omitUndefined({
    cookie: settings.text('cookie.name'),
    maxAgeMs: settings.count('cookie.maxage', 1000),
    secure: settings.flag('cookie.secure'),
    httpOnly: settings.flag('cookie.httponly'),
    sameSite: (['lax', 'strict', 'none'] as const).find((each) => each === settings.text('cookie.samesite')?.toLowerCase()),
    domain: settings.text('cookie.domain'),
  })
  return unlessEmpty(input) ?? true
}
