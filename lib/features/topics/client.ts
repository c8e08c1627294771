/**
 * The client side of pub/sub topics: `broadcast` and `subscribe`. Messages pass through the leader's memory, and are never
 * written to the Raft log.
 */

import * as v from 'valibot'
import { SkeinError } from '../../base/errors.js'
import { packData } from '../../base/wire/app-data.js'
import type { ClientDeps } from '../../control/client/calls.js'
import { messageBytesMax } from '../../model/apps/topic.js'
import type { SubscribeOptions, Subscription, Topics } from '../../protocol/contract/apps/topics.js'
import { topicSchema } from '../../protocol/contract/apps/topics.js'
import { headOf, invalidOption, rejectUnknownOptions, sharedOptions } from '../../protocol/contract/call-options.js'
import { TopicReceiver } from './receiver.js'
import { TopicSender } from './sender.js'

export function topicsClient({ caller, clock, busy = new Set() }: Pick<ClientDeps, 'caller' | 'clock' | 'busy'>): Topics {
  const receiver = new TopicReceiver(caller, clock)
  const sender = new TopicSender(caller, clock, busy, () => receiver.subscribed())
  return {
    broadcast: async (topic, message, o) =>
      await sender.send(checked('broadcast', topic), encoded(topic, message), headOf('broadcast', o)),
    subscribe<Message>(topic: string, o?: SubscribeOptions) {
      rejectUnknownOptions('subscribe', o, ['signal', 'onGap'], sharedOptions)
      if (o?.onGap !== undefined && typeof o.onGap !== 'function')
        throw invalidOption('onGap', 'subscribe: onGap: expected a function', undefined)
      return receiver.subscribe(checked('subscribe', topic), o ?? {}) as Subscription<Message>
    },
  }
}

function checked(call: string, topic: string): string {
  if (v.is(topicSchema, topic)) return topic
  throw invalidOption('topic', `${call}: expected a topic of 1 to 256 whole characters, without a byte order mark`, undefined)
}

function encoded(topic: string, message: unknown): Uint8Array {
  // `undefined` would be packed as no bytes, so it is sent as null.
  const packed = packData(message ?? null, 'message', messageBytesMax)
  if (!('message' in packed)) return packed
  if (packed.sizeBytes === undefined) throw invalidOption('message', `broadcast to ${topic}: ${packed.message}`, undefined)
  const text = `broadcast to ${topic}: ${packed.message}; store the data under a key and send the key`
  throw new SkeinError('ERR_SKEIN_TOO_LARGE', text, { what: 'message', size: packed.sizeBytes, limit: messageBytesMax })
}
