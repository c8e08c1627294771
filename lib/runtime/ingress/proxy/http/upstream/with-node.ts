/**
 * Forwards a proxied request to a task over HTTP/1.1 with `node:http`. It handles any request, including what the faster undici
 * client lacks: `Expect: 100-continue` and request trailers.
 */
import { type IncomingMessage, type OutgoingHttpHeaders, request } from 'node:http'
import type { Socket } from 'node:net'
import { destroyStream } from '../../splice.js'
import { httpLimits } from '../limits.js'
import { connectionHeaders, expectsContinue, pairsOf } from '../messages.js'
import type { UpstreamSender } from './sender.js'

export const sendWithNode: UpstreamSender = (connection, { method, path, headers, downstream }, receiver) => {
  let reply: IncomingMessage | undefined
  // Node sends a head with `Expect` at once and names no encoding. UTF-8 would change the bytes of the headers.
  if (expectsContinue(downstream.head)) connection.setDefaultEncoding('latin1')
  connection.off('data', destroyStream).off('end', destroyStream)
  const outgoing = request({
    method,
    path,
    headers: [...headers, ...connectionHeaders(downstream.head)] as unknown as OutgoingHttpHeaders, // Node also takes a raw list
    maxHeaderSize: httpLimits.responseHeadBytes,
    createConnection: () => connection as Socket,
  })
  connection.once('free', () => {
    connection.on('data', destroyStream).on('end', destroyStream).resume()
    receiver.onIdle()
  })
  outgoing.shouldKeepAlive = true // without an agent, Node would close the connection instead of emitting `free`
  outgoing.maxHeadersCount = 0 // Node would drop further headers silently
  outgoing.on('information', (interim) => receiver.onInterim(interim.statusCode, interim.statusMessage, interim.rawHeaders))
  outgoing.on('upgrade', ({ statusMessage = '', rawHeaders }, _stream, rest) =>
    receiver.onUpgrade(statusMessage, rawHeaders, rest),
  )
  outgoing.on('response', (response) => {
    reply = response.on('error', (error) => receiver.onError(error, 'broken'))
    receiver.onHead(response.statusCode ?? 502, response.statusMessage, response.rawHeaders)
    response.on('data', (chunk: Buffer) => receiver.onData(chunk) || response.pause())
    response.on('end', () => receiver.onEnd(response.rawTrailers))
  })
  outgoing.on('error', (error: NodeJS.ErrnoException) => {
    if (reply?.complete !== true) receiver.onError(error, error.code?.startsWith('HPE_') ? 'broken' : 'closed')
  })
  if (downstream.body === undefined) outgoing.end()
  else if (downstream.body.readableLength === 0) outgoing.write('', 'latin1')
  return {
    body: outgoing,
    endBody: (trailers) => {
      outgoing.addTrailers(pairsOf(trailers))
      outgoing.end()
    },
    resume: () => reply?.resume(),
  }
}
