/** Which failures of `skein up` a supervisor should try again. Pure. */
import type { ErrorCode } from '../../base/errors.js'

/** Exit code of a peer that fails in the same way however often it is started. EX_CONFIG of sysexits.h, which systemd shows by name. */
export const permanentFailureExitCode = 78

/**
 * Errors that last until the directory, the join string or the program changes. Other errors may clear up by themselves: a port
 * or a name becomes free, a disk gets space, a clock is set.
 */
const permanentErrors: readonly ErrorCode[] = [
  'ERR_SKEIN_BAD_JOIN_SECRET',
  'ERR_SKEIN_CORRUPT',
  'ERR_SKEIN_LOCKED',
  'ERR_SKEIN_NOT_FOUND',
  'ERR_SKEIN_OTHER_CLUSTER',
  'ERR_SKEIN_REMOVED',
  'ERR_SKEIN_WIRE_VERSION',
]

export function deservesRestart(error: unknown): boolean {
  const code = error instanceof Error && 'code' in error ? error.code : undefined
  return !permanentErrors.some((each) => each === code)
}
