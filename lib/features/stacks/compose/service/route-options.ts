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

/** A reader for each option, by its YAML key. `fieldsOf` then converts the keys to spec field names. */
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
