/**
 * The proxy's server session for one client connection that uses HTTP/2. It enforces the limits on streams, headers, resets and
 * idle time. WebSockets are not offered, so clients use HTTP/1.1 for them.
 */

import type { IncomingHttpHeaders } from 'node:http2'
import * as http2 from 'node:http2'
import type { Socket } from 'node:net'
import type { IngressCounters } from '../counters.js'
import { ignoreError } from '../splice.js'
import type { Downstream } from './downstream.js'
import { Http2Downstream } from './http2-downstream.js'
import type { httpLimits } from './limits.js'

export interface Http2Deps {
  readonly counters: IngressCounters
  readonly limits: typeof httpLimits
  serve(downstream: Downstream): void
}

/** Only upper-case methods are accepted, because `node:http` would convert others when forwarding. */
const methodForm = /^(?!CONNECT$)[A-Z][-A-Z_]{0,31}$/

/** Includes one unsent chunk of each response. Node refuses new streams beyond it. */
const sessionBytes = 40_000_000
/** Node goes on counting the unsent bytes of a reset stream against `sessionBytes`. After this many, the client must reconnect. */
const abandonedBytesMax = 8_000_000

export class Http2Client {
  readonly #deps: Http2Deps
  readonly #socket: Socket
  readonly #session: http2.ServerHttp2Session
  /** Acts only while no stream is open. */
  #idleTimer: NodeJS.Timeout
  #isFresh = true
  #open = 0
  #abandonedBytes = 0
  #resetsLeft: number
  #resetAtMs = performance.now()

  constructor(socket: Socket, deps: Http2Deps) {
    const { streams, headers, windowBytes, responseHeadBytes, requestHeadBytes, headMs, resets } = deps.limits
    this.#deps = deps
    this.#socket = socket
    this.#resetsLeft = resets
    this.#session = http2.performServerHandshake(socket, {
      // HTTP/2 counts 32 further bytes for each header.
      settings: {
        maxConcurrentStreams: streams,
        initialWindowSize: windowBytes,
        maxHeaderListSize: requestHeadBytes + 32 * headers,
      },
      maxHeaderListPairs: headers,
      maxSendHeaderBlockLength: 8 * responseHeadBytes,
      maxSessionMemory: sessionBytes / 1e6,
      maxSessionInvalidFrames: 100,
      maxSessionRejectedStreams: 10,
    })
    this.#session.setLocalWindowSize(8 * windowBytes)
    this.#session.on('stream', (stream, fields) => this.#begin(stream, fields))
    this.#session.on('error', ({ code }: NodeJS.ErrnoException) => {
      if (code?.startsWith('ERR_HTTP2')) deps.counters.add('malformed_requests')
    })
    this.#idleTimer = this.#whenIdle(headMs, () => this.finish())
    socket.on('end', () => socket.destroy()).on('close', () => clearTimeout(this.#idleTimer))
  }

  /** Sends GOAWAY. Open streams go on, and the client sends further requests on a new connection. */
  finish(): void {
    if (this.#socket.destroyed) return
    this.#isFresh = false
    this.#session.close()
    // Node waits for the client to close.
    this.#idleTimer = this.#whenIdle(this.#deps.limits.lingerMs, () => this.#socket.destroy())
  }

  #whenIdle(ms: number, callback: () => void): NodeJS.Timeout {
    clearTimeout(this.#idleTimer)
    return setTimeout(() => this.#open === 0 && callback(), ms).unref()
  }

  #begin(stream: http2.ServerHttp2Stream, fields: http2.IncomingHttpHeaders): void {
    const { limits, counters } = this.#deps
    stream.on('error', ignoreError)
    if (stream.closed || stream.destroyed) {
      this.#countReset()
      return
    }
    // Send a push by git 2.39, which can hang over HTTP/2, back to HTTP/1.1.
    if (this.#session.encrypted === true && needsHttp1(fields)) {
      stream.close(http2.constants.NGHTTP2_HTTP_1_1_REQUIRED)
      this.#countReset()
      return
    }
    if (this.#isFresh) this.#idleTimer = this.#whenIdle(limits.keepAliveMs, () => this.finish())
    this.#isFresh = false
    this.#open++
    const downstream = new Http2Downstream(stream, fields)
    stream.on('close', () => {
      if (--this.#open === 0) this.#idleTimer.refresh()
      if (stream.aborted && !downstream.isBrokenOff) this.#countReset()
      if (stream.rstCode || stream.aborted) this.#abandonedBytes += downstream.queuedBytes
      if (this.#abandonedBytes > abandonedBytesMax) this.finish()
    })
    // The code that forwards the request handles the first timeout. A second one means that the client does not read.
    let timeouts = 0
    stream.on('timeout', () => {
      if (timeouts++ > 0) downstream.breakOff()
      else if (!stream.destroyed) stream.setTimeout(limits.lingerMs)
    })
    stream.setTimeout(limits.silenceMs)
    const { method = '', url = '', rawHeaders } = downstream.head
    const headBytes = rawHeaders.reduce((sum, each) => sum + each.length, url.length)
    const rejection = headBytes > limits.requestHeadBytes ? 431 : methodForm.test(method) ? undefined : 405
    if (rejection === undefined) {
      this.#deps.serve(downstream)
      return
    }
    counters.add('malformed_requests')
    downstream.writeHead(rejection, undefined, ['content-length', '0'])
    downstream.end([])
  }

  /** Rate-limits stream resets with a token bucket, and closes the session of a client that exceeds it. */
  #countReset(): void {
    const { limits, counters } = this.#deps
    if (this.#session.destroyed) return
    const nowMs = performance.now()
    const earned = ((nowMs - this.#resetAtMs) / 1_000) * limits.resetsPerSecond
    this.#resetsLeft = Math.min(limits.resets, this.#resetsLeft + earned) - 1
    this.#resetAtMs = nowMs
    if (this.#resetsLeft >= 0) return
    counters.add('reset_floods')
    this.#session.destroy(new Error('too many resets'), http2.constants.NGHTTP2_ENHANCE_YOUR_CALM)
  }
}

/**
 * True for the first request of a push by git 2.39, which Debian 12 builds on libcurl 7.88. If the flow-control window closes
 * on the last bytes of a push, that git waits for more input from its own pipe, and no longer reads the socket. No window size
 * rules that out. After the error HTTP_1_1_REQUIRED, libcurl repeats the request over HTTP/1.1, and pushes on that connection.
 * A proxy that only passes git's request on might not.
 */
function needsHttp1(fields: IncomingHttpHeaders): boolean {
  return (
    fields['user-agent']?.startsWith('git/2.39.') === true &&
    fields[':path']?.endsWith('/info/refs?service=git-receive-pack') === true &&
    (fields['x-forwarded-for'] ?? fields.forwarded ?? fields.via) === undefined
  )
}
