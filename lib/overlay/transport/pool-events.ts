/**
 * What a `LinkPool` reports about its links, the authenticated connections to other nodes. Other components use the events to
 * notice a failed node without waiting for a timeout. `evidence` says how a connection ended or failed, such as `refused`,
 * `reset` or `silent` (a timeout).
 */
import type { SkeinError } from '../../base/errors.js'
import type { Identity } from '../../protocol/security/index.js'
import type { Evidence } from './transport.js'

/** A change in the pool's links. */
export type LinkEvent =
  /** A link to this peer came up, in either direction. Not emitted for clients and joining nodes. @see Link.dialledAt */
  | { readonly type: 'up'; readonly node: string; readonly identity: Identity; readonly dialledAt: string | undefined }
  /** There is no link to this peer any more. */
  | { readonly type: 'down'; readonly node: string; readonly evidence: Evidence; readonly reason: string }
  /** A connection attempt to a peer passed to `LinkPool.keep` failed, and will be retried. */
  | {
      readonly type: 'missed'
      readonly node: string
      readonly address: string
      readonly evidence: Evidence
      readonly error: SkeinError
    }
  /** An incoming connection was refused in the handshake. */
  | { readonly type: 'refused'; readonly remote: string; readonly error: SkeinError }

/** Failure counts since the pool was created. */
export interface LinkCounters {
  /** Incoming handshakes that failed. */
  readonly refused: number
  /** Connections cut off because too many were in their handshake. */
  readonly crowdedOut: number
  /** Links and handshakes ended because the other end broke the protocol. */
  readonly malformed: number
  /** Raft frames dropped by congested links. */
  readonly dropped: number
}
