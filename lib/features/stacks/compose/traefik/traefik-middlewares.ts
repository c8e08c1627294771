/**
 * Collects the Traefik middlewares that a stack's labels define, and converts them to options for the routes of skein's own
 * proxy. A router may use a middleware of any service. A middleware that cannot be converted might restrict access, so it gets a
 * `blocker`, which prevents the route from being created.
 */
import { isDeepStrictEqual } from 'node:util'
import { isSkeinError } from '../../../../base/errors.js'
import { schemaOf } from '../../../../model/spec/spec-field.js'
import { readUsers } from '../../../../model/traffic/htpasswd.js'
import { routeOptionFields } from '../../../../model/traffic/route-option-fields.js'
import { isRestricted, type RouteOptions } from '../../../../model/traffic/route-options.js'
import { checkSchema } from '../../../../model/validate.js'
import { namespaceLabel } from '../deploy-plan.js'
import { type Diagnostics, recordError, reportNoEffect } from '../diagnostics.js'
import { omitUndefined, unlessEmpty } from '../readers.js'
import type { FileContext } from '../service/file-context.js'
import type { DesiredPayload } from '../service/payloads.js'
import type { FileService } from '../service/service.js'
import { type EntrySetting, entrySettingsOf } from './entry-points.js'
import { isOff, itemsOf, labelsOf, type TraefikLabel, type TraefikLabels } from './traefik-labels.js'
import { middlewareKinds, TraefikSettings } from './traefik-options.js'

export interface Middleware {
  /** Its labels, without `traefik.http.middlewares.NAME.`. */
  readonly labels: TraefikLabels
  readonly options: RouteOptions
  /** Why no route may be made for a router that uses it. */
  readonly blocker?: string
  /** The names of a chain's middlewares. */
  readonly members?: readonly string[]
}

const definition = /^traefik\.http\.middlewares\.([^.]+)\.(.+)$/
const optionsSchema = schemaOf(routeOptionFields)
const secretNameMax = 64
/** Limits the expansion of chains, which may nest or form a cycle. */
const chainedMax = 64

export class Middlewares {
  /** The secrets that hold the users of `basicauth.users`, by name. */
  readonly secrets = new Map<string, DesiredPayload>()
  readonly entrySettings: readonly EntrySetting[]
  readonly #context: Pick<FileContext, 'stack' | 'secrets'>
  readonly #diagnostics: Diagnostics
  /** The labels of each middleware, by its name and by the service that defines it. */
  readonly #definitions = new Map<string, Map<string, Map<string, TraefikLabel>>>()
  readonly #read = new Map<TraefikLabels, Middleware>()
  /** Caches `#shared`. */
  readonly #found = new Map<string, Middleware>()

  constructor(services: readonly FileService[], context: Pick<FileContext, 'stack' | 'secrets'>, diagnostics: Diagnostics) {
    this.entrySettings = services.flatMap(entrySettingsOf)
    this.#context = context
    this.#diagnostics = diagnostics
    for (const service of services) {
      const labels = labelsOf(service)
      for (const [written, label] of isOff(labels.get('traefik.enable')) ? [] : labels) {
        const [, name, key = ''] = definition.exec(written) ?? []
        if (name === undefined) continue
        const byService = this.#definitions.get(name) ?? new Map<string, Map<string, TraefikLabel>>()
        byService.set(service.key, (byService.get(service.key) ?? new Map<string, TraefikLabel>()).set(key, label))
        this.#definitions.set(name, byService)
      }
    }
  }

  /** The middlewares that a label names, in their order, with the members of each chain in its place. */
  listed(label: TraefikLabel | undefined, service: FileService): readonly Middleware[] {
    let chained = 0
    const expand = (name: string): readonly Middleware[] => {
      const middleware = this.#find(name, service)
      if (middleware.members === undefined) return [middleware]
      chained += middleware.members.length
      if (chained <= chainedMax) return middleware.members.flatMap(expand)
      return [unusable(`the chain ${name} contains itself, or the router's chains have more than ${chainedMax} members`)]
    }
    return itemsOf(label).flatMap(expand)
  }

  /**
   * Labels define middlewares only for Traefik's Docker and Swarm providers, so `auth@file` does not refer to the labels' `auth`.
   */
  #find(written: string, { key }: FileService): Middleware {
    const name = written.toLowerCase().replace(/@(?:docker|swarm)$/, '')
    const own = this.#definitions.get(name)?.get(key)
    const found = own === undefined ? (this.#found.get(name) ?? this.#shared(name)) : this.#middleware(name, own)
    if (own === undefined) this.#found.set(name, found)
    return found
  }

