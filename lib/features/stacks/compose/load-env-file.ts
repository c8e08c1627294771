import { warnOfUnknownOptions } from '../../../base/values/unknown-options.js'
import { type EnvNote, readEnvText, valuesOf } from './source/env-file.js'
import { readEnvOption, warningsOf } from './source/env-option.js'
import type { Environment } from './source/interpolate.js'
import { readAtMost } from './source/read-at-most.js'
import { checkedRead, type ReadFile } from './source/referenced-files.js'

/**
 * Reads the file of an option `--env-file`: the same format as `.env` and `env_file` have.
 * `env` holds the variables that its values may use and the values of keys without one. `warnings` names variables that were not set.
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION with the file and the first line that is wrong
 */
export async function loadEnvFile(
  file: string,
  options: { readonly env: Environment; readonly read?: ReadFile | undefined },
): Promise<{ readonly vars: Readonly<Record<string, string>>; readonly warnings: readonly EnvNote[] }> {
  warnOfUnknownOptions('loadEnvFile', options, ['env', 'read'])
  const { env, read = readAtMost } = options
  const found = await readEnvOption(file, checkedRead(read), (text) => readEnvText(text, env))
  return { vars: valuesOf(found), warnings: warningsOf(found) }
}
