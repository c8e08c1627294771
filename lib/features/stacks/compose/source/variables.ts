import type { Note } from '../../../../model/stacks/note.js'
import type { Findings } from '../notes.js'
import type { Contents } from './contents.js'
import { type EnvText, readEnvText } from './env-file.js'
import { type Environment, interpolate, type LookUp, Refusal, valueIn } from './interpolate.js'

interface DotEnv {
  readonly path: string
  readonly contents: Contents
}

/**
 * Looks up a stack file's variables in the shell, then in `.env` in the stack's directory. `.env` is read only when the shell
 * lacks a variable. An invalid value in `.env` is an error only where it is used.
 */
export class Variables {
  /** Variables that a text used without a default, and that are not set. */
  readonly missed = new Set<string>()
  /** The shell's variables or, for an included file, those of the including stack. */
  readonly #outside: LookUp
  readonly #dotEnv: DotEnv | undefined
  readonly #ifUnset: 'warn' | 'refuse'
  #text: EnvText | undefined

  /** @param ifUnset What becomes of a text that uses a variable with neither a value nor a default. */
  constructor(outside: Environment | LookUp, dotEnv?: DotEnv, ifUnset: 'warn' | 'refuse' = 'warn') {
    this.#outside = typeof outside === 'function' ? outside : (name) => valueIn(outside, name)
    this.#dotEnv = dotEnv
    this.#ifUnset = ifUnset
  }

  /** Where a missing variable, or a missing file of variables, is noted. */
  get ifMissing(): 'problems' | 'warnings' {
    return this.#ifUnset === 'refuse' ? 'problems' : 'warnings'
  }

  /** The variables of an included file. These variables win over those of its `.env`. */
  over(dotEnv: DotEnv): Variables {
    return new Variables(this.lookUp, dotEnv, this.#ifUnset)
  }

  /** Returns a variable's value. An invalid value in `.env` records a problem and returns undefined. */
  valueOf(name: string, at: Omit<Note, 'why'>, findings: Findings): string | undefined {
    try {
      return this.#lookUp(name)
    } catch (error) {
      if (!(error instanceof Refusal)) throw error
      findings.problems.push({ ...at, why: error.message })
      return undefined
    }
  }

  /** The text with its variables replaced; undefined after a problem. */
  fillIn(text: string, at: Omit<Note, 'why'>, findings: Findings): string | undefined {
    const asked = new Set<string>()
    const result = interpolate(text, (name) => {
      asked.add(name)
      return this.#lookUp(name)
    })
    if (!result.ok) {
      findings.problems.push({ ...at, why: result.why })
      return undefined
    }
    for (const name of result.unset) {
      this.missed.add(name)
      const outcome =
        this.ifMissing === 'problems' ? `pass it in \`env\`, or give it a default, as \${${name}:-}` : 'the empty text was used'
      const why = `the variable ${name} is not set; ${outcome}${this.#unreadableWords()}`
      findings[this.ifMissing].push({ ...at, why })
    }
    for (const name of asked) {
      for (const unset of this.#unsetIn(name)) {
        const why = `the value of ${name} in .env uses the variable ${unset}, which is not set; for a dollar sign write $$ there, or single quotes`
        findings[this.ifMissing].push({ ...at, why })
      }
    }
    return result.text
  }

  /** For the values of env files, which may use the same variables. */
  get lookUp(): LookUp {
    return (name) => this.#lookUp(name)
  }

  #lookUp(name: string): string | undefined {
    const given = this.#outside(name)
    if (given !== undefined) return given
    const found = this.#file(name)?.variables.get(name)
    if (found?.problem !== undefined) throw new Refusal(`the value of ${name} in .env, line ${found.line}: ${found.problem}`)
    return found?.value
  }

  #unsetIn(name: string): readonly string[] {
    return this.#outside(name) === undefined ? (this.#text?.variables.get(name)?.unset ?? []) : []
  }

  /** A hint at the first unparsable line of `.env`, which may have been meant to set the variable. */
  #unreadableWords(): string {
    const [first] = this.#text?.unreadable ?? []
    return first === undefined ? '' : `; line ${first.line} of .env sets none: ${first.why}`
  }

  #file(name: string): EnvText | undefined {
    if (this.#text !== undefined || this.#dotEnv === undefined) return this.#text
    const content = this.#dotEnv.contents.get(this.#dotEnv.path)
    if (content === undefined) return undefined
    if ('text' in content) this.#text = readEnvText(content, this.#outside)
    else if (!content.isAbsent) throw new Refusal(`${name} is not set here, and .env ${content.why}`)
    return this.#text
  }
}
