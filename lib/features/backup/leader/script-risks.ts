/**
 * Finds the ways in which a shell script that is used as a backup command can fail and still exit with 0. These are heuristics
 * for common scripts, not a full parser.
 */

/** Here-documents, escapes, quotes and comments: what they contain does not separate the script's commands. */
const heredoc = /<<-?\s*(['"]?)(\w+)\1([^\n]*)\n[\s\S]*?^\s*\2$/gm
const opaque = /\\[\s\S]|'[^']*'|"(?:\\[\s\S]|[^"\\])*"|(?<!\S)#.*|`[^`]*`/g
const substitution = /\$\([^()]*\)|\$\{[^{}]*\}/g
/** Stands for an opaque part that runs a command. */
const commandPlaceholder = '%'
/** A statement whose failure is harmless, or that is only a part of a compound command. */
const harmless = /^(?:(?:export|set|unset|umask|trap|echo|test|for|case)\b|\[|(?:\w+=[^\s%]*(?:\s+|$))+$|(?:fi|done|esac)$)/
const errexit = /^[-+][a-z]*e|^errexit$/

interface Script {
  readonly shell: string
  readonly flags: readonly string[]
  /** The script's text, with a stand-in in place of what is opaque. */
  readonly code: string
}

/** True if a command may fail, and a later one then decides the exit code. `set +e` or `$?` shows that the script handles failures. */
export function ignoresFailures(command: readonly string[]): boolean {
  const { flags = [], code = '' } = scriptOf(command) ?? {}
  if (command.join().includes('$?')) return false
  const statements = code
    .replace(/(&&|\|\|?)\s+/g, '$1 ')
    .replace(/\|\| \{[^{}]*\}/g, '|| _')
    .replace(/(?<=^|[;\n])\s*(then|else|do)\s/g, '$1;')
    .split(/[;\n]/)
    .map((each) => each.trim())
    .filter((each) => each !== '')
  let [isUnchecked, isInLoop, exitsOnError] = [false, false, flags.some((word) => errexit.test(word))]
  for (const statement of statements) {
    if (statement === 'else' || statement.startsWith('elif ')) isUnchecked = false
    else if (statement === 'do') isInLoop = true
    else if (statement === 'done') isInLoop = false
    else if (/^(?:then|fi|esac)$/.test(statement)) continue
    else if (isUnchecked) return true
    else if (/^set\s(?:.*\s)?\+(?:[a-z]*e|o errexit)/.test(statement)) return false
    else if (/^set\s/.test(statement)) exitsOnError ||= statement.split(/\s+/).some((word) => errexit.test(word))
    else isUnchecked = mayFailUnnoticed(statement, exitsOnError)
    // The next turn of a loop hides the failure too.
    if (isUnchecked && isInLoop) return true
  }
  return false
}

/** The shell ignores `set -e` for a command before `&&`. */
function mayFailUnnoticed(statement: string, exitsOnError: boolean): boolean {
  if (/^exit\b|\|\|/.test(statement) || /^(?:if|elif|while|until)\b/.test(statement)) return false
  const commands = statement.split('&&').map((each) => each.trim())
  return commands.slice(0, exitsOnError ? -1 : undefined).some((each) => !harmless.test(each))
}

/**
 * For a script with a pipeline, a command that exits with 3 if the script will run without pipefail. It mirrors the choice of
 * `runtime/drivers/docker/backup-exec`, which can only add that option to a plain `sh -c`.
 */
export function pipefailCheck(command: readonly string[]): readonly string[] | undefined {
  const script = scriptOf(command)
  if (script === undefined || !/(?<!\|)\|(?!\|)/.test(script.code) || /\bpipefail\b/.test(command.join(' '))) return undefined
  const shells = script.flags.join() === '-c' && /(?:^|\/)(?:ba)?sh$/.test(script.shell) ? [script.shell, 'bash'] : []
  return ['/bin/sh', '-c', 'for shell; do "$shell" -o pipefail -c : 2>/dev/null && exit 0; done; exit 3', 'sh', ...shells]
}

export const pipefailAdvice = 'remove the pipe, or give the script as a string and add bash to the image'
export const errexitAdvice = 'begin it with set -e and do not join commands with &&, or use set +e if it handles failures itself'

function scriptOf([shell = '', ...rest]: readonly string[]): Script | undefined {
  const at = rest.findIndex((word) => /^-[a-z]*c[a-z]*$/.test(word))
  const text = rest[at + 1]
  if (!/(?:^|\/)(?:a|ba|da)?sh$/.test(shell) || at < 0 || text === undefined) return undefined
  const code = text.replace(heredoc, '$3').replace(opaque, standIn).replace(substitution, standIn)
  return { shell, flags: rest.slice(0, at + 1), code }
}

function standIn(found: string): string {
  if (found.startsWith('#')) return ''
  return !found.startsWith("'") && /\$\((?!\()|`/.test(found) ? commandPlaceholder : '_'
}
