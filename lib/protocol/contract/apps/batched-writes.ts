/**
 * What `kv.writes` and `claims.writes` have in common. Each carries small writes that one process has made at the same moment. They
 * are two methods, so that a lock never waits behind an app's keys.
 */

import * as v from 'valibot'
import type { SkeinError } from '../../../base/errors.js'
import { levelFor } from '../../../model/capabilities.js'
import { requestIdCharsMax } from '../call.js'
import { returns } from '../define.js'

/**
 * The most writes in one call.
 * @internal
 */
export const batchedWritesMax = 256

/**
 * The final rejection of one write. No batched method has a result with the field `code`.
 * @internal
 */
export type WriteRejection = Pick<SkeinError, 'code' | 'message' | 'detail'>

/** @internal */
export const requestIdSchema = v.pipe(v.string(), v.nonEmpty(), v.maxLength(requestIdCharsMax))

/** `[requestId, method, params]`. The leader validates the method and the parameters, so that a bad write fails alone. */
const write = v.custom<readonly [requestId: string, method: string, params: unknown]>(
  (value) =>
    Array.isArray(value) &&
    value.length === 3 &&
    typeof value[0] === 'string' &&
    value[0].length > 0 &&
    value[0].length <= requestIdCharsMax &&
    typeof value[1] === 'string',
  'expected a request id, a method and its parameters',
)

/**
 * The response has the result or the final rejection of each write. If the call fails, its error holds for every write.
 * @internal
 */
export const batchMethod = {
  params: v.strictObject({ writes: v.pipe(v.array(write), v.maxLength(batchedWritesMax)) }),
  result: returns<readonly unknown[]>(),
  target: [],
  access: 'everybody',
  keyRole: 'coordinator',
  level: levelFor('batchedWrites'),
  isBrief: true,
} as const
