/** Valibot schemas for the parameters that many RPC methods of the control API share. */
import * as v from 'valibot'
import type { ServiceSpec } from '../../model/spec/service.js'
import { hasProtoKey, mapOf, protoKeyMessage } from '../../model/validate.js'

export const nothing = v.strictObject({})
export const count = v.pipe(v.number(), v.safeInteger(), v.minValue(0))
export const bytes = v.custom<Uint8Array>((value) => value instanceof Uint8Array, 'expected bytes')
export const ref = v.pipe(v.string(), v.nonEmpty('a name, id or id prefix'), v.maxLength(256))
export const byRef = v.strictObject({ ref })
export const shortText = v.pipe(v.string(), v.nonEmpty('expected at least one character'), v.maxLength(512))
export const nodeRole = v.picklist(['manager', 'worker'])
export const labels = mapOf(v.string(), v.string())
export const byFilter = v.strictObject({ filter: v.strictObject({ name: v.optional(v.string()), labels: v.optional(labels) }) })
/** Null removes a label. */
export const labelChange = v.strictObject({ ref, labels: mapOf(v.string(), v.nullable(v.string())) })
/** For a method with `access: 'restricted'`. The API gate sets it to the role of a caller that has only a worker's permissions. */
export const restrictedTo = v.optional(v.pipe(v.string(), v.maxLength(128), v.nonEmpty()))

/** A lone surrogate has no UTF-8 encoding, so two different keys could collide. */
export const key = v.pipe(
  v.string(),
  v.check((text) => text.isWellFormed(), 'expected whole characters; it was cut through one'),
)

/** Only checks that the spec is an object. The model validates the fields and reports their paths. */
export const spec = v.pipe(
  v.custom<ServiceSpec>((value) => typeof value === 'object' && value !== null && !Array.isArray(value), 'an object'),
  v.check((value) => !hasProtoKey(value), protoKeyMessage),
)
