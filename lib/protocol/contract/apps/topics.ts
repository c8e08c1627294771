/**
 * The public types and RPC declarations of pub/sub topics. Publishers send messages to the leader, which keeps a backlog in
 * memory, and subscribers long-poll it. See docs/guides/pubsub.md, and `../define.ts` for the fields of a declaration.
 */

import * as v from 'valibot'
import type { BacklogPage } from '../../../model/apps/backlog-pages.js'
import { batchMessagesMax, messageBytesMax, type TopicPage, topicsMax } from '../../../model/apps/topic.js'
import type { Call } from '../call.js'
import { defineMethod, returns } from '../define.js'
import { bytes, count } from '../schemas.js'
import { key } from './key.js'

/** Ends a subscription by a signal, and reports when it may have missed messages. */
export interface SubscribeOptions {
  /** Ends the subscription. */
  readonly signal?: AbortSignal | undefined
  /** Called during iteration, at the place where messages may be missing: the leader failed, or the reader was too slow. */
  readonly onGap?: (() => void) | undefined
}

/** Yields messages until it is disposed, its signal aborts, its loop is left, or the peer stops. Iterate only once. */
export interface Subscription<Message = unknown> extends AsyncIterable<Message>, Disposable {
  /** Resolves when later broadcasts of other peers will be received, or when the subscription has ended. Never rejects. */
  readonly ready: Promise<void>
}

/** Messages to all processes that subscribe now. They are never written to disk. */
export interface Topics {
  /**
   * Sends a message at most once to each subscriber of the topic, also in this process. Resolves when the leader has it.
   * @param message At most 1 MiB of JSON values, dates and bytes. A class instance arrives as its
   * fields, or as its `toJSON()`.
   * @throws ERR_SKEIN_TOO_LARGE, ERR_SKEIN_BUSY (too many unsent messages), and the common errors listed under `Call`
   * @example
   * await cluster.broadcast('prices', { item: 'tea', cents: 350 })
   */
  broadcast(topic: string, message: unknown, o?: Omit<Call, 'requestId'>): Promise<void>
  /**
   * Starts to collect the topic's messages at once.
   * @throws ERR_SKEIN_INVALID_OPTION, ERR_SKEIN_TOO_LARGE (too many topics)
   * @example
   * for await (const { item, cents } of cluster.subscribe<{ item: string; cents: number }>('prices', { signal })) {
   *   console.log(item, cents)
   * }
   */
  subscribe<Message = unknown>(topic: string, o?: SubscribeOptions): Subscription<Message>
}

/** @internal */
export const topicSchema = v.pipe(key, v.nonEmpty(), v.maxLength(256))
const message = v.strictObject({ topic: topicSchema, data: v.pipe(bytes, v.maxLength(messageBytesMax)), serial: count })

/**
 * The leader of `term`, which had applied the log up to `version` when it took over, asks its predecessor for a page of its
 * backlogs. Null if there is no such page. With `stale: 'always'`, the manager that is asked responds itself.
 * @internal
 */
export const handoverMethod = defineMethod({
  params: v.strictObject({ term: count, version: count, page: count }),
  result: returns<BacklogPage | null>(),
  effect: 'read',
  stale: 'always',
  access: 'managers',
  keyRole: 'none',
})

/** @internal */
export const topicMethods = {
  'topics.handover': handoverMethod,
  'topics.send': defineMethod({
    params: v.strictObject({
      sender: v.pipe(v.string(), v.maxLength(128)),
      messages: v.pipe(v.array(message), v.maxLength(batchMessagesMax)),
    }),
    target: [],
    access: 'everybody',
    keyRole: 'coordinator',
  }),
  /**
   * Without `after`, returns only the current position. With `wait`, waits for a message. It is not declared as a read, because
   * it reads no tables: it needs a leader with a quorum, but no Raft round trip.
   */
  'topics.poll': defineMethod({
    params: v.strictObject({
      topics: v.pipe(v.array(topicSchema), v.maxLength(topicsMax)),
      after: v.optional(v.strictObject({ term: count, index: count })),
      wait: v.boolean(),
      /** The largest message that the subscriber accepts. Only a leader of 0.10.0 reads it, and assumes 64 KiB without it. */
      bytesMax: v.optional(count),
    }),
    result: returns<TopicPage>(),
    target: [],
    access: 'everybody',
    keyRole: 'coordinator',
  }),
}
