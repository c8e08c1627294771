/**
 * The schema and metadata of each route option, as part of the `spec-fields` table. `level` is the feature level that the option
 * needs. `change: 'keep'` means that changing it replaces no task, and `tenant: true` that any namespace may set it.
 */

import { dayMs } from '../../base/clock.js'
import { payloadNameSchema } from '../data/payload.js'
import type { SpecFieldTable } from '../spec/spec-field.js'
import { bytesFrom, milliseconds, someMilliseconds } from '../spec/spec-values.js'
import { flag, flagOr, integerInRange, listOf, mapOf, oneOf, refine, type Schema, text } from '../validate.js'
import { isAddressRange } from './address-ranges.js'
import { pathForm } from './http-route.js'
import type { RouteOptions } from './route-options.js'

const option = { level: 5, change: 'keep', tenant: true } as const
const ofRateLimit = { ...option, level: 6 } as const

/** RFC 9110 §5.6.2. */
const tokenForm = /^[-\w!#$%&'*+.^`|~]{1,128}$/
/** Headers that delimit a message or belong to one connection. Only the proxy sets them. */
export const framingHeader =
  /^(?:connection|content-length|expect|keep-alive|proxy-connection|te|trailer|transfer-encoding|upgrade)$/i

const token = (expected: string) => text(tokenForm, expected)
const headerName = refine(
  token('the name of a header'),
  (name) => !framingHeader.test(name),
  'a header that does not control the connection or the length of the body',
)
const headerNames = listOf(headerName, 64, 'names of headers')
const headers = refine(
  mapOf(headerName, text(/^[\t -~]{0,4096}$/, 'at most 4096 printable ASCII characters, without a line break')),
  (all) => Object.keys(all).length <= 64 && JSON.stringify(all).length <= 12 * 1024,
  'at most 64 headers of 12 KiB in all',
)
const ranges = listOf(
  refine(text(/^.{1,64}$/, 'an IP address or a range'), isAddressRange, 'an IP address, or a range such as 10.0.0.0/8'),
  1024,
  'addresses',
)
const mediaTypes = listOf(text(/^[-\w.+]{1,64}\/[-\w.+]{1,128}$/, 'a media type such as text/html'), 64, 'media types')
const requests = integerInRange(1, 1_000_000, 'requests')
const lifetimeMs = integerInRange(0, 400 * dayMs, 'milliseconds')
const url = (form: RegExp, expected: string) =>
  refine(text(form, expected), (input) => URL.canParse(input.includes('://') ? input : `http://${input}`), expected)

export const routeOptionFields = {
  allow: { ...option, schema: refine(ranges, (list) => list.length > 0, 'at least one address; leave it out to allow all') },
  deny: { ...option, schema: ranges },
  redirectTo: {
    ...option,
    schema: url(
      /^(?:[-\w.]{1,253}(?::\d{1,5})?|https?:\/\/[-\w.]{1,253}(?::\d{1,5})?(?:\/[-\w.~%!$&'()+,;=:@/]{0,1024})?)$/,
      'a host such as example.com, or a URL without a query such as https://example.com/shop',
    ),
  },
  cors: {
    ...option,
    fields: {
      origins: {
        ...option,
        isRequired: true,
        schema: listOf(
          text(/^(?:\*|null|[a-z][-+.a-z\d]{0,31}:\/\/[-\w.:[\]]{1,260})$/, '* or an origin such as https://app.example.com'),
          256,
          'origins',
        ),
      },
      methods: { ...option, schema: listOf(token('a method'), 64, 'methods') },
      headers: { ...option, schema: listOf(token('the name of a header'), 64, 'names of headers') },
      expose: { ...option, schema: listOf(token('the name of a header'), 64, 'names of headers') },
      credentials: { ...option, schema: flag() },
      maxAgeMs: { ...option, schema: lifetimeMs },
    },
  },
  rateLimit: {
    ...ofRateLimit,
    fields: {
      requests: { ...ofRateLimit, isRequired: true, schema: requests },
      periodMs: { ...ofRateLimit, schema: integerInRange(1, dayMs, 'milliseconds') },
      burst: { ...ofRateLimit, schema: requests },
    },
  },
  basicAuth: {
    ...option,
    fields: {
      secret: { ...option, isRequired: true, schema: payloadNameSchema },
      realm: { ...option, schema: text(/^[ !#-[\]-~]{1,128}$/, 'at most 128 printable ASCII characters, without " and \\') },
      userHeader: { ...option, schema: headerName },
      removeHeader: { ...option, schema: flag() },
    },
  },
  forwardAuth: {
    ...option,
    fields: {
      url: {
        ...option,
        isRequired: true,
        schema: url(
          /^https?:\/\/[-\w.:[\]]{1,260}(?:[/?][!"$-~]{0,2048})?$/,
          'a URL without a password, such as http://auth:9091/verify',
        ),
      },
      requestHeaders: { ...option, schema: headerNames },
      responseHeaders: { ...option, schema: headerNames },
    },
  },
  guardPrefix: { ...option, schema: flag() },
  requestHeaders: {
    ...option,
    schema: refine(
      headers,
      (all) => Object.entries(all).every(([name, value]) => !/^host$/i.test(name) || /^[-\w.:[\]]{1,260}$/.test(value)),
      'a host name in Host',
    ),
  },
  responseHeaders: { ...option, schema: headers },
  sticky: {
    ...option,
    schema: (cookie: Schema) => flagOr(cookie),
    fields: {
      cookie: { ...option, schema: token('the name of a cookie') },
      maxAgeMs: { ...option, schema: integerInRange(1_000, 400 * dayMs, 'milliseconds') },
      secure: { ...option, schema: flag() },
      httpOnly: { ...option, schema: flag() },
      sameSite: { ...option, schema: oneOf(['lax', 'strict', 'none']) },
      domain: { ...option, schema: text(/^[-\w.]{1,253}$/, 'a domain') },
    },
  },
  preferLocal: { ...option, level: 8, schema: flag() },
  assets: { ...option, level: 7, schema: text(pathForm, 'a path such as /assets') },
  compress: {
    ...option,
    schema: (settings: Schema) => flagOr(settings),
    fields: {
      minBytes: { ...option, schema: bytesFrom(0) },
      types: { ...option, schema: mediaTypes },
      exceptTypes: { ...option, schema: mediaTypes },
    },
  },
  timeouts: {
    ...option,
    fields: { responseMs: { ...option, schema: someMilliseconds }, idleMs: { ...option, schema: milliseconds } },
  },
  http2: { ...option, level: 8, schema: flag() },
} as const satisfies SpecFieldTable<RouteOptions>
