/** Reads the target of a request, and rewrites headers for the next hop (RFC 9110 §7.6). Pure. */
import { randomUUID } from 'node:crypto'
import type { IncomingMessage } from 'node:http'
import { plainHost } from '../../../../model/traffic/http-route.js'

export interface RequestTarget {
  /** Host and port, as the client wrote them. */
  readonly authority: string
  readonly host: string
  readonly path: string
  /** With its question mark, or ''. */
  readonly query: string
}

/** The client's connection, or the client that trusted proxies report. */
export interface RequestOrigin {
  readonly scheme: 'http' | 'https'
  readonly address: string
  readonly localPort: number
  /** The connection comes from a trusted proxy. */
  readonly isTrusted?: boolean
  /** The host for which a client of HTTP/2 has made its TLS handshake. */
  readonly serverName?: string
  /** The addresses of the trusted proxies, in the order in which the request passed them. */
  readonly proxies?: readonly string[]
  /** The host and port that a trusted proxy was asked for. */
  readonly authority?: string
}

export type RequestHead = Pick<IncomingMessage, 'headers' | 'rawHeaders' | 'url' | 'method' | 'httpVersion'>
type Head = Pick<IncomingMessage, 'headers' | 'rawHeaders' | 'url' | 'method'>

const targetForm = /^(?:https?:\/\/([^/?#]*))?(\/[!"$->@-\xff]*)?(\?[!-\xff]*)?$/i
export const authorityForm = /^(?:[-\w.]{0,254}|\[[0-9a-f:.]{2,45}\])(?::\d{0,5})?$/i
/** A task could resolve `/public/../admin` to a path that its route does not cover. Clients remove such segments themselves. */
const dotSegment = /[/\\](?:\.|%2e){1,2}(?:[/\\;]|$)/i
/** nginx and others decode an escaped slash before they resolve dot segments. */
const escapedDotSegment = /(?:[/\\]|%2f|%5c)(?:\.|%2e){2}(?:[/\\;]|%2f|%5c|$)/i
const hopByHop = new Set([
  'connection',
  'keep-alive',
  'proxy-connection',
  'proxy-authorization',
  'te',
  'trailer',
  'transfer-encoding',
  'upgrade',
])
/** Set by the proxy alone. CGI-style servers read `_` as `-`. */
const replaced = /^(?:host|expect|forwarded|x[-_]forwarded[-_].*|x[-_]real[-_]ip|x[-_]request[-_]id)$/
/** Like `replaced`, but lets a trusted proxy pass further headers, such as `X-Forwarded-User`. */
const replacedBehindProxy = new RegExp(`(?!x-forwarded-(?!(?:for|proto|host|port)$)[-a-z]+$)${replaced.source}`)
const idForm = /^[-\w.:;=+/@]{1,128}$/

/** Undefined for a request that has no single, well-formed target. */
export function readTarget({ url = '', headers, rawHeaders }: Head): RequestTarget | undefined {
  const [match, authority = headers.host ?? '', path = '/', query = ''] = targetForm.exec(url) ?? []
  let hosts = 0
  for (let index = 0; index < rawHeaders.length; index += 2) if (isNamed(rawHeaders[index] as string, 'host')) hosts++
  if (match === undefined || hosts > 1 || !authorityForm.test(authority) || dotSegment.test(path)) return undefined
  return { authority, host: plainHost(authority), path, query }
}

/** Whether a task could resolve the path to one outside the route's prefix. Below `/`, an escaped `../` may be ordinary data. */
export function mayLeave(prefix: string, path: string): boolean {
  return prefix !== '/' && escapedDotSegment.test(path)
}

export function hasBody({ headers }: Pick<Head, 'headers'>): boolean {
  return headers['transfer-encoding'] !== undefined || Number(headers['content-length']) > 0
}

/** An offer of HTTP/2 is ignored, because later requests on such a connection would bypass the routes. */
export function wantsUpgrade({ headers }: Pick<Head, 'headers'>): boolean {
  const { upgrade, connection = '' } = headers
  return upgrade !== undefined && /\bupgrade\b/i.test(connection) && !/h2c/i.test(upgrade) && !hasBody({ headers })
}

/** Whether the response is a stream of server-sent events without a known end. */
export function isEventStream(headers: readonly string[]): boolean {
  return (
    headerOf(headers, 'content-length') === undefined && /^text\/event-stream\b/i.test(headerOf(headers, 'content-type') ?? '')
  )
}

/** Whether the bytes begin with the head of an upgrade or of an event stream. */
export function isStreamHead(bytes: Buffer): boolean {
  if (bytes.toString('latin1', 0, 7) !== 'HTTP/1.') return false
  const end = bytes.indexOf('\r\n\r\n')
  return /^HTTP\/1\.\d 101|\ncontent-type:[ \t]*text\/event-stream\b/i.test(
    bytes.toString('latin1', 0, end < 0 ? undefined : end),
  )
}

/** A head as it goes on the wire, in Latin-1. */
export function headText(status: number, message: string, headers: readonly string[]): string {
  const lines = pairsOf(headers).map(([name, value]) => `${name}: ${value}\r\n`)
  return `HTTP/1.1 ${status} ${message}\r\n${lines.join('')}\r\n`
}

/** Whether the client waits for status 100 before it sends its body (RFC 9110 §10.1.1). */
export function expectsContinue(request: Pick<IncomingMessage, 'headers' | 'httpVersion'>): boolean {
  return request.httpVersion !== '1.0' && hasBody(request) && /\b100-continue\b/i.test(request.headers.expect ?? '')
}

/** The trailers of a request, without the fields that only the proxy may set. */
export function requestTrailers(trailers: readonly string[]): string[] {
  return endToEndHeaders(trailers, replaced)
}

/** The client's own id if it is harmless in a log, so that a trace goes on. Otherwise a new id. */
export function requestIdOf({ headers }: Pick<Head, 'headers'>): string {
  const input = headers['x-request-id']
  return typeof input === 'string' && idForm.test(input) ? input : randomUUID()
}

/** The first value of a header in a list of names and values. @param name In lower case. */
export function headerOf(headers: readonly string[], name: string): string | undefined {
  for (let index = 0; index < headers.length; index += 2) if (isNamed(headers[index] as string, name)) return headers[index + 1]
  return undefined
}

function isNamed(input: string, name: string): boolean {
  return input.length === name.length && input.toLowerCase() === name
}

/**
 * Removes the hop-by-hop headers, and those that match `except`, from a flat list of names and values. Case and order are kept,
 * except as `withLengthLast` needs.
 */
export function endToEndHeaders(headers: readonly string[], except?: RegExp): string[] {
  let retained: string[] = []
  let connection = ''
  let hasDisposition = false
  for (let index = 0; index < headers.length; index += 2) {
    const name = headers[index] as string
    const value = headers[index + 1] as string
    const key = name.toLowerCase()
    if (key === 'connection' && value !== 'keep-alive') connection += `,${value}`
    hasDisposition ||= key === 'content-disposition'
    if (!hopByHop.has(key) && !except?.test(key)) retained.push(name, value)
  }
  if (connection !== '') {
    const named = new Set(connection.split(',').map((name) => name.trim().toLowerCase()))
    named.delete('content-length') // without its length, a body would be read as the next message
    retained = pairsOf(retained).flatMap((pair) => (named.has(pair[0].toLowerCase()) ? [] : pair))
  }
  return hasDisposition ? withLengthLast(retained) : retained
}

/** Node decodes a Content-Disposition as UTF-8 if it follows Content-Length, which changes its bytes or makes it invalid. */
function withLengthLast(headers: readonly string[]): string[] {
  const rank = ([name]: readonly [string, string]): number => Number(name.toLowerCase() === 'content-length')
  return pairsOf(headers)
    .sort((a, b) => rank(a) - rank(b))
    .flat()
}

/** The headers that a task gets, except those that concern its connection. */
export function requestHeaders(request: Head, target: RequestTarget, client: RequestOrigin): string[] {
  const { scheme, address, localPort, proxies, authority = target.authority } = client
  const headers = endToEndHeaders(request.rawHeaders, client.isTrusted ? replacedBehindProxy : replaced)
  let [chain, standard] = [address, `${forwardedFor(address)};host="${authority}";proto=${scheme}`]
  for (const proxy of proxies ?? []) [chain, standard] = [`${chain}, ${proxy}`, `${standard}, ${forwardedFor(proxy)}`]
  headers.unshift('Host', target.authority)
  headers.push('X-Forwarded-For', chain, 'X-Real-IP', address, 'X-Forwarded-Proto', scheme)
  headers.push('X-Forwarded-Host', authority, 'X-Forwarded-Port', String(localPort), 'Forwarded', standard)
  return headers
}

function forwardedFor(address: string): string {
  return address.includes(':') ? `for="[${address}]"` : `for=${address}`
}

/** The headers that frame a request in HTTP/1.1. */
export function connectionHeaders(request: RequestHead): string[] {
  const { upgrade = '', 'transfer-encoding': coding, 'content-length': length } = request.headers
  const headers = wantsUpgrade(request) ? ['Connection', 'Upgrade', 'Upgrade', upgrade] : ['Connection', 'keep-alive']
  if (coding !== undefined) headers.push('Transfer-Encoding', coding)
  // Node would send an empty chunked body, which simple servers do not read.
  else if (length === undefined && !isSafe(request)) headers.push('Content-Length', '0')
  if (expectsContinue(request)) headers.push('Expect', '100-continue')
  return headers
}

/** Whether the method changes nothing (RFC 9110 §9.2.1). */
export function isSafe({ method }: Head): boolean {
  return method === 'GET' || method === 'HEAD' || method === 'OPTIONS'
}

export function pairsOf(raw: readonly string[]): [string, string][] {
  return raw.flatMap((name, index): [string, string][] => (index % 2 === 0 ? [[name, raw[index + 1] as string]] : []))
}
