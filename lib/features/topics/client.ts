/** The public `broadcast` and `subscribe`. Messages pass through the leader's memory, never through the log. */

import { types } from 'node:util'
import * as v from 'valibot'
import { SkeinError } from '../../base/errors.js'
import { encodeKeepingMarks } from '../../base/wire/leading-mark.js'
import { scan } from '../../base/wire/scan.js'
import type { Calls } from '../../control/client/calls.js'
import { messageBytesMax } from '../../model/apps/topic.js'
import type { SubscribeOptions, Subscription, Topics } from '../../protocol/contract/apps/topics.js'
import { topicSchema } from '../../protocol/contract/apps/topics.js'
import { headOf, invalidOption, refuseUnknown, sharedOptions } from '../../protocol/contract/call-options.js'
import { Receiver } from './receiver.js'
import { Sender } from './sender.js'

/** Also ends the walk through a message that contains itself. */
const depthMax = 30

export function topicsClient({ caller, clock }: Pick<Calls, 'caller' | 'clock'>): Topics {
  const receiver = new Receiver(caller, clock)
  const sender = new Sender(caller, clock, () => receiver.subscribed())
  return {
    broadcast: async (topic, message, o) =>
      await sender.send(checked('broadcast', topic), encoded(topic, message), headOf('broadcast', o)),
    subscribe<Message>(topic: string, o?: SubscribeOptions) {
      refuseUnknown('subscribe', o, ['signal', 'onGap'], sharedOptions)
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
  const data = isPlain(message, 0) ? encodeKeepingMarks(message) : undefined
  if (data !== undefined && data.length > messageBytesMax) {
    const words = `broadcast to ${topic}: ${data.length} bytes, at most ${messageBytesMax}; store the data under a key and send the key`
    throw new SkeinError('ERR_SKEIN_TOO_LARGE', words, { what: 'message', size: data.length, limit: messageBytesMax })
  }
  if (data !== undefined && scan(data) === undefined) return data
  const words = `broadcast to ${topic}: expected JSON values, dates or bytes, at most ${depthMax} levels deep and without a key __proto__`
  throw invalidOption('message', words, undefined)
}

/** The codec would silently alter other values, such as a Set or a function. */
function isPlain(value: unknown, depth: number): boolean {
  if (typeof value !== 'object') return ['string', 'number', 'boolean', 'undefined'].includes(typeof value)
  if (value === null || types.isUint8Array(value) || types.isDate(value)) return true
  const isContainer = Array.isArray(value) || Object.prototype.toString.call(value) === '[object Object]'
  if (!isContainer || depth === depthMax || Object.hasOwn(value, '__proto__')) return false
  return Object.values(value).every((item) => isPlain(item, depth + 1))
}
