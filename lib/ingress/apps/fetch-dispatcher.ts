/** Lets Node's `fetch` send its requests through an http.Agent. Node does not export undici's own dispatchers. */
import { type Agent, type ClientRequest, request as http, type IncomingMessage, type OutgoingHttpHeaders } from 'node:http'
import { request as https } from 'node:https'
import { pipeline } from 'node:stream/promises'

/** The part of undici's `Dispatcher.dispatch` that `fetch` uses. */
interface DispatchOptions {
  readonly origin: string | URL
  readonly path: string
  readonly method: string
  readonly headers?: OutgoingHttpHeaders
  readonly body?: AsyncIterable<Uint8Array> | Uint8Array | string | null
}

interface Handler {
  onConnect(abort: (reason?: Error) => void): void
  /** This method and `onData` return false to pause the response until `resume` is called. */
  onHeaders(status: number, headers: Buffer[], resume: () => void, statusText: string): boolean
  onData(chunk: Buffer): boolean
  onComplete(trailers: Buffer[]): void
  onError(error: Error): void
}

/** As undici's limit for a silent server. */
const silenceMs = 300_000

export function fetchDispatcher(agent: Agent): { dispatch(options: DispatchOptions, handler: Handler): boolean } {
  return {
    dispatch({ origin, path, method, headers = {}, body }, handler) {
      const url = new URL(origin)
      const options = { path, method, headers, timeout: silenceMs }
      const request = url.protocol === 'https:' ? https(url, options) : http(url, { ...options, agent })
      const fail = relay(request, handler)
      if (!body || typeof body === 'string' || body instanceof Uint8Array) request.end(body)
      else {
        // Node would send a streamed body of DELETE without framing.
        if (!request.hasHeader('content-length')) request.setHeader('transfer-encoding', 'chunked')
        pipeline(body, request).catch(fail)
      }
      return true
    },
  }
}

/** Passes the outcome of the request to the handler, once. Returns the function that fails the request. */
function relay(request: ClientRequest, handler: Handler): (error: Error) => void {
  let isOver = false
  const fail = (error = new Error('the request was aborted')): void => {
    if (isOver) return
    isOver = true
    request.destroy()
    handler.onError(error)
  }
  const receive = (response: IncomingMessage): void => {
    const { statusCode = 0, statusMessage = '', rawHeaders } = response
    response.on('error', fail).on('data', (chunk: Buffer) => isOver || handler.onData(chunk) !== false || response.pause())
    response.on('end', () => {
      if (!isOver) handler.onComplete(bytesOf(response.rawTrailers))
      isOver = true
    })
    try {
      if (handler.onHeaders(statusCode, bytesOf(rawHeaders), () => response.resume(), statusMessage) === false) response.pause()
    } catch (error) {
      fail(error as Error)
    }
  }
  request.on('error', fail).on('response', receive)
  request.on('timeout', () => fail(new Error(`the server was silent for ${silenceMs / 1000} s`)))
  request.on('upgrade', (_response, socket) => {
    socket.destroy()
    fail(new Error('fetch cannot switch protocols; use endpoints.agent()'))
  })
  handler.onConnect(fail)
  return fail
}

function bytesOf(fields: readonly string[]): Buffer[] {
  return fields.map((field) => Buffer.from(field, 'latin1'))
}
