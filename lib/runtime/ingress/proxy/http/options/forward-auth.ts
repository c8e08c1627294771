/**
 * The `forwardAuth` option of an HTTP route. The proxy first sends each request's headers to an authentication service, inside
 * the cluster or outside it. A 2xx response lets the request through, and any other response goes to the client instead.
 */
import { once } from 'node:events'
import { readFile } from 'node:fs/promises'
import { request as httpRequest, type IncomingMessage, type OutgoingHttpHeaders, type RequestOptions } from 'node:http'
import type { Socket } from 'node:net'
import { createSecureContext, rootCertificates, type SecureContext } from 'node:tls'
import { readStreamAtMost } from '../../../../../base/async/read-stream.js'
import { messageOf } from '../../../../../base/errors.js'
import type { CatalogService } from '../../../../../model/traffic/catalog.js'
import { framingHeader } from '../../../../../model/traffic/route-option-fields.js'
import { type ForwardAuth, isOutsideCluster, type RouteOptions } from '../../../../../model/traffic/route-options.js'
import { type Catalog, namesOn, portByNumber } from '../../../../discovery/index.js'
import { destinationAt } from '../../../destination.js'
import type { ProxyContext } from '../../context.js'
import type { RequestContext, RouteStep } from '../request-context.js'
import { replaceHeader, valuesOf } from './headers.js'

type Deps = Pick<ProxyContext, 'catalog' | 'dialer'>

interface AuthResponse {
  readonly status: number
  readonly headers: readonly string[]
  readonly body: Buffer
}

/** Longer than the 5 s for which a connection waits for a task. */
const responseTimeoutMs = 10_000
/** Enough for a login page. The body is held in memory. */
const bodyBytesMax = 1024 * 1024
/** Marks the proxy's own authentication request, which would otherwise loop if its URL leads to a route with forward auth. */
const marker = 'x-skein-forward-auth'
/**
 * These headers are removed, because authentication services prefer them to the proxy's. A client could use them to have another
 * URL authorised.
 */
const misleading = /^x[-_](?:original|rewrite)[-_]/i
const setByProxy = /^(?:x-forwarded-(?:for|proto|host|port|prefix)|x-real-ip|x-request-id|forwarded)$/i

let trusted: ReturnType<typeof extraTrust> | undefined

export function forwardAuth({ forwardAuth: settings }: RouteOptions, service: CatalogService, deps: Deps): RouteStep | undefined {
  if (settings === undefined) return undefined
  const url = new URL(settings.url)
  return async (request) => {
    const fail = (reason: string): void =>
      request.respond(503, { cause: `forward auth failed: ${reason}`, body: 'the request cannot be authorized now\n' })
    if (request.header(marker) !== undefined) return fail(`${url.host} leads to a route with forward auth; name the service`)
    for (const name of settings.responseHeaders ?? [])
      if (!setByProxy.test(name)) replaceHeader(request.headers, name, ownValues(request, name))
    const overdue = new AbortController()
    const abort = (): void => overdue.abort()
    const timer = setTimeout(abort, responseTimeoutMs)
    request.downstream.sink.on('close', abort)
    try {
      const options = {
        headers: authRequestHeaders(request, settings, url) as unknown as OutgoingHttpHeaders,
        signal: overdue.signal,
      }
      const { status, headers, body } = isOutsideCluster(url)
        ? await queryExternal(url, options, service)
        : await queryService(url, options, service, deps)
      if (status < 200 || status > 299)
        return request.respond(status, {
          cause: `forward auth returned status ${status}`,
          headers: headersExcept(headers, framingHeader),
          body,
        })
      for (const name of settings.responseHeaders ?? [])
        replaceHeader(request.headers, name, valuesOf(headers, name.toLowerCase()))
    } catch (error) {
      fail(overdue.signal.aborted ? `${url.host} did not respond within ${responseTimeoutMs / 1000} s` : messageOf(error))
    } finally {
      clearTimeout(timer)
      request.downstream.sink.off('close', abort)
    }
  }
}

/**
 * The client's values to keep for a header that the authentication service sets. Only credentials are kept, so that a client
 * cannot supply its own identity.
 */
function ownValues({ headers }: RequestContext, name: string): readonly string[] {
  return /^(?:authorization|cookie)$/i.test(name) ? valuesOf(headers, name.toLowerCase()) : []
}

