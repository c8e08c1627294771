import { type ErrorCode, type ErrorDetail, messageOf, SkeinError } from '../../base/errors.js'
import { firstReleaseOf } from '../../base/version.js'
import { encode } from '../../base/wire/codec.js'
import { hasUpgradeAdvice, upgradeAdvice, upgradedDetail } from '../../model/legacy-text/errors.js'
import { linkMethods } from '../../protocol/contract/authorize.js'

/** An error as it is sent between peers, in an RPC response or a refused handshake. */
export interface WireError {
  readonly code: string
  readonly message: string
  readonly detail: unknown
}

const codeForm = /^ERR_SKEIN_[A-Z_]{1,40}$/
const messageMaxChars = 1024
const detailMaxBytes = 2048

/** Serialises an error's code, message and detail. The stack and the cause are never sent. */
export function errorToWire(error: unknown, method = ''): WireError {
  const message = messageOf(error).slice(0, messageMaxChars)
  if (!(error instanceof SkeinError)) return { code: 'ERR_SKEIN_REMOTE', message, detail: { method } }
  return { code: error.code, message, detail: isSmallEnough(error.detail) ? error.detail : {} }
}

/** Rebuilds an error that the other end sent. A code that is not one of skein's becomes ERR_SKEIN_REMOTE. */
export function errorFromWire(code: string, message: string, detail: unknown, method: string): SkeinError {
  const text = message.slice(0, messageMaxChars)
  if (!codeForm.test(code)) return new SkeinError('ERR_SKEIN_REMOTE', text, { method })
  // An older release does not know the method, and adds no hint. Add one here: the method's feature level identifies the first
  // release that has it.
  const level = code === 'ERR_SKEIN_UNKNOWN_METHOD' && !hasUpgradeAdvice(text) ? linkMethods.get(method)?.level : undefined
  if (level !== undefined)
    return new SkeinError('ERR_SKEIN_UNKNOWN_METHOD', `${text}, which needs ${firstReleaseOf(level)}; ${upgradeAdvice}`, {
      method,
    })
  // Unknown codes from a newer peer pass too. Callers compare codes as strings, and the detail is only displayed.
  const known = code as ErrorCode
  return new SkeinError(
    known,
    text,
    (typeof detail === 'object' && detail !== null ? upgradedDetail(code, text, detail) : {}) as ErrorDetail[ErrorCode],
  )
}

function isSmallEnough(detail: unknown): boolean {
  try {
    return encode(detail).length <= detailMaxBytes
  } catch {
    return false // the detail is not serialisable
  }
}
