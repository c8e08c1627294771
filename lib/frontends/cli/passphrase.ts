/** Reads a passphrase for CLI commands, from the environment or stdin. */
import { SkeinError } from '../../base/errors.js'
import type { CliDeps } from './deps.js'
import { type CliSession, passphraseIn } from './session.js'

/** SKEIN_PASSPHRASE, or the first line of stdin. @throws {SkeinError} ERR_SKEIN_INVALID_OPTION when there is none */
export async function passphraseOf({ deps }: CliSession): Promise<string> {
  return passphraseIn(deps) ?? (await lineOfStdin(deps, 'set SKEIN_PASSPHRASE, or give it on stdin'))
}

/** @param hint The advice to give if the line is empty. */
export async function lineOfStdin(deps: CliDeps, hint: string): Promise<string> {
  if (deps.isTyped) deps.stderr.write('passphrase (visible as you type): ')
  // Existing backups and keys are encrypted with exactly this reading of the bytes.
  const [line = ''] = Buffer.from(await deps.readStdin({ line: true }))
    .toString()
    .split(/\r?\n/)
  if (line === '') throw noPassphrase(hint)
  return line
}

export function noPassphrase(hint: string): SkeinError {
  return new SkeinError('ERR_SKEIN_INVALID_OPTION', `passphrase: ${hint}`, { option: 'passphrase' })
}
