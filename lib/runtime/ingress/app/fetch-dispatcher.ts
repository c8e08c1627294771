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

/** The handler that the `fetch` of the package undici passes, up to version 7. */
interface Handler {
  onConnect(abort: (reason?: Error) => void): void
  /** This method and `onData` return false to pause the response until `resume` is called. */
  onHeaders(status: number, headers: Buffer[], resume: () => void, statusText: string): boolean
  onData(chunk: Buffer): boolean
  onComplete(trailers: Buffer[]): void
  onError(error: Error): void
}

/** The handler that Node's `fetch` passes. */
interface ControlledHandler {
  onRequestStart(controller: Controller, context: object): void
  onResponseStart(controller: Controller, status: number, headers: IncomingMessage['headers'], statusText: string): void
  onResponseData(controller: Controller, chunk: Buffer): void
  onResponseEnd(controller: Controller, trailers: IncomingMessage['trailers']): void
  onResponseError(controller: Controller, error: Error): void
}

interface Controller {
  aborted: boolean
  rawHeaders: Buffer[]
  abort(reason?: Error): void
  pause(): void
  resume(): void
}

/** The same as undici's timeout for an unresponsive server. */
const idleTimeoutMs = 300_000

export function fetchDispatcher(agent: Agent): {
  dispatch(options: DispatchOptions, handler: Handler | ControlledHandler): boolean
} {
  return {
    dispatch({ origin, path, method, headers = {}, body }, handler) {
      const url = new URL(origin)
      const options = { path, method, headers, timeout: idleTimeoutMs }
      const request = url.protocol === 'https:' ? https(url, options) : http(url, { ...options, agent })
      const fail = relay(request, 'onRequestStart' in handler ? handler : adaptLegacyHandler(handler))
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
function relay(request: ClientRequest, handler: ControlledHandler): (error: Error) => void {
  let isOver = false
  let received: IncomingMessage | undefined
  const fail = (error = new Error('the request was aborted')): void => {
    if (isOver) return
    isOver = true
    request.destroy()
    handler.onResponseError(controller, error)
  }
  const controller: Controller = {
    aborted: false,
    rawHeaders: [],
    abort: (reason) => {
      controller.aborted = true
      fail(reason)
    },
    pause: () => received?.pause(),
    resume: () => received?.resume(),
  }
  const receive = (response: IncomingMessage): void => {
    const { statusCode = 0, statusMessage = '', headers, rawHeaders } = response
    received = response
    controller.rawHeaders = rawHeaders.map((field) => Buffer.from(field, 'latin1'))
    response.on('error', fail).on('data', (chunk: Buffer) => isOver || handler.onResponseData(controller, chunk))
    response.on('end', () => {
      if (!isOver) handler.onResponseEnd(controller, response.trailers)
      isOver = true
    })
    try {
      handler.onResponseStart(controller, statusCode, headers, statusMessage)
    } catch (error) {
      fail(error as Error)
    }
  }
  request.on('error', fail).on('response', receive)
  request.on('timeout', () => fail(new Error(`the server was unresponsive for ${idleTimeoutMs / 1000} s`)))
  request.on('upgrade', (_response, socket) => {
    socket.destroy()
    fail(new Error('fetch cannot switch protocols; use endpoints.agent()'))
  })
  handler.onRequestStart(controller, {})
  return fail
}

function adaptLegacyHandler(handler: Handler): ControlledHandler {
  return {
    onRequestStart: ({ abort }) => handler.onConnect(abort),
    onResponseStart: ({ rawHeaders, pause, resume }, status, _headers, statusText) => {
      if (handler.onHeaders(status, rawHeaders, resume, statusText) === false) pause()
    },
    onResponseData: ({ pause }, chunk) => {
      if (handler.onData(chunk) === false) pause()
    },
    onResponseEnd: () => handler.onComplete([]), // `fetch` does not read trailers
    onResponseError: (_controller, error) => handler.onError(error),
  }
}
