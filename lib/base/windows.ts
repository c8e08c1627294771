/** Errors and workarounds for features that Windows lacks. */
import { SkeinError } from './errors.js'

export function needsWsl(what: string): string {
  return `${what} does not work on Windows; run skein in WSL (Windows Subsystem for Linux), or on Linux`
}

/** @throws {SkeinError} ERR_SKEIN_PRECONDITION */
export function rejectOnWindows(what: string): void {
  if (process.platform === 'win32')
    throw new SkeinError('ERR_SKEIN_PRECONDITION', needsWsl(what), { what, reason: 'unsupported' })
}

/** True for a script with `#!`, and for a Linux binary. Windows has no executable bit that would say so. */
export function isProgram(content: Uint8Array): boolean {
  const start = String.fromCharCode(...content.subarray(0, 4))
  return start.startsWith('#!') || start === '\x7fELF'
}
