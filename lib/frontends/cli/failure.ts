/** Prints the error that ended a CLI command, as text and as JSON. */
import { reasonsByCode } from '../../base/error-advice.js'
import { isSkeinError, messageOf, SkeinError } from '../../base/errors.js'
import { visibleJson, visibleMessage } from '../../base/text/escape-controls.js'
import { withNamespaceFlag } from '../../model/tenants/namespace-flag.js'
import type { CliDeps } from './deps.js'

/** The error's code (see `base/errors`), or UNEXPECTED if it has none. */
export function codeOf(error: unknown): string {
  return error instanceof Error && 'code' in error && typeof error.code === 'string' ? error.code : 'UNEXPECTED'
}

/** A failure that is already part of the JSON on stdout. Printing a second value would make the output invalid. */
export class FailureInJson extends Error {
  override readonly name = 'FailureInJson'

  constructor(cause: unknown) {
    super(messageOf(cause), { cause })
  }
}

/** Prints the failure on stderr. In JSON format, also prints it as the single value on stdout. */
export function printFailure(deps: CliDeps, error: unknown, format: 'text' | 'json', namespace?: string): void {
  deps.stderr.write(`✖ ${visibleMessage(`${codeOf(error)}: ${withNamespaceFlag(messageOf(error), namespace)}`)}\n`)
  const stack = error instanceof Error && !(error instanceof SkeinError) && deps.env.DEBUG !== undefined ? error.stack : undefined
  if (stack !== undefined) deps.stderr.write(`${visibleMessage(stack)}\n`)
  if (format === 'json') writeJsonFailure(deps, jsonFailure(error))
}

interface JsonFailure {
  readonly error: { readonly code: string; readonly reason?: string; readonly canaryOf?: string; readonly message: string }
}

export function jsonFailure(error: unknown): JsonFailure {
  const hasReasons = error instanceof SkeinError && error.code in reasonsByCode
  const reason = hasReasons ? (error.detail as { readonly reason?: string } | undefined)?.reason : undefined
  const canaryOf = isSkeinError(error, 'ERR_SKEIN_UPDATE_PAUSED') ? error.detail.canaryOf : undefined
  return {
    error: {
      code: codeOf(error),
      ...(reason !== undefined && { reason }),
      ...(canaryOf && { canaryOf }),
      message: messageOf(error),
    },
  }
}

export function writeJsonFailure(deps: CliDeps, failure: JsonFailure): void {
  deps.stdout.write(`${visibleJson(JSON.stringify(failure))}\n`)
}
