/** The part of the control API that serves transactions, counters, topics, events and `services.ensure`. */
import * as v from 'valibot'
import type { SkeinError } from '../base/errors.js'
import { transactionItemsMax, ttlMsMax } from '../model/kv.js'
import type { ServiceSpec } from '../model/service.js'
import {
  batchMessagesMax,
  messageBytesMax,
  type SentMessage,
  type TopicPage,
  type TopicPosition,
  topicsMax,
} from '../model/topic.js'
import { requestIdCharsMax } from './call.js'
import type { ClusterEvent } from './events.js'
import type { KeyReading } from './kv.js'
import type { Version } from './objects.js'
import type { Service } from './service-state.js'

/** Without `value`, the key is deleted. */
export interface WireWrite {
  readonly key: string
  readonly value?: Uint8Array
  readonly ttlMs?: number
  readonly lease?: string
}

interface WireCheck {
  readonly key: string
  readonly version?: Version | 'absent'
  readonly value?: Uint8Array
}

/** The receiving peer sets this field to the caller's role if the caller has a worker's key. */
interface Restrictable {
  readonly restrictedTo?: string
}

/** One of the puts that `put-gatherer` sends together. */
export type GatheredPut = readonly [requestId: string, key: string, value: Uint8Array]
export const gatheredPutsMax = 256

export interface StateVerbs {
  /** Answers with the version or the final refusal of each put. If the call fails, its error holds for every put. */
  'kv.puts': [{ readonly puts: readonly GatheredPut[] }, readonly (Version | Pick<SkeinError, 'code' | 'message' | 'detail'>)[]]
  'kv.read': [{ readonly key: string }, KeyReading]
  'kv.transaction': [{ readonly checks: readonly WireCheck[]; readonly writes: readonly WireWrite[] }, Version]
  'kv.increment': [{ readonly key: string; readonly by: number; readonly ttlMs?: number }, number]
  'topics.send': [{ readonly sender: string; readonly messages: readonly SentMessage[] }, null]
  /** Without `after`, returns only the current position. With `wait`, waits for a message. */
  'topics.poll': [{ readonly topics: readonly string[]; readonly after?: TopicPosition; readonly wait: boolean }, TopicPage]
  /** Events with ids above `after`. */
  'events.list': [
    { readonly after: number; readonly sinceMs: number } & Restrictable,
    { readonly items: readonly ClusterEvent[]; readonly newest: number; readonly stale?: boolean },
  ]
  'services.ensure': [{ readonly spec: ServiceSpec } & Restrictable, Service]
}

/** Verbs that every role may call, but that do less for a worker's key. */
export const restrictableVerbs: ReadonlySet<string> = new Set<keyof StateVerbs>(['events.list', 'services.ensure'])

/** A lone surrogate has no UTF-8 encoding, so two different keys could collide. */
export function isWholeText(text: string): boolean {
  return text.isWellFormed()
}

export const keySchema = v.pipe(v.string(), v.check(isWholeText, 'expected whole characters; it was cut through one'))

const count = v.pipe(v.number(), v.safeInteger(), v.minValue(0))
const id = v.pipe(v.string(), v.maxLength(128))
export const restrictedTo = v.optional(v.pipe(id, v.nonEmpty()))
const value = v.optional(v.instance(Uint8Array, 'expected a string or a Uint8Array'))
export const ttlWords = `expected whole milliseconds from 1 to ${ttlMsMax} (a year)`
export const ttlSchema = v.optional(
  v.pipe(v.number(ttlWords), v.integer(ttlWords), v.minValue(1, ttlWords), v.maxValue(ttlMsMax, ttlWords)),
)
const check = v.strictObject({ key: keySchema, version: v.optional(v.union([count, v.literal('absent')])), value })
const write = v.strictObject({ key: keySchema, value, ttlMs: ttlSchema, lease: v.optional(id) })
export const topicSchema = v.pipe(keySchema, v.nonEmpty(), v.maxLength(256))
const message = v.strictObject({
  topic: topicSchema,
  data: v.pipe(v.instance(Uint8Array), v.maxLength(messageBytesMax)),
  serial: count,
})

function isGatheredPut(put: unknown): boolean {
  if (!Array.isArray(put) || put.length !== 3) return false
  const [requestId, key, value]: readonly unknown[] = put
  const isId = typeof requestId === 'string' && requestId.length > 0 && requestId.length <= requestIdCharsMax
  return isId && typeof key === 'string' && isWholeText(key) && value instanceof Uint8Array
}

export const stateSchemas = {
  'kv.puts': v.strictObject({
    puts: v.pipe(v.array(v.custom(isGatheredPut, 'expected a request id, a key and a value')), v.maxLength(gatheredPutsMax)),
  }),
  'kv.read': v.strictObject({ key: keySchema }),
  'kv.transaction': v.strictObject({
    checks: v.pipe(v.array(check), v.maxLength(transactionItemsMax)),
    writes: v.pipe(v.array(write), v.maxLength(transactionItemsMax)),
  }),
  'kv.increment': v.strictObject({
    key: keySchema,
    by: v.pipe(v.number(), v.safeInteger('expected a whole number')),
    ttlMs: ttlSchema,
  }),
  'topics.send': v.strictObject({ sender: id, messages: v.pipe(v.array(message), v.maxLength(batchMessagesMax)) }),
  'topics.poll': v.strictObject({
    topics: v.pipe(v.array(topicSchema), v.maxLength(topicsMax)),
    after: v.optional(v.strictObject({ term: count, index: count })),
    wait: v.boolean(),
  }),
  'events.list': v.strictObject({ after: count, sinceMs: v.number(), restrictedTo }),
} as const
