/** Converts errors to and from the size-limited plain data in which the cluster stores the failure of a stack deploy. */
import { type ErrorCode, type ErrorDetail, messageOf, SkeinError } from '../../../base/errors.js'
import { encode } from '../../../base/wire/codec.js'
import type { StoredError } from '../../../model/stacks/release-run.js'

/** @param sizeMax Limits the message and the detail. The default fits the last log lines of a failed task. */
export function storedError(error: unknown, sizeMax = 16_000): StoredError {
  const message = messageOf(error).slice(0, sizeMax).toWellFormed()
  if (!(error instanceof SkeinError)) return { code: 'ERR_SKEIN_REMOTE', message, detail: { method: 'stacks.deploy' } }
  const fits = (value: unknown): boolean => value !== undefined && encode(value).length <= sizeMax
  const fields = Object.entries(error.detail as object).flatMap(([key, value]) =>
    fits(value) ? [[key, value]] : Array.isArray(value) ? [[key, []]] : [],
  )
  return { code: error.code, message, detail: Object.fromEntries(fields) }
}

export function revivedError({ code, message, detail }: StoredError): SkeinError {
  return new SkeinError(code as ErrorCode, message, detail as ErrorDetail[ErrorCode])
}
