/** Makes acme-client send an order's requests like all other outgoing requests, instead of through its own HTTP client. */
import { AsyncLocalStorage } from 'node:async_hooks'
import { readStreamAtMost } from '../../base/async/read-stream.js'
import { messageOf } from '../../base/errors.js'
import { sendOutgoing } from '../../base/net/outgoing-request.js'

type Axios = typeof import('acme-client')['axios']
type Adapter = Extract<Axios['defaults']['adapter'], (...args: never) => unknown>

export interface TransportDeps {
  readonly directory: string
  readonly signal: AbortSignal
  /** Receives the `Retry-After` header of each response with status 429 or 503 (RFC 8555 §6.6). */
  limited(retryAfter: unknown): void
}

/** No request follows a rate limit, so repeating one that fails with this is futile. */
export class RateLimitError extends Error {}

const stallMs = 30_000
const bodyBytesMax = 1024 * 1024
const redirectsMax = 5
/** The library has one HTTP client for the process, which other peers and the app may use at the same time. */
const current = new AsyncLocalStorage<Adapter>()

/** The library repeats only the errors of its own client, so it sets no timers here that could not be cancelled. */
export async function withTransport<T>(axios: Axios, deps: TransportDeps, work: () => Promise<T>): Promise<T> {
  let limit: Error | undefined
  const adapter: Adapter = async (config) => {
    if (limit !== undefined) throw limit
    const { status, headers, data } = await send(new URL(config.url ?? ''), config, deps.signal).catch((cause: unknown) => {
      const message = `${deps.directory} cannot be reached, or its TLS certificate is not trusted (${messageOf(cause)})`
      throw new Error(message, { cause })
    })
    if (status !== 429 && status !== 503) return { status, statusText: '', headers, data, config }
    deps.limited(headers['retry-after'])
    limit = new RateLimitError(`the authority responded with status ${status}${detailIn(data)}`)
    throw limit
  }
  const hook = axios.interceptors.request.use((config) =>
    current.getStore() === adapter ? Object.assign(config, { adapter }) : config,
  )
  try {
    return await current.run(adapter, work)
  } finally {
    axios.interceptors.request.eject(hook)
  }
}

/** A signed request is valid only for its own URL, so only the others follow redirects. */
async function send(url: URL, config: Parameters<Adapter>[0], signal: AbortSignal, redirects = 0) {
  const text: string | undefined = config.data ?? undefined
  // An app may have made Node's default agent trust a private authority.
  const { ca } = (await import('node:https')).globalAgent.options
  const response = await sendOutgoing(url, {
    ...{ method: (config.method ?? 'GET').toUpperCase(), stallMs, signal, ca },
    ...(text !== undefined && {
      headers: { 'content-type': 'application/jose+json', 'content-length': Buffer.byteLength(text) },
      body: [text],
    }),
  })
  const body = await readStreamAtMost(response, bodyBytesMax + 1)
  if (body.length > bodyBytesMax) throw new Error(`its response has more than ${bodyBytesMax} bytes`)
  const [status, headers] = [response.statusCode ?? 0, response.headers as Record<string, string>]
  const next = status >= 300 && status < 400 && headers.location ? URL.parse(headers.location, url.href) : null
  if (next === null || text !== undefined || redirects === redirectsMax) return { status, headers, data: body.toString() }
  return await send(next, config, signal, redirects + 1)
}

function detailIn(problem: string): string {
  try {
    const { detail } = JSON.parse(problem)
    return typeof detail === 'string' ? `: ${detail}` : ''
  } catch {
    return '' // the page of a proxy
  }
}
