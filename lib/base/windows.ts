/** How skein refuses what Windows cannot do. */
import { SkeinError } from './errors.js'

export function needsWsl(what: string): string {
  return `${what} does not work on Windows; run skein in WSL (Windows Subsystem for Linux), or on Linux`
}

/** @throws {SkeinError} ERR_SKEIN_PRECONDITION */
export function refuseOnWindows(what: string): void {
  if (process.platform === 'win32')
    throw new SkeinError('ERR_SKEIN_PRECONDITION', needsWsl(what), { what, reason: 'unsupported' })
}
