/**
 * Delays an HTTP response, by corking its socket, until its session has been written to the cluster. express-session sends the
 * headers before it saves, and a browser follows a redirect as soon as it has them, so the next request could otherwise see the
 * old session.
 */

import { type IncomingMessage, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'

/** Express links a request to its response. With a plain server, only the socket does. */
type Request = IncomingMessage & { readonly res?: unknown; readonly socket?: Socket & { readonly _httpMessage?: unknown } }

/** The number of writes for which each socket is held. */
const holds = new WeakMap<Socket, number>()

const failureText = 'The session could not be updated.\n'
const failureResponse = [
  'HTTP/1.1 503 Service Unavailable',
  'Connection: close',
  'Cache-Control: no-store',
  'Content-Type: text/plain',
  `Content-Length: ${failureText.length}`,
  '',
  failureText,
].join('\r\n')

export class HeldResponses {
  /** By session id, because a store's `destroy` is not told the request. */
  readonly #open = new Map<string, Set<ServerResponse>>()

  /** Records that the request uses this session. Returns its response, unless that has ended or is not HTTP/1. */
  track(id: string, request: object | undefined): ServerResponse | undefined {
    const { res, socket } = (request ?? {}) as Partial<Request>
    const response = res ?? socket?._httpMessage
    if (!(response instanceof ServerResponse) || response.req !== request) return undefined
    if (response.writableEnded || response.destroyed) return undefined
    const all = this.#open.get(id) ?? new Set()
    if (all.has(response)) return response
    this.#open.set(id, all.add(response))
    response.once('close', () => {
      all.delete(response)
      if (all.size === 0) this.#open.delete(id)
    })
    return response
  }

  /** Holds the request's response until `write` has settled. */
  holdOwn<T>(id: string, request: object | undefined, write: Promise<T>): Promise<T> {
    const response = this.track(id, request)
    if (response !== undefined) hold(response, write)
    return write
  }

  /** Holds the responses to all of this process's requests with that session. */
  holdAll<T>(id: string, write: Promise<T>): Promise<T> {
    for (const response of this.#open.get(id) ?? []) hold(response, write)
    return write
  }
}

/** The socket buffers the bytes, so the app and its middleware see the response behave as usual. */
function hold(response: ServerResponse & { readonly _headerSent?: boolean }, write: Promise<unknown>): void {
  const { socket } = response.req
  // A stream of events has sent its headers, and must keep flowing. An adapter for tests or functions may have no real socket.
  if (response._headerSent || typeof socket?.cork !== 'function') return
  holds.set(socket, (holds.get(socket) ?? 0) + 1)
  socket.cork()
  // `response.end()` uncorks its socket however often that was corked.
  socket.uncork = () => undefined
  const release = (): void => {
    const left = (holds.get(socket) ?? 1) - 1
    holds.set(socket, left)
    if (left > 0) return
    Reflect.deleteProperty(socket, 'uncork')
    while (socket.writableCorked > 0) socket.uncork()
  }
  write.then(release, () => {
    // Until the status is fixed, the app's callback decides what the failure means. A pipelined response has no socket yet.
    if (response.headersSent && response.statusCode < 400 && response.socket === socket) replaceHeld(socket)
    release()
  })
}

/**
 * Sends a 503 in place of the held response, which would report a login or logout that has not happened. Merely closing the
 * connection would make a browser repeat the request, even a POST.
 */
function replaceHeld(socket: Socket): void {
  if (!socket.writable) return
  // A stream cannot drop its buffer, so the buffer is flushed into nothing.
  socket._write = (_chunk, _encoding, done) => done()
  socket._writev = (_chunks, done) => done()
  Reflect.deleteProperty(socket, 'uncork')
  while (socket.writableCorked > 0) socket.uncork()
  Reflect.deleteProperty(socket, '_write')
  Reflect.deleteProperty(socket, '_writev')
  socket.end(failureResponse, () => socket.destroy())
}
