/** Reads the options of an HTTP route in a Compose file's `x-skein-routes`, such as authentication, CORS and rate limits. */
import type { RouteOptions } from '../../../../model/traffic/route-options.js'
import { type Diagnostics, recordError } from '../diagnostics.js'
import {
  readCount,
  readDuration,
  readFlag,
  readMemory,
  readPairs,
  readText,
  reportUnexpected,
  type YamlField,
} from '../fields.js'
import { choiceOf, type FieldReader, fieldAt, mapOf, oneOrListOf } from '../readers.js'
import { isNothing } from '../source/source.js'
import { expectedRate, parseRate } from '../values/rate.js'

const readTexts = oneOrListOf(readText)
const readHeaders: FieldReader<unknown> = (field, diagnostics) => readPairs(field, () => '', diagnostics)
const readRate: FieldReader<unknown> = (field, diagnostics) =>
  (field.source.kind === 'scalar' && parseRate(field.source.text)) || reportUnexpected(field, expectedRate, diagnostics)

/** The YAML keys whose spec field is not simply the key in camel case. */
const fieldOfKey: Readonly<Record<string, string>> = {
  max_age: 'maxAgeMs',
  min_size: 'minBytes',
  response: 'responseMs',
  idle: 'idleMs',
  period: 'periodMs',
  max_body: 'bodyBytesMax',
}

/**
 * A reader for each option, by its YAML key. `fieldsOf` then converts the keys to spec field names.
 *
 * @composeKeys services.x-skein-routes
 * - `allow`, `deny`: These list the addresses and CIDR ranges of the only clients that are served, and of clients that get status
 *   403.
 * - `basic_auth`, `forward_auth`: The route requires HTTP basic authentication, or asks another service whether each request may
 *   pass.
 * - `guard_prefix`: With `true`, access rules and authentication also cover paths that only begin with the text of `path`.
 * - `rate_limit`: This limits the requests of each client address, on each node.
 * - `redirect_to`: Every request is redirected to this host or URL.
 * - `cors`: This lets pages of other origins call the route.
 * - `request_headers`, `response_headers`: These set headers of the request and of the response. An empty value removes the
 *   header.
 * - `sticky`: A cookie routes each client to the same task.
 * - `prefer_local`: With `true`, a request goes to a task on the node that has received it, if one there can serve it.
 * - `assets`: While two versions serve, a request below this path that gets status 404 is retried on the other version.
 * - `compress`: Responses are compressed with brotli or gzip.
 * - `timeouts`: This limits how long the proxy waits for the task.
 * - `http2`: With `false`, HTTPS clients of this host are not offered HTTP/2.
 *
 * @composeKeys services.x-skein-routes.cors
 * - `origins`, `methods`, `headers`, `credentials`: These list the allowed origins, methods and request headers, and say whether
 *   a page may send cookies and passwords.
 * - `expose`, `max_age`: These list the response headers that a page may read, and say how long a browser may cache a preflight
 *   response.
 *
 * @composeKeys services.x-skein-routes.rate_limit
 * - `requests`, `period`, `burst`: A client may send `requests` in each `period` on average, and `burst` at once after a pause.
 *
 * @composeKeys services.x-skein-routes.basic_auth
 * - `secret`, `realm`: These name the secret with the `htpasswd` lines, and the protected area that the client is shown.
 * - `user_header`, `remove_header`: These name a header in which the task gets the user's name, and remove the `Authorization`
 *   header.
 *
 * @composeKeys services.x-skein-routes.forward_auth
 * - `url`: This URL gets a GET for each request. Status 2xx lets the request pass.
 * - `request_headers`, `response_headers`: These list the client's headers that are sent there, and the headers of the response
 *   that the task gets.
 *
 * @composeKeys services.x-skein-routes.sticky
 * - `cookie`, `max_age`, `secure`, `http_only`, `same_site`, `domain`: These give the name of the cookie, and its attributes.
 *
 * @composeKeys services.x-skein-routes.compress
 * - `min_size`, `types`, `except_types`: These choose the responses to compress, by their size and media type.
 *
 * @composeKeys services.x-skein-routes.timeouts
 * - `response`, `idle`: These limit the wait for the head of the response, and the time without data in either direction.
 */
