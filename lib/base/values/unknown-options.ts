/**
 * Reports the options that a public function does not know. Functions that have accepted any key in an earlier release warn, so
 * that programs keep working. The others throw: see `rejectUnknownOptions`.
 */
import { SkeinError } from '../errors.js'
import { nearest } from '../text/nearest.js'
import { notifySafely, warnProcess } from '../user-code.js'

export interface UnknownOptionRules {
  /** Keys that are no typos, because programs share one object between calls, or spread a result into it. */
  readonly ignored?: readonly string[]
  /** What would happen without an option, if that is lost data or a repeated write. A near miss of such an option is refused. */
  readonly harm?: Readonly<Record<string, string>>
}

/** Names that other libraries use for an option, in lower case and without separators. */
const synonyms: Readonly<Record<string, RegExp>> = {
  dir: /^(data|raft|storage|store|state|wal|db)?(dir|directory|folder|path|location)$/,
  requestId: /^(req|request|idempotency)(id|key)$/,
  deadlineMs: /^timeout(ms)?$/,
}

/** The calls and options that have been warned about, so that a call in a loop cannot flood stderr. */
const reported = new Set<string>()

/**
 * Warns once of each unknown option. A key whose value is undefined counts as absent.
 * @param call the public name of the call, such as `Raft.open`
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION for a near miss of an option that is in `harm` and is not set
 */
export function warnOfUnknownOptions<Options extends object>(
  call: string,
  input: Options | undefined,
  known: readonly (keyof Options & string)[],
  { ignored = [], harm = {} }: UnknownOptionRules = {},
): void {
  if (typeof input !== 'object' || input === null || Array.isArray(input)) return
  const names: readonly string[] = known
  for (const option of Object.keys(input)) {
    if (names.includes(option) || ignored.includes(option) || Reflect.get(input, option) === undefined) continue
    const meant = meantOption(option, names)
    if (meant !== undefined && harm[meant] !== undefined && Reflect.get(input, meant) === undefined) {
      const message = `${call}: unknown option ${option}; did you mean ${meant}? Without it, ${harm[meant]}`
      throw new SkeinError('ERR_SKEIN_INVALID_OPTION', message, { option })
    }
    const message = `${call}: unknown option ${option} is ignored; ${optionAdvice(option, names)}`
    const listener: unknown = names.includes('onWarning') ? Reflect.get(input, 'onWarning') : undefined
    if (typeof listener === 'function') notifySafely('onWarning', listener.bind(input), message, { code: 'option' })
    else if (!reported.has(`${call} ${option}`)) {
      reported.add(`${call} ${option}`)
      warnProcess(message)
    }
  }
}

/** Names the nearest option, if one is near, and lists those that are known. @param unlisted More options to suggest. */
export function optionAdvice(option: string, known: readonly string[], unlisted: readonly string[] = []): string {
  const meant = meantOption(option, known) ?? meantOption(option, unlisted)
  return `${meant === undefined ? '' : `did you mean ${meant}? `}known options: ${known.join(', ')}`
}

function meantOption(option: string, known: readonly string[]): string | undefined {
  const letters = option.toLowerCase().replace(/[-_]/g, '')
  const sorted = (text: string): string => [...text].sort().join('')
  return (
    nearest(option, known) ??
    known.find((name) => synonyms[name]?.test(letters) || sorted(name.toLowerCase()) === sorted(letters))
  )
}
