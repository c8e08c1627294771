import * as v from 'valibot'
import { leadingMarkMessage, losesLeadingMark } from '../../../base/wire/leading-mark.js'
import { key as text } from '../schemas.js'

/** A key or topic that reaches every manager unchanged. @internal */
export const key = v.pipe(
  text,
  v.check((input) => !losesLeadingMark(input), leadingMarkMessage),
)
