/**
 * Forwards a proxied request to a task over HTTP/2 without TLS (h2c). A connection carries one stream at a time, so load
 * balancing, pooling and draining count these requests as they count all others.
 */
import { type ClientHttp2Session, type ClientHttp2Stream, connect, constants, type OutgoingHttpHeaders } from 'node:http2'
import type { Duplex } from 'node:stream'
import { destroyStream, ignoreError } from '../../splice.js'
import { fieldsOf, listOf } from '../http2-fields.js'
import { httpLimits } from '../limits.js'
import { expectsContinue } from '../messages.js'
import type { UpstreamFailure, UpstreamSender } from './sender.js'

/** Unread bytes of a response. */
const windowBytes = 256 * 1024

const sessions = new WeakMap<Duplex, ClientHttp2Session>()

export const sendWithH2c: UpstreamSender = (connection, { method, path, headers, downstream }, receiver) => {
  const session = sessions.get(connection) ?? sessionOn(connection)
  if (session.closed || session.destroyed) return undefined
  const { head, body } = downstream
  const { host, ...fields } = fieldsOf(headers)
  Object.assign(fields, { ':method': method, ':path': path, ':scheme': 'http', ':authority': host || 'task' })
  if (/\btrailers\b/i.test(String(head.headers.te))) fields.te = 'trailers'
  if (expectsContinue(head)) fields.expect = '100-continue'
  const stream = session.request(fields, { endStream: body === undefined, waitForTrailers: body !== undefined })
  let requestTrailerFields: OutgoingHttpHeaders = {}
  let responseTrailers: readonly string[] = []
  let bytesLeft: number | undefined
  let isComplete = false
  /**
   * Whether the whole request body was sent. If not, the session is not reused, because Node permanently counts the unsent rest
   * against its memory.
   */
  let isSent = body === undefined
  let hasFailed = false
  const failure = watchFailure(session, stream)
  // Only once: by the time of a second report, the receiver may have sent the request again.
  const fail = (error: Error): void => {
    if (isComplete || hasFailed) return
    hasFailed = true
    receiver.onError(error, failure())
  }
  const cut = (): void => fail(new Error(`the task ended the stream early, with code ${stream.rstCode}`))
  // Node would discard what a closed stream has buffered for a slow client.
  const hangUp = (): unknown => stream.closed || connection.destroy()
  connection.off('end', destroyStream).on('end', hangUp)
  stream.on('headers', (interim) => receiver.onInterim(Number(interim[':status']), '', listOf(interim)))
  stream.on('response', (response) => {
    const status = Number(response[':status'])
    bytesLeft = method === 'HEAD' || status === 304 ? 0 : Number(response['content-length'])
    receiver.onHead(status, undefined, listOf(response))
    // Across a tunnel, an earlier listener would get the first chunk before the head.
    stream.on('data', (chunk: Buffer) => {
      if (bytesLeft !== undefined) bytesLeft -= chunk.length
      if (!receiver.onData(chunk)) stream.pause()
    })
  })
  stream.on('trailers', (trailers) => (responseTrailers = listOf(trailers)))
  stream.on('wantTrailers', () => {
    isSent = !stream.closed && !stream.destroyed
    if (isSent) stream.sendTrailers(requestTrailerFields)
  })
  // Node also ends the body of a stream that was reset, or has lost its connection.
  stream.on('end', () => {
    if (bytesLeft === undefined || bytesLeft > 0 || (stream.rstCode ?? 0) !== constants.NGHTTP2_NO_ERROR) return
    isComplete = true
    receiver.onEnd(responseTrailers)
  })
  stream.on('error', fail).on('close', () => {
    connection.off('end', hangUp).on('end', destroyStream)
    if (!isComplete) cut()
    else if (isSent && !session.closed && !session.destroyed) receiver.onIdle()
  })
  return {
    body: stream,
    endBody: (trailers) => {
      requestTrailerFields = fieldsOf(trailers)
      stream.end()
    },
    resume: () => stream.resume(),
  }
}

/** Returns a function that tells how the stream has failed. RFC 9113 §8.7 names the two ways to refuse a stream unread. */
function watchFailure(session: ClientHttp2Session, stream: ClientHttp2Stream): () => UpstreamFailure {
  let goaway: { readonly code: number; readonly lastId: number } | undefined
  let hasResponse = false
  const onGoaway = (code: number, lastId: number): unknown => (goaway = { code, lastId })
  const onResponse = (): unknown => (hasResponse = true)
  session.on('goaway', onGoaway)
  stream
    .on('headers', onResponse)
    .on('response', onResponse)
    .on('close', () => session.off('goaway', onGoaway))
  return () => {
    if (hasResponse) return 'broken'
    if (stream.id === undefined || (goaway !== undefined && stream.id > goaway.lastId)) return 'refused'
    // Node gives the code of a GOAWAY to all open streams, also to those that the task has accepted.
    if (stream.rstCode === constants.NGHTTP2_REFUSED_STREAM && goaway?.code !== stream.rstCode) return 'refused'
    return (session.closed || session.destroyed) && goaway?.lastId !== stream.id ? 'closed' : 'broken'
  }
}

function sessionOn(connection: Duplex): ClientHttp2Session {
  const session = connect('http://task', {
    createConnection: () => connection,
    settings: { enablePush: false, initialWindowSize: windowBytes, maxHeaderListSize: httpLimits.responseHeadBytes },
    maxHeaderListPairs: httpLimits.responseHeadBytes / 32,
  })
  session.on('connect', () => session.destroyed || session.setLocalWindowSize(windowBytes))
  session.on('error', ignoreError).on('close', () => connection.destroy())
  sessions.set(connection, session)
  return session
}
