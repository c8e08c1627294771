/** Reads the file of an option `--env-file`. Unlike `.env`, it must exist, and all its lines must be valid. */
import { SkeinError } from '../../../../base/errors.js'
import { type DecodedText, decodeText } from '../../../../base/text/decode-text.js'
import { type EnvNote, type EnvText, envFileBytesMax, problemsOf } from './env-file.js'
import { type ReadFile, readFailureReason } from './referenced-files.js'

/** @throws {SkeinError} ERR_SKEIN_INVALID_OPTION with the file and the first line that is wrong */
export async function readEnvOption(file: string, read: ReadFile, parse: (text: DecodedText) => EnvText): Promise<EnvText> {
  const invalid = (reason: string, cause?: unknown): SkeinError =>
    new SkeinError('ERR_SKEIN_INVALID_OPTION', `--env-file ${file}: ${reason}`, { option: 'env-file', got: file }, { cause })
  const bytes = await read(file, envFileBytesMax + 1).catch((error: unknown) => {
    throw invalid(`cannot be read (${readFailureReason(error)})`, error)
  })
  if (bytes.length > envFileBytesMax) throw invalid(`larger than ${envFileBytesMax} bytes`)
  const content = decodeText(bytes)
  if ('why' in content) throw invalid(content.why)
  const found = parse(content)
  const [problem] = problemsOf(found)
  if (problem !== undefined) throw invalid(`line ${problem.line}: ${problem.why}`)
  return found
}

export function warningsOf({ variables }: EnvText): readonly EnvNote[] {
  return [...variables.values()].flatMap(({ name, line, unset }) =>
    unset.map((each) => ({ line, why: `${name}: ${unsetMessage(each)}` })),
  )
}

/** The usual cause is a password with a dollar sign in it. */
function unsetMessage(name: string): string {
  return `the variable ${name} is not set; the empty text was used. For a dollar sign write $$, or the value in single quotes`
}
