import { SkeinError } from '../../../base/errors.js'
import { decodeText } from '../../../base/text/decode-text.js'
import { type ReadFile, whyUnreadable } from './source/contents.js'
import { type EnvNote, envFileBytesMax, problemsOf, readEnvText, valuesOf } from './source/env-file.js'
import type { Environment } from './source/interpolate.js'
import { readAtMost } from './source/read-at-most.js'

/**
 * Reads the file of an option `--env-file`: the same format as `.env` and `env_file` have.
 * `env` holds the variables that its values may use and the values of keys without one. `warnings` names variables that were not set.
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION with the file and the first line that is wrong
 */
export async function loadEnvFile(
  file: string,
  { env, read = readAtMost }: { readonly env: Environment; readonly read?: ReadFile | undefined },
): Promise<{ readonly vars: Readonly<Record<string, string>>; readonly warnings: readonly EnvNote[] }> {
  const refuse = (why: string, cause?: unknown): SkeinError =>
    new SkeinError('ERR_SKEIN_INVALID_OPTION', `--env-file ${file}: ${why}`, { option: 'env-file', got: file }, { cause })
  const bytes = await read(file, envFileBytesMax + 1).catch((error: unknown) => {
    throw refuse(`cannot be read (${whyUnreadable(error)})`, error)
  })
  if (bytes.length > envFileBytesMax) throw refuse(`larger than ${envFileBytesMax} bytes`)
  const found = readEnvText(decodeText(bytes), env)
  const [problem] = problemsOf(found)
  if (problem !== undefined) throw refuse(`line ${problem.line}: ${problem.why}`)
  return { vars: valuesOf(found), warnings: warningsOf(found) }
}

function warningsOf({ variables }: ReturnType<typeof readEnvText>): readonly EnvNote[] {
  return [...variables.values()].flatMap(({ name, line, unset }) =>
    unset.map((each) => ({ line, why: `${name}: ${unsetWords(each)}` })),
  )
}

/** The usual cause is a password with a dollar sign in it. */
function unsetWords(name: string): string {
  return `the variable ${name} is not set; the empty text was used. For a dollar sign write $$, or the value in single quotes`
}
