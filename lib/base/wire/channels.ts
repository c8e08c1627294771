/**
 * The logical channels that share one link, which is an authenticated connection between two peers. Each has its own message size
 * limit and behaviour under congestion.
 */

const KiB = 1024
const MiB = 1024 * KiB

/**
 * What may happen to a message of a channel when the link is congested. All messages of one channel arrive in the
 * order sent; a `lossy` one may be dropped (counted), an `ordered` one is refused to its sender with ERR_SKEIN_BUSY.
 */
export type ChannelOrder = 'lossy' | 'ordered'

export interface LinkChannel {
  readonly name: string
  /** The channel's number on the wire. Numbers are never reused. */
  readonly number: number
  readonly order: ChannelOrder
  /** The size limit of a reassembled message. Both ends enforce it. */
  readonly maxBytes: number
}

/** The channels multiplexed on one link. `sync` is reserved and has no receiver yet. */
export const channels = {
  /** Handshake and keep-alive. */
  control: { name: 'control', number: 0, order: 'ordered', maxBytes: 32 * KiB },
  raft: { name: 'raft', number: 1, order: 'lossy', maxBytes: 16 * MiB },
  rpc: { name: 'rpc', number: 2, order: 'ordered', maxBytes: 16 * MiB },
  /** Heartbeats of worker sessions. They work like `rpc` calls but overtake the `rpc` queue. */
  session: { name: 'session', number: 3, order: 'ordered', maxBytes: 4 * KiB },
  gossip: { name: 'gossip', number: 4, order: 'lossy', maxBytes: 64 * KiB },
  sync: { name: 'sync', number: 5, order: 'ordered', maxBytes: 1 * MiB },
  /** Messages of SWIM, the protocol by which peers detect each other's failures. */
  swim: { name: 'swim', number: 6, order: 'lossy', maxBytes: 64 * KiB },
  /** Raft appends, which may be large and stay in order. Heartbeats and votes on `raft` overtake them. */
  appends: { name: 'appends', number: 7, order: 'lossy', maxBytes: 16 * MiB },
} as const satisfies Readonly<Record<string, LinkChannel>>

/** Channels for one-way messages between members. These messages may be lost. */
export type MessageChannel = 'gossip' | 'swim'

/** Channels of raft's frames. */
export type RaftLane = 'raft' | 'appends'

const byNumber: readonly LinkChannel[] = Object.values(channels)

export function channelOf(number: number): LinkChannel | undefined {
  return byNumber[number]
}
