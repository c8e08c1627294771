/**
 * Reports the options that a public function does not know. Functions whose callers may share one object between calls
 * warn. The others throw: see `rejectUnknownOptions`.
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
  dir: /^((data|raft|storage|store|state|wal|db)(dir|directory|folder|path|location)|directory|folder)$/,
  requestId: /^(req|request|idempotency)(id|key)$/,
  deadlineMs: /^timeout(ms)?$/,
}

/** Words that may stand for an option, most of them from BullMQ, but can mean something else. They only get advice. */
const relatedWords: Readonly<Record<string, readonly string[]>> = {
  dir: ['path', 'location'],
  id: ['jobId'],
  attemptsMax: ['attempts'],
  cron: ['pattern'],
  timezone: ['tz'],
  runsMax: ['limit'],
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
    const missing = Object.keys(harm).find((name) => Reflect.get(input, name) === undefined && isSurelyMeant(option, name))
    if (missing !== undefined) {
      const message = `${call}: unknown option ${option}; did you mean ${missing}? Without it, ${harm[missing]}`
      throw new SkeinError('ERR_SKEIN_INVALID_OPTION', message, { option })
    }
    // Finding the nearest option is slow, so the message is made only if somebody receives it.
    const message = () => `${call}: unknown option ${option} is ignored; ${optionAdvice(option, names)}`
    const listener: unknown = names.includes('onWarning') ? Reflect.get(input, 'onWarning') : undefined
    if (typeof listener === 'function') notifySafely('onWarning', listener.bind(input), message(), { code: 'option' })
    else if (!reported.has(`${call} ${option}`)) {
      reported.add(`${call} ${option}`)
      warnProcess(message())
    }
  }
}

/** Names the nearest option, if one is near, and lists those that are known. @param unlisted More options to suggest. */
export function optionAdvice(option: string, known: readonly string[], unlisted: readonly string[] = []): string {
  const meant = meantOption(option, known) ?? meantOption(option, unlisted)
  return `${meant === undefined ? '' : `did you mean ${meant}? `}known options: ${known.join(', ')}`
}

function meantOption(option: string, known: readonly string[]): string | undefined {
  return nearest(option, known) ?? known.find((name) => isSurelyMeant(option, name) || relatedWords[name]?.includes(option))
}

/**
 * True for a synonym, and for the name in another case, with swapped letters, or with one letter more or less. A word that is only
 * similar, as `request` and `requestIp` are to `requestId`, may be the program's own.
 */
function isSurelyMeant(option: string, name: string): boolean {
  const [given, wanted] = [option.toLowerCase().replace(/[-_]/g, ''), name.toLowerCase()]
  if (synonyms[name]?.test(given)) return true
  if (given.length === wanted.length) return [...given].sort().join('') === [...wanted].sort().join('')
  const [short, long] = given.length < wanted.length ? [given, wanted] : [wanted, given]
  return long.length === short.length + 1 && [...long].some((_, at) => long.slice(0, at) + long.slice(at + 1) === short)
}
