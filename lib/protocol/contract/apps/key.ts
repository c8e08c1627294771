import * as v from 'valibot'
import { leadingMarkMessage, losesLeadingMark } from '../../../base/wire/leading-mark.js'
import { key as text } from '../schemas.js'

/**
 * Validates a kv key or a topic name. It rejects a long one that begins with a byte order mark, because the wire decoder would
 * drop the mark and so change the key.
 * @internal
 */
export const key = v.pipe(
  text,
  v.check((input) => !losesLeadingMark(input), leadingMarkMessage),
)