  /** Finds a middleware that other services define. All their definitions must agree. */
  #shared(name: string): Middleware {
    const [first, ...others] = this.#definitions.get(name)?.values() ?? []
    const values = (labels: TraefikLabels) => new Map([...labels].map(([key, { value }]) => [key, value]))
    if (first === undefined) return unusable(`no service of the stack defines the middleware ${name}, which may restrict access`)
    if (others.every((other) => isDeepStrictEqual(values(other), values(first)))) return this.#middleware(name, first)
    return unusable(`several services define the middleware ${name} in different ways`)
  }

  #middleware(name: string, labels: TraefikLabels): Middleware {
    const middleware = this.#read.get(labels) ?? this.#readMiddleware(name, labels)
    this.#read.set(labels, middleware)
    return middleware
  }

  #readMiddleware(name: string, labels: TraefikLabels): Middleware {
    const [kindName = '', second] = new Set([...labels.keys()].map((key) => key.split('.')[0] ?? ''))
    const kind = Object.hasOwn(middlewareKinds, kindName) ? middlewareKinds[kindName] : undefined
    if (second !== undefined) return unusable(`the middleware ${name} is both ${kindName} and ${second}`)
    if (kind === undefined) return unusable(`the middleware ${name} is ${kindName}, which may restrict access`)
    const settings = new TraefikSettings(labels, `${kindName}.`)
    const input = kind.read(settings)
    const users = input.basicAuth && this.#usersOf(name, settings)
    if (users?.blocker !== undefined) return unusable(users.blocker)
    // `unread` holds the settings that the conversion did not use. Only those known not to restrict access may be ignored.
    const unknown = [...settings.unread.keys()].find((key) => !kind.harmless.test(key))
    if (unknown !== undefined) return unusable(`${kindName}.${unknown} of the middleware ${name} may restrict access`)
    const options = { ...input, ...(input.basicAuth && { basicAuth: { ...input.basicAuth, ...users } }) }
    const fault = routeOptionsError(options)
    if (fault !== undefined) {
      // An access rule that skein rejects may be valid for a Traefik that runs in the stack. It blocks the routes, but does not
      // fail the deploy.
      if (!isRestricted(options)) recordError(([...labels.values()] as [TraefikLabel])[0].location, fault, this.#diagnostics)
      return unusable(`the middleware ${name} cannot be used (${fault})`)
    }
    for (const label of settings.unread.values())
      reportNoEffect(label.location, 'routes do not use this Traefik label', this.#diagnostics)
    return { labels, options, ...(kindName === 'chain' && { members: settings.list('middlewares') ?? [] }) }
  }

  /** A route's basic auth reads its users from a secret, so users that are listed in a label become a new secret of the stack. */
  #usersOf(name: string, settings: TraefikSettings): { readonly secret?: string; readonly blocker?: string } {
    const { stack, secrets } = this.#context
    const [label, file] = [settings.label('users'), settings.text('usersfile')]
    if (file !== undefined) {
      const secret = label === undefined ? secrets.get(/^\/run\/secrets\/(.+)$/.exec(file)?.[1] ?? '') : undefined
      const blocker = `the users of the middleware ${name} must be either in \`users\`, or in /run/secrets/ and a secret of the stack`
      return secret === undefined ? { blocker } : { secret }
    }
    const text = itemsOf(label).join('\n')
    const { fault } = readUsers(text)
    if (label === undefined || fault !== undefined)
      return { blocker: `in the users of the middleware ${name}, ${fault}, and write each $ of a label as $$` }
    const taken = new Set(secrets.values())
    for (let number = 1; ; number++) {
      const suffix = number === 1 ? '-users' : `-users${number}`
      const secret = `${stack}_${name.replace(/[^-\w]/g, '-')}`.slice(0, secretNameMax - suffix.length) + suffix
      const from = { type: 'text', text } as const
      if (taken.has(secret) || !isDeepStrictEqual(this.secrets.get(secret)?.from ?? from, from)) continue
      const { path, line } = label.location
      this.secrets.set(secret, { name: secret, labels: { [namespaceLabel]: stack }, from, at: { path, line } })
      return { secret }
    }
  }
}

/** The validation error of the options, or undefined if they are valid. */
export function routeOptionsError(options: RouteOptions): string | undefined {
  try {
    checkSchema(optionsSchema, options, '')
    return undefined
  } catch (error) {
    if (!isSkeinError(error, 'ERR_SKEIN_INVALID_SPEC')) throw error
    return error.message
  }
}

/** Returns undefined if both set the same kind of access rule to different values. Otherwise the later options win. */
export function mergeRouteOptions<Options extends RouteOptions>(first: Options, second: Options): Options | undefined {
  const differs = (name: keyof RouteOptions): boolean =>
    first[name] !== undefined && second[name] !== undefined && !isDeepStrictEqual(first[name], second[name])
  if ((['allow', 'rateLimit', 'basicAuth', 'forwardAuth'] as const).some(differs)) return undefined
  const headers = omitUndefined({
    requestHeaders: unlessEmpty({ ...first.requestHeaders, ...second.requestHeaders }),
    // A response passes the middlewares in reverse order.
    responseHeaders: unlessEmpty({ ...second.responseHeaders, ...first.responseHeaders }),
  })
  return { ...first, ...second, ...headers }
}

function unusable(blocker: string): Middleware {
  return { labels: new Map(), options: {}, blocker }
}