function authRequestHeaders(
  { headers, method, target }: RequestContext,
  { requestHeaders }: ForwardAuth,
  url: URL,
): readonly string[] {
  const wanted = requestHeaders?.map((name) => name.toLowerCase())
  const question = headersExcept(headers, {
    test: (name) =>
      framingHeader.test(name) ||
      misleading.test(name) ||
      (wanted?.includes(name.toLowerCase()) === false && !setByProxy.test(name)),
  })
  // The host and the path are those that chose the route, whatever a proxy in front has passed on.
  const forwarded = {
    'X-Forwarded-Method': method,
    'X-Forwarded-Host': target.authority,
    'X-Forwarded-Uri': target.path + target.query,
  }
  for (const [name, value] of Object.entries({ Host: url.host, ...forwarded, [marker]: '1' }))
    replaceHeader(question, name, [value])
  return question
}

function headersExcept(headers: readonly string[], unwanted: Pick<RegExp, 'test'>): string[] {
  return headers.filter((_text, index) => !unwanted.test(headers[index - (index % 2)] as string))
}

async function queryService(
  url: URL,
  options: RequestOptions,
  requester: CatalogService,
  { catalog, dialer }: Deps,
): Promise<AuthResponse> {
  const service = findService(catalog, requester, url.hostname)
  const to = destinationAt(service, portByNumber(service, 'tcp', Number(url.port || 80)))
  const client = {
    get destroyed() {
      return options.signal?.aborted === true
    },
  }
  const { stream } = await dialer.dial({ ...to, carries: 'http' }, client)
  try {
    return await readAuthResponse(httpRequest(url, { ...options, createConnection: () => stream as Socket }))
  } finally {
    stream.destroy()
  }
}

/**
 * Finds the authentication service by name, only in the requester's namespace: in its stack, then by full name, then on its
 * networks.
 */
export function findService(catalog: Catalog, requester: CatalogService, name: string): CatalogService {
  const { stack, namespace, networks } = requester
  const named = (stack === undefined ? undefined : catalog.named(`${stack}_${name}`, namespace)) ?? catalog.named(name, namespace)
  if (named !== undefined) return named
  const own = catalog.services().filter((each) => each.namespace === namespace)
  const [found, second] = new Set(networks.flatMap(({ id }) => namesOn(id, own).get(name) ?? []))
  if (found === undefined) throw new Error(`no service with a port is called ${name}`)
  if (second !== undefined) throw new Error(`several services are called ${name}; write SERVICE.STACK`)
  return found
}

async function queryExternal(url: URL, options: RequestOptions, { namespace }: CatalogService): Promise<AuthResponse> {
  // Only the `default` namespace, which is undefined here, may use a server outside the cluster.
  if (namespace !== undefined) throw new Error(`${url.host} is not a service of namespace ${namespace}`)
  const [send, trust] = url.protocol === 'https:' ? [(await import('node:https')).request, await extraTrust()] : [httpRequest, {}]
  const first = send(url, { ...options, ...trust })
  // The server may have closed the kept connection just now.
  return await readAuthResponse(first).catch((error: unknown) => {
    if (!first.reusedSocket) throw error
    return readAuthResponse(send(url, { ...options, ...trust, agent: false }))
  })
}

/** Adds the authorities of the peer's `NODE_EXTRA_CA_CERTS`. As in Node, a file that cannot be read adds none. */
function extraTrust(): Promise<{ readonly secureContext?: SecureContext }> {
  const file = process.env.SKEIN_PROXY_CA_CERTS
  trusted ??= file
    ? readFile(file, 'utf8').then(
        (extra) => ({ secureContext: createSecureContext({ ca: [...rootCertificates, extra] }) }),
        () => ({}),
      )
    : Promise.resolve({})
  return trusted
}

async function readAuthResponse(outgoing: ReturnType<typeof httpRequest>): Promise<AuthResponse> {
  // After the head, the response reports the errors.
  outgoing.on('error', () => undefined).end()
  outgoing.on('upgrade', (_response, socket) => {
    socket.destroy()
    outgoing.emit('error', new Error('the response switches protocols'))
  })
  const [response] = (await once(outgoing, 'response')) as [IncomingMessage]
  const body = await readStreamAtMost(response, bodyBytesMax + 1)
  if (body.length > bodyBytesMax) throw new Error(`the response has more than ${bodyBytesMax} bytes`)
  return { status: response.statusCode ?? 502, headers: response.rawHeaders, body }
}
