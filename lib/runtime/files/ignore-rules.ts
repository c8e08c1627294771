/** The rules of a `.dockerignore` file. Pure. @see Docker's documentation, "Build context" */
import { posix } from 'node:path'
import { invalidSpecError } from '../../model/validate.js'

interface Rule {
  readonly isException: boolean
  /** The text before the first wildcard. */
  readonly prefix: string
  readonly form: RegExp
}

export class IgnoreRules {
  readonly #rules: readonly Rule[]

  /** @throws {SkeinError} ERR_SKEIN_INVALID_SPEC */
  constructor(file: string, name = '.dockerignore') {
    this.#rules = file
      .split('\n')
      .map((line) => line.trim())
      .filter((line) => line !== '' && !line.startsWith('#'))
      .map((line) => ruleOf(line, name))
  }

  /** The last rule that matches the path or one of its directories decides. */
  excludes(path: string): boolean {
    return this.#rules.findLast(({ form }) => form.test(path))?.isException === false
  }

  /** Whether an exception could match something inside this excluded directory. */
  mayIncludeBelow(directory: string): boolean {
    const path = `${directory}/`
    return this.#rules.some(({ isException, prefix }) => isException && (prefix.startsWith(path) || path.startsWith(prefix)))
  }
}

const wildcards: Readonly<Record<string, string>> = { '**/': '(?:.*/)?', '**': '.*', '*': '[^/]*', '?': '[^/]' }

function ruleOf(line: string, name: string): Rule {
  const isException = line.startsWith('!')
  const pattern = posix.normalize(line.slice(isException ? 1 : 0).trim()).replace(/^\/|\/$/g, '')
  const source = pattern.replace(/\*\*\/?|[*?]|\\.|\[[^\]]+\]|[.+^$(){}|]/g, (token) => {
    if (token.startsWith('[')) return token
    return wildcards[token] ?? token.slice(-1).replace(/\W/, '\\$&')
  })
  try {
    return { isException, prefix: pattern.replace(/[*?[\\].*/, ''), form: new RegExp(`^${source}(?:/|$)`, 's') }
  } catch {
    throw invalidSpecError(name, `${JSON.stringify(line)} is not a valid pattern`, line)
  }
}
