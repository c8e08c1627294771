/** The wire format and limits of pub/sub topics. The leader keeps a backlog of recent messages, which subscribers long-poll. */

import type { NamespaceRef } from '../tenants/namespace.js'

export const messageBytesMax = 1024 * 1024

/** The size of the parts in which `skein/socket.io` sends a larger message. */
export const smallMessageBytesMax = 64 * 1024

/** The most messages in one call or response. */
export const batchMessagesMax = 1_000

/** A call or a response takes no further message once it has this size. */
export const batchBytes = 1024 * 1024

/** The most topics that one peer or client subscribes to. Every poll names all of them. */
export const topicsMax = 1_000

/** The limits on the leader's recent messages, on a sender's unsent messages and on a subscription's unread messages. */
export const backlogMax = { messages: 10_000, bytes: 16 * 1024 * 1024 } as const

/**
 * The limit on the leader's recent messages of all namespaces other than `default` together. Beyond twice as much, the largest
 * backlogs shrink.
 */
export const tenantsBacklogBytesMax = 64 * 1024 * 1024

/** The leader answers a waiting poll after this time at the latest. */
export const pollMs = 20_000

/** A leader numbers the messages of a namespace from 1, unless it continues its predecessor's after a handover. */
export interface TopicPosition {
  /** The Raft term in which the numbering began. */
  readonly term: number
  readonly index: number
}

export interface SentMessage {
  readonly topic: string
  readonly data: Uint8Array
  /** Rises with each message of a sender. Subscribers use it to drop the duplicates that a retry creates. */
  readonly serial: number
}

export interface RelayedMessage extends SentMessage {
  readonly sender: string
  readonly index: number
}

export interface TopicPage {
  readonly messages: readonly RelayedMessage[]
  /** Where the next poll continues. */
  readonly next: TopicPosition
  /** The index of the leader's newest message. */
  readonly newest: number
  /** Messages before this page may have been lost. */
  readonly hasGap: boolean
  /** Absent in `default`. */
  readonly namespace?: NamespaceRef
}
