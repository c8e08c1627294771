/** Sends every request that leaves the cluster: to buckets, registries, certificate authorities and webhooks. */
import type { IncomingMessage, OutgoingHttpHeaders } from 'node:http'
import type { LookupFunction } from 'node:net'
import type { Duplex } from 'node:stream'
import type { SecureContext, SecureContextOptions } from 'node:tls'
import { whenAborted } from '../async/abort.js'
import { codeOf, messageOf } from '../errors.js'
import { systemClock } from '../system.js'
import { releaseVersion } from '../version.js'
import { proxyFor } from './proxy-settings.js'

export interface OutgoingRequest {
  readonly method: string
  readonly headers?: OutgoingHttpHeaders
  /** Written without a copy. */
  readonly body?: readonly (Uint8Array | string)[]
  /** The request fails with ETIMEDOUT after this long without any byte. */
  readonly stallMs: number
  /** Also ends the reading of the response. */
  readonly signal?: AbortSignal | undefined
  readonly lookup?: LookupFunction
  readonly ca?: SecureContextOptions['ca']
  readonly secureContext?: SecureContext
  readonly rejectUnauthorized?: boolean
}

/**
 * Node gives up each of a server's addresses but the last after this time. Its default is shorter than a handshake with a distant
 * server, whose last address may be IPv6, without a route from here.
 */
const nextAddressAfterMs = 1_000

/**
 * Resolves when the response begins. Read it to its end or destroy it, which closes the connection. Follows no redirect.
 * @throws The error of the connection, or the signal's reason.
 */
export async function sendOutgoing(
  url: URL,
  { body = [], stallMs, signal, ...options }: OutgoingRequest,
): Promise<IncomingMessage> {
  const { Agent, request } = await (url.protocol === 'https:' ? import('node:https') : import('node:http'))
  signal?.throwIfAborted()
  const proxy = proxyFor(url, process.env)
  const agent = new Agent({ proxyEnv: { http_proxy: proxy, https_proxy: proxy } })
  // While a proxy opens its tunnel, the request has no socket yet, so destroying it would leave this one open.
  let socket: Duplex | null | undefined
  const connect = agent.createConnection.bind(agent)
  agent.createConnection = (...args) => {
    socket = connect(...args)
    return socket
  }
  const settings = {
    ...options,
    headers: { 'user-agent': `skein/${releaseVersion}`, ...options.headers },
    agent,
    timeout: stallMs,
    autoSelectFamilyAttemptTimeout: nextAddressAfterMs,
  }
  const sent = request(url, settings)
  const { promise, resolve, reject } = Promise.withResolvers<IncomingMessage>()
  let response: IncomingMessage | undefined
  let unlisten: (() => void) | undefined
  const end = (error?: unknown): void => {
    unlisten?.()
    cancelWait()
    reject(error)
    if (error !== undefined) response?.destroy(error as Error)
    sent.destroy()
    socket?.destroy()
  }
  const stalled = (): void => end(Object.assign(new Error('the connection has stalled'), { code: 'ETIMEDOUT' }))
  // Node's timeout does not cover the TLS handshake inside a proxy's tunnel.
  const cancelWait = systemClock.after(stallMs, stalled)
  sent.on('socket', cancelWait).on('timeout', stalled)
  unlisten = whenAborted(signal, () => end(signal?.reason))
  // A server may refuse an upload and close the connection. Its response says more than the failed write.
  sent.on('error', (error) => response?.complete || end(withMessage(error)))
  sent.on('response', (received) => {
    // The reader gets the error. One that has not begun yet must not cost the process.
    response = received.on('error', () => undefined).on('close', () => end())
    resolve(response)
  })
  for (const part of body) sent.write(part)
  sent.end()
  return await promise
}

/** The failures of several addresses come as one error with an empty message. */
function withMessage(error: Error): Error {
  if (!(error instanceof AggregateError)) return error
  return Object.assign(new Error(error.errors.map(messageOf).join('; '), { cause: error }), { code: codeOf(error) })
}
