import type { Socket } from 'node:net'
import { isError, SkeinError } from '../../base/errors.js'
import type { Credentials } from '../../protocol/security/index.js'

/**
 * What a closed connection or failed dial reveals about the remote process.
 *
 * - `refused`: the host reports that the port is closed. The process is probably dead.
 * - `reset`: the connection broke. The process probably died.
 * - `closed`: one end closed gracefully.
 * - `silent`: a timeout. The process may be paused, partitioned or on a dead host, so this is no evidence of death.
 * - `local`: our own network or resolver failed, which reveals nothing.
 */
export type Evidence = 'refused' | 'reset' | 'closed' | 'silent' | 'local'

/** How a connection ended. `reason` is the closing end's explanation, for display. */
export interface ConnectionEnd {
  readonly evidence: Evidence
  readonly reason: string
}

/** A connection's callbacks. Never called before `Connection.open`, and never after `closed`. */
export interface ConnectionUser {
  message(bytes: Uint8Array): void
  /** Called when buffered bytes have been sent, so that more can be written. */
  drained(): void
  /** Called once, after all other callbacks. */
  closed(end: ConnectionEnd): void
}

/** A connection that delivers whole messages in order and at most once. Messages are lost only when it ends. */
export interface Connection {
  /** The other end's address, for display. */
  readonly remote: string
  /** The peer's certificate in DER, if it sent one. The peer holds its key, but the caller must check whether it is trusted. */
  readonly certificate: Uint8Array | undefined
  /** The certificate that this end presented, in DER. Undefined if it presented none. */
  readonly shown: Uint8Array | undefined
  /** The TLS server name that the dialler asked for. Only the holder of an access key needs it to be known. */
  readonly serverName?: string | undefined
  /** The channel binding: keying material known only to the two ends. A proof over it is invalid on any other connection. */
  readonly binding: Uint8Array
  /** Bytes taken by `send` that have not left this process yet. */
  readonly bufferedBytes: number
  /** Begins delivery to `user`; nothing that arrived before is lost. Called once. */
  open(user: ConnectionUser): void
  /** Never throws and never waits; after the end it does nothing. */
  send(message: Uint8Array): void
  /** Call before a small message. A burst of them is then held back until the tick ends, and costs one system call. */
  cork?(): void
  /** Flushes buffered messages and closes gracefully. At most 123 bytes of `reason` arrive. */
  close(reason: string): void
  /** Ends the connection at once, without a closing handshake. */
  destroy(): void
}

/** Sees the first bytes of a new socket. Returns true if it takes the socket, which then does not become a link. */
export type Diversion = (first: Buffer, socket: Socket) => boolean

/** Where connections arrive. */
export interface Listener {
  /** The actual `host:port`. */
  readonly address: string
  /** Connections that ended or were cut off before they were handed over: too slow, too many, not for us. */
  readonly turnedAway: number
  /** Sets or clears the diversion. Only a listener on real sockets has this method. */
  divert?(diversion: Diversion | undefined): void
  /** Stops accepting. Resolves once the users of all accepted connections have closed them. */
  close(): Promise<void>
}

/**
 * Opens and accepts the connections between peers. The WebSocket and in-memory implementations both pass
 * `lib/lab/testing/transport-suite`.
 */
export interface Transport {
  /**
   * @param credentials read at the time of the dial.
   * @throws {SkeinError} ERR_SKEIN_UNREACHABLE (see `evidenceOf`), ERR_SKEIN_OTHER_CLUSTER (the listener rejects our cluster's
   * name), ERR_SKEIN_ABORTED, ERR_SKEIN_INVALID_OPTION (not an address)
   */
  dial(address: string, credentials: Credentials, signal: AbortSignal): Promise<Connection>
  /**
   * @param address `host:port`; port 0 takes a free one.
   * @param credentials read for each connection. Connections are refused while there is no certificate.
   * @throws {SkeinError} ERR_SKEIN_PORT_IN_USE, ERR_SKEIN_INVALID_OPTION
   */
  listen(address: string, credentials: Credentials, accept: (connection: Connection) => void): Promise<Listener>
}

/** The error for a listener that rejects our server name, which means that it has none of our cluster's roots. */
export function foreignClusterError(
  address: string,
  { cluster, serverName, role }: Credentials,
  cause?: unknown,
): SkeinError<'ERR_SKEIN_OTHER_CLUSTER'> {
  const message =
    role === 'key'
      ? `${address} responds, but not as a manager that knows this access key: it is a worker or of another cluster, or the key was made after the backup that was restored; check the addresses after the @`
      : `${address} responds, but not as a peer of ${cluster === undefined ? 'the cluster of this join string' : `cluster ${cluster}`}: it belongs to another one (or the root was rotated long ago: take the join string again)`
  return new SkeinError(
    'ERR_SKEIN_OTHER_CLUSTER',
    message,
    { ours: cluster ?? serverName, theirs: 'unknown', reason: 'unrecognized' },
    { cause },
  )
}

/** The error for a dial to a closed port. */
export function connectionRefused(address: string): SkeinError<'ERR_SKEIN_UNREACHABLE'> {
  const cause = Object.assign(new Error(`connect ECONNREFUSED ${address}`), { code: 'ECONNREFUSED' })
  return new SkeinError('ERR_SKEIN_UNREACHABLE', `${address} cannot be reached: ${cause.message}`, { address }, { cause })
}

const localFaults = new Set([
  'ENETUNREACH',
  'EHOSTUNREACH',
  'ENETDOWN',
  'ENOBUFS',
  'EMFILE',
  'ENFILE',
  'EADDRNOTAVAIL',
  'ENOTFOUND',
  'EAI_AGAIN',
])

/** Classifies a failed dial by the system error code in its chain of causes. */
export function evidenceOf(error: unknown): Evidence {
  const code = systemCode(error)
  if (code === undefined) return 'closed'
  if (code === 'ECONNREFUSED') return 'refused'
  if (code === 'ECONNRESET' || code === 'EPIPE') return 'reset'
  if (code === 'ETIMEDOUT' || code === 'ERR_SKEIN_TIMEOUT' || code === 'ERR_SKEIN_ABORTED') return 'silent'
  return localFaults.has(code) ? 'local' : 'closed'
}

function systemCode(error: unknown): string | undefined {
  if (!isError(error)) return undefined
  // A name with several addresses fails with one error per address; the last is the one that decided.
  const inner = error instanceof AggregateError ? systemCode(error.errors.at(-1)) : systemCode(error.cause)
  if (inner !== undefined) return inner
  return 'code' in error && typeof error.code === 'string' ? error.code : undefined
}