export function routeOptionReaders(readSecret: FieldReader<string>) {
  // Reads a scalar with `short`, and a map with the readers in `keys`.
  const shortOr = (short: FieldReader<unknown>, keys: Record<string, FieldReader<unknown>>): FieldReader<unknown> => {
    return (field, diagnostics) => (field.source.kind === 'scalar' ? short : section(keys))(field, diagnostics)
  }
  return {
    allow: readTexts,
    deny: readTexts,
    redirect_to: readText,
    cors: section({
      origins: readTexts,
      methods: readTexts,
      headers: readTexts,
      expose: readTexts,
      credentials: readFlag,
      max_age: readDuration,
    }),
    rate_limit: shortOr(readRate, { requests: readCount, period: readDuration, burst: readCount }),
    basic_auth: shortOr((field, diagnostics) => named('secret', readSecret(field, diagnostics)), {
      secret: readSecret,
      realm: readText,
      user_header: readText,
      remove_header: readFlag,
    }),
    forward_auth: shortOr((field, diagnostics) => named('url', readText(field, diagnostics)), {
      url: readText,
      request_headers: readTexts,
      response_headers: readTexts,
    }),
    guard_prefix: readFlag,
    request_headers: readHeaders,
    response_headers: readHeaders,
    sticky: shortOr(readFlag, {
      cookie: readText,
      max_age: readDuration,
      secure: readFlag,
      http_only: readFlag,
      same_site: choiceOf('lax', 'strict', 'none'),
      domain: readText,
    }),
    prefer_local: readFlag,
    assets: readText,
    compress: shortOr(readFlag, { min_size: readMemory, types: readTexts, except_types: readTexts }),
    timeouts: section({ response: readDuration, idle: readDuration }),
    http2: readFlag,
  }
}

/** Converts YAML keys to spec field names. The values are validated later, with the whole spec. */
export function fieldsOf(values: object): RouteOptions {
  const camel = (key: string): string => key.replace(/_(.)/g, (_all, letter: string) => letter.toUpperCase())
  return Object.fromEntries(Object.entries(values).map(([key, value]) => [fieldOfKey[key] ?? camel(key), value]))
}

/** The reverse of `fieldsOf`, for a whole route. */
export function keysOf(route: object): object {
  const entries = Object.entries(route).map(([name, value]: [string, unknown]) => {
    const key = Object.keys(fieldOfKey).find((each) => fieldOfKey[each] === name)
    const isSection = typeof value === 'object' && value !== null && !Array.isArray(value) && !name.endsWith('Headers')
    const written = isSection ? keysOf(value) : name.endsWith('Ms') ? `${value}ms` : value
    return [key ?? name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`), written]
  })
  return Object.fromEntries(entries)
}

/**
 * Rejects an access rule without a value. Elsewhere such a key counts as absent, but here an indentation mistake would leave the
 * route unprotected.
 */
export function rejectEmptyAccessRules(field: YamlField, diagnostics: Diagnostics): void {
  for (const { key, value } of field.source.kind === 'map' ? field.source.entries : [])
    if (['allow', 'deny', 'rate_limit', 'basic_auth', 'forward_auth'].includes(key) && isNothing(value))
      recordError(fieldAt(field, key), 'has no value; give one, or remove the key to open the route', diagnostics)
}

function section(keys: Record<string, FieldReader<unknown>>): FieldReader<unknown> {
  return (field, diagnostics) => fieldsOf(mapOf(keys)(field, diagnostics))
}

function named(name: string, value: string | undefined): object | undefined {
  return value === undefined ? undefined : { [name]: value }
}
