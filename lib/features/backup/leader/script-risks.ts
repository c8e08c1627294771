/** Finds the ways in which a backup script can fail and still exit with 0. It reads common scripts, and is no parser. Pure. */

/** Escapes, quotes and comments: what they contain does not separate the script's commands. */
const opaque = /\\[\s\S]|'[^']*'|"(?:\\[\s\S]|[^"\\])*"|(?<!\S)#.*|`[^`]*`/g
const substitution = /\$\([^()]*\)|\$\{[^{}]*\}/g
/** A statement whose failure is harmless, or that is only a part of a compound command. */
const harmless =
  /^(?:(?:export|set|unset|umask|trap|exit|if|elif|for|while|case)\b|\[|(?:\w+=\S*\s*)+$|(?:fi|done|esac|then|else|do)$)/

interface Script {
  readonly shell: string
  readonly flags: readonly string[]
  /** The script's text, with `_` in place of what is opaque. */
  readonly code: string
}

/** True if a command may fail, and a later one then decides the exit code. `set +e` declares that this is intended. */
export function ignoresFailures(command: readonly string[]): boolean {
  const { flags = [], code = '' } = scriptOf(command) ?? {}
  const errexit = /^[-+][a-z]*e|^errexit$/
  const options = [...code.matchAll(/\bset\s+([^;&|\n]*)/g)].flatMap(([, words = '']) => words.split(/\s+/))
  if ([...flags, ...options].some((word) => errexit.test(word))) return false
  const statements = code
    .replace(/(&&|\|\|?)\s+/g, '$1 ')
    .replace(/\|\| \{[^{}]*\}/g, '|| _')
    .split(/[;\n]/)
    .map((each) => each.trim())
    .filter((each) => each !== '' && !harmless.test(each))
  return statements.slice(0, -1).some((each) => !each.includes('||'))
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
export const errexitAdvice = 'begin it with set -e, or with set +e if it handles failures itself'

function scriptOf([shell = '', ...rest]: readonly string[]): Script | undefined {
  const at = rest.findIndex((word) => /^-[a-z]*c[a-z]*$/.test(word))
  const text = rest[at + 1]
  if (!/(?:^|\/)(?:a|ba|da)?sh$/.test(shell) || at < 0 || text === undefined) return undefined
  const code = text.replace(opaque, (found) => (found.startsWith('#') ? '' : '_')).replace(substitution, '_')
  return { shell, flags: rest.slice(0, at + 1), code }
}
