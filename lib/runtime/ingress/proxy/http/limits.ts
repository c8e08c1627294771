/** The size limits and timeouts of each node's HTTP proxy. */

export const httpLimits = {
  requestHeadBytes: 16 * 1024,
  responseHeadBytes: 64 * 1024,
  /** Unanswered requests on one connection of HTTP/1.1. */
  pipelined: 32,
  /** Open streams on one connection of HTTP/2. A client queues further requests, or opens another connection. */
  streams: 250,
  /** Headers of one request of HTTP/2. Browsers send each cookie as a header of its own. */
  headers: 512,
  /** Unread bytes of one request's body. More is faster for distant clients, and multiplies with `streams`. */
  windowBytes: 128 * 1024,
  /** Streams that a client may reset at once, and then each second. A reset frees the stream, so `streams` does not bound them. */
  resets: 500,
  resetsPerSecond: 100,
  /**
   * The most of one request body that is buffered for a retry, in case an HTTP/2 task refuses the stream. Flow control lets
   * little more go out before a refusal arrives.
   */
  copyBytes: 1024 * 1024,
  /** All copies together. Each may have `ownCopyBytes` besides, so that large uploads cannot take the space of small calls. */
  allCopiesBytes: 64 * 1024 * 1024,
  ownCopyBytes: 16 * 1024,
  /** The timeout for a client's TLS handshake. */
  handshakeMs: 10_000,
  /** The timeout for a request's headers to arrive. */
  headMs: 30_000,
  /** Longer than the 60 s after which load balancers and most clients close an idle connection themselves. */
  keepAliveMs: 75_000,
  /** A request ends after this long without a byte in either direction. */
  silenceMs: 300_000,
  /** The same, once the client has closed its side. Such a client has usually gone, and would hold up a drain. */
  halfClosedMs: 2_000,
  /** How long a refused client may go on sending before its connection is reset. */
  lingerMs: 30_000,
}
