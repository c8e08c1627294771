/** The errors for a backup that cannot be read. Each says what to do next. */
import { SkeinError } from '../../base/errors.js'
import { releaseVersion } from '../../base/version.js'

const anotherCopy = 'nothing was restored; take another copy of it, or an older backup'

export function notABackup(file: string): SkeinError<'ERR_SKEIN_INVALID_OPTION'> {
  const message = `${file}: this is not a backup; give a file that \`skein backup\` wrote`
  return new SkeinError('ERR_SKEIN_INVALID_OPTION', message, { option: 'file', got: file })
}

export function truncatedBackupError(file: string, offset: number): SkeinError<'ERR_SKEIN_CORRUPT'> {
  const message = `${file}: the backup is truncated after ${offset} bytes; ${anotherCopy}`
  return new SkeinError('ERR_SKEIN_CORRUPT', message, { file, offset })
}

export function damagedBackupError(file: string, offset: number, cause?: unknown): SkeinError<'ERR_SKEIN_CORRUPT'> {
  const message = `${file} at offset ${offset}: the backup is damaged, or was changed after it was written; ${anotherCopy}`
  return new SkeinError('ERR_SKEIN_CORRUPT', message, { file, offset }, { cause })
}

export function ofNewerRelease(file: string, release: string | undefined): SkeinError<'ERR_SKEIN_PRECONDITION'> {
  const writer = release === undefined ? 'a newer release' : `skein ${release}`
  const message = `${file}: ${writer} wrote this backup, and this release (${releaseVersion}) does not understand it; restore it with ${writer} or a later one`
  return new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'release', reason: 'upgrade-required' })
}

export function wrongPassphraseError(file: string): SkeinError<'ERR_SKEIN_LOCKED'> {
  const message = `${file}: this passphrase does not decrypt the backup; give the one that it was written with (option \`passphrase\`, env SKEIN_PASSPHRASE)`
  return new SkeinError('ERR_SKEIN_LOCKED', message, { dir: file, tried: true })
}
