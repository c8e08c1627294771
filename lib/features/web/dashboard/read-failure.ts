import { isOneOf, isSkeinError, messageOf } from '../../../base/errors.js'

/** Why a read has failed, for the page. The client's own messages about an outage name its methods and deadlines. */
export function readFailureText(error: unknown): string {
  if (isOneOf(error, ['ERR_SKEIN_NO_QUORUM', 'ERR_SKEIN_NOT_LEADER'])) return 'no leader responds'
  if (isOneOf(error, ['ERR_SKEIN_UNREACHABLE', 'ERR_SKEIN_LINK_LOST'])) return 'no manager responds'
  return isSkeinError(error, 'ERR_SKEIN_TIMEOUT') ? 'the cluster did not respond in time' : messageOf(error)
}
