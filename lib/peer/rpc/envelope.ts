/** Validates what surrounds the parameters of a control call. */
import * as v from 'valibot'
import { deadlineMsMax, requestIdCharsMax } from '../../contract/call.js'
import { read } from './read-parameters.js'

const schema = v.object({
  params: v.unknown(),
  requestId: v.pipe(v.string(), v.nonEmpty(), v.maxLength(requestIdCharsMax)),
  deadlineMs: v.pipe(v.number(), v.minValue(1), v.maxValue(deadlineMsMax)),
  forwarded: v.boolean(),
  who: v.optional(v.pipe(v.string(), v.maxLength(128))),
  by: v.optional(v.pipe(v.string(), v.maxLength(64))),
})

type Envelope = v.InferOutput<typeof schema>

/** @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE */
export function readEnvelope(value: unknown): Envelope {
  return isUsual(value) ? value : read(schema, value)
}

/** Nearly every call has exactly the four required fields, which is much cheaper to check without the schema. */
function isUsual(value: unknown): value is Envelope {
  if (typeof value !== 'object' || value === null || Object.keys(value).length !== 4) return false
  const { params, requestId, deadlineMs, forwarded } = value as Partial<Record<keyof Envelope, unknown>>
  const hasId = typeof requestId === 'string' && requestId.length > 0 && requestId.length <= requestIdCharsMax
  const hasDeadline = typeof deadlineMs === 'number' && deadlineMs >= 1 && deadlineMs <= deadlineMsMax
  return hasId && hasDeadline && params !== undefined && typeof forwarded === 'boolean'
}
