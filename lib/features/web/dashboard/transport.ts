/**
 * Security checks on the dashboard's HTTP requests: whether the connection is confidential enough for access keys and terminals,
 * and whether a request or a WebSocket is same-origin.
 */
import type { IncomingHttpHeaders } from 'node:http'
import { addressMatcher } from '../../../model/traffic/address-ranges.js'
import { pageHeader } from './protocol.js'

export interface IncomingRequest {
  readonly headers: IncomingHttpHeaders
  readonly socket: { readonly remoteAddress?: string | undefined; readonly encrypted?: boolean }
}

export type IsTrusted = (address: string) => boolean

const isLoopback = addressMatcher(['127.0.0.0/8', '::1'])
const loopbackHost = /^(?:localhost|127(?:\.\d{1,3}){3}|\[::1\])(?::\d+)?$/i
const proxyHeaders = ['forwarded', 'via', 'x-forwarded-for', 'x-forwarded-host', 'x-forwarded-proto', 'x-real-ip']

/** True if nobody on a network can have read the request: it came over TLS, or has never left this host. */
export function isPrivate({ headers, socket }: IncomingRequest, isTrusted: IsTrusted): boolean {
  const from = socket.remoteAddress ?? ''
  const schemes = headers['x-forwarded-proto']?.toString().split(',')
  // A proxy may append to a header that the client has made up, so every hop must be encrypted.
  if (schemes !== undefined && isTrusted(from)) return schemes.every((scheme) => /^(?:https|wss)$/i.test(scheme.trim()))
  if (socket.encrypted === true) return true
  // A proxy on this host connects from loopback too. Its headers, or the name that the browser used, give it away.
  return isLoopback(from) && loopbackHost.test(headers.host ?? '') && !proxyHeaders.some((name) => name in headers)
}

/** True if a page of this server opened the WebSocket. Browsers let any other site try (RFC 6455 §10.2). */
export function isOwnOrigin({ headers, socket }: IncomingRequest, isTrusted: IsTrusted): boolean {
  const { origin = '' } = headers
  if (!URL.canParse(origin)) return false
  const { protocol } = new URL(origin)
  const forwarded = isTrusted(socket.remoteAddress ?? '') ? headers['x-forwarded-host'] : undefined
  const own = `${protocol}//${forwarded?.toString().split(',').at(-1)?.trim() ?? headers.host}`
  const isScheme = protocol === 'https:' || (protocol === 'http:' && socket.encrypted !== true)
  return isScheme && URL.canParse(own) && new URL(own).origin === origin
}

/**
 * True if a script of this origin sent the request. An app's cookies also come with the requests of other sites, and its CORS
 * settings may let those set any header. Browsers send `Sec-Fetch-Site` only over TLS and to localhost, hence `Origin`.
 */
export function isFromOwnPage({ headers }: Pick<IncomingRequest, 'headers'>): boolean {
  const { origin, host, 'sec-fetch-site': site } = headers
  if (headers[pageHeader] === undefined) return false
  if (site !== undefined) return site === 'same-origin'
  return origin === undefined || (host !== undefined && URL.parse(origin)?.host === host)
}
