/**
 * Creates the error for an invalid spec. The message is also kept without its key path, so that the stack file loader can report
 * it under the key that the file uses.
 */
import { type ErrorDetail, SkeinError } from '../base/errors.js'

/** Not part of `detail`, which is replicated and so must not depend on wording. */
const problems = new WeakMap<Error, string>()

export function specError(problem: string, detail: ErrorDetail['ERR_SKEIN_INVALID_SPEC']): SkeinError<'ERR_SKEIN_INVALID_SPEC'> {
  const error = new SkeinError('ERR_SKEIN_INVALID_SPEC', detail.path === '' ? problem : `${detail.path}: ${problem}`, detail)
  problems.set(error, problem)
  return error
}

/** The message without its key path, for an error that `specError` made in this thread. */
export function problemOf(error: Error): string {
  return problems.get(error) ?? error.message
}
