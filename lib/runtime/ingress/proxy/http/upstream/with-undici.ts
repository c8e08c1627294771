/**
 * Forwards a proxied request to a task over HTTP/1.1 with undici, which takes less CPU time than `node:http`. It is only for
 * requests whose body, if any, has fully arrived.
 */
import type { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import type { Dispatcher } from 'undici'
import Client from 'undici/lib/dispatcher/client.js'
import { httpLimits } from '../limits.js'
import { headerOf } from '../messages.js'
import { ContinueFilter } from './continue-filter.js'
import type { ResponseReceiver, UpstreamRequest, UpstreamSender } from './sender.js'

const clients = new WeakMap<Duplex, { readonly client: Client; readonly filter: ContinueFilter }>()

export const sendWithUndici: UpstreamSender = (connection, { method, path, headers, downstream }, receiver) => {
  const handler = new Handler(connection, receiver)
  const { client, filter } = clients.get(connection) ?? clientOn(connection)
  // Without a size, `read` returns only the first chunk.
  const body = (downstream.body?.read(downstream.body.readableLength) ?? null) as Buffer | null
  downstream.body?.resume()
  filter.expect(() => receiver.onInterim(100, 'Continue', []))
  // Without `reset`, undici would close the connection after a HEAD.
  const options = { method, path, headers, body, reset: false, servername: 'task' }
  client.dispatch(options, handler)
  return handler
}

function clientOn(connection: Duplex) {
  let isUsed = false
  const client = new Client('http://task', {
    // undici misses a connection that is passed to it synchronously.
    connect: (_options, done) =>
      queueMicrotask(() => {
        const isNew = !isUsed
        isUsed = true
        if (isNew) done(null, connection as Socket)
        else done(new Error('the task closed the connection'), null)
      }),
    maxHeaderSize: httpLimits.responseHeadBytes,
    headersTimeout: 0,
    bodyTimeout: 0,
    keepAliveTimeoutThreshold: 500,
    // An environment variable could turn on this parser, which is not bundled.
    useMilo: false,
  })
  const [filter, push] = [new ContinueFilter(), connection.push.bind(connection)]
  connection.push = (chunk: Buffer | null) => push(chunk && filter.pass(chunk))
  clients.set(connection, { client, filter })
  return { client, filter }
}

class Handler implements Dispatcher.DispatchHandler, UpstreamRequest {
  resume = (): void => undefined
  readonly #connection: Duplex
  readonly #receiver: ResponseReceiver
  /** NaN for a body without a length. */
  #bytesLeft = Number.NaN

  constructor(connection: Duplex, receiver: ResponseReceiver) {
    this.#connection = connection
    this.#receiver = receiver
  }

  onRequestStart(): void {}

  onResponseStart(controller: Dispatcher.DispatchController, status: number, _parsed: unknown, text = ''): void {
    const headers = (controller.rawHeaders as Buffer[]).map(latin1)
    // undici has decoded the reason as UTF-8.
    const message = text === 'OK' ? text : latin1(Buffer.from(text))
    if (status >= 100 && status < 200) {
      this.#receiver.onInterim(status, message, headers)
      return
    }
    this.resume = () => controller.resume()
    this.#bytesLeft = Number(headerOf(headers, 'content-length'))
    this.#receiver.onHead(status, message, headers)
    // These have no body, but undici takes their `Content-Length` for a body that is missing.
    if ((status === 304 || status === 204) && this.#bytesLeft > 0) this.#receiver.onEnd([])
  }

  /** Never pauses after the last byte: if the task closed the connection meanwhile, undici would report a failure. */
  onResponseData(controller: Dispatcher.DispatchController, chunk: Buffer): void {
    this.#bytesLeft -= chunk.length
    if (!this.#receiver.onData(chunk) && this.#bytesLeft !== 0) controller.pause()
  }

  onResponseEnd({ rawTrailers }: Dispatcher.DispatchController): void {
    const { errored } = this.#connection
    // undici takes a reset for the end of a body that has no length.
    if (errored && this.#bytesLeft !== 0) this.#receiver.onError(errored, 'broken')
    else {
      this.#receiver.onEnd((rawTrailers as Buffer[] | null)?.map(latin1) ?? [])
      this.#receiver.onIdle()
    }
  }

  onResponseError(_controller: unknown, error: NodeJS.ErrnoException): void {
    const isBroken = error.name === 'HTTPParserError' || error.code === 'UND_ERR_HEADERS_OVERFLOW'
    this.#receiver.onError(error, isBroken ? 'broken' : 'closed')
  }
}

function latin1(bytes: Buffer): string {
  return bytes.toString('latin1')
}
