/** Checks the names of the options of a write, a read or a change of members. */
import { type UnknownOptionRules, warnOfUnknownOptions } from '../../../base/values/unknown-options.js'
import type { WaitOptions } from './proposals.js'

/** Programs share one object between calls. */
const ignored = ['requestId', 'consistency', 'isUrgent']

/**
 * @param own The call's options besides the deadline and the signal.
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION for a near miss of an option in `harm`
 */
export function checkRequestOptions<Options extends WaitOptions>(
  call: string,
  o: Options | undefined,
  own: readonly (keyof Options & string)[] = [],
  harm: UnknownOptionRules['harm'] = {},
): void {
  warnOfUnknownOptions(call, o, [...own, 'deadlineMs', 'signal'], { ignored, harm })
}
