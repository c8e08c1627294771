import type { Note } from '../../../../model/stacks/note.js'
import type { Diagnostics } from '../diagnostics.js'
import { blanksIn } from './blanks.js'
import { type EnvText, type EnvVariable, readEnvText, settingsAmong, valuesOf } from './env-file.js'
import { type Environment, InterpolationError, interpolate, type LookUp, valueIn } from './interpolate.js'
import type { ReferencedFiles } from './referenced-files.js'

interface DotEnv {
  /** A later file wins, and may use the variables of earlier ones. */
  readonly paths: readonly string[]
  readonly contents: ReferencedFiles
  /** If true, the file's COMPOSE_ variables are visible to all its lines, even those above their definition. */
  readonly exportsSettings?: boolean
}

interface EnvFileText extends EnvText {
  readonly path: string
}

/** Limits the warnings about unparsable lines. A file with more of them is in some other format. */
const displayedBadLinesMax = 5

/**
 * Looks up a stack file's variables in the shell, then in `.env`. `.env` is read only when the shell lacks a variable. An invalid
 * value in `.env` is an error only where it is used.
 */
export class Variables {
  /** Variables that a text used without a default, and that are not set. */
  readonly missed = new Set<string>()
  /** The shell's variables, or those that win over this `.env`. */
  readonly #outside: Environment | Variables
  readonly #dotEnv: DotEnv | undefined
  readonly #ifUnset: 'warn' | 'refuse'
  /** Warnings by file and line. Shared with every instance that `over` derives from this one. */
  readonly #notes: Map<string, Note>
  #files: readonly EnvFileText[] | undefined
  #project: string | undefined

  /** @param ifUnset What becomes of a text that uses a variable with neither a value nor a default. */
  constructor(outside: Environment | Variables, dotEnv?: DotEnv, ifUnset: 'warn' | 'refuse' = 'warn') {
    this.#outside = outside
    this.#dotEnv = dotEnv
    this.#ifUnset = ifUnset
    this.#notes = outside instanceof Variables ? outside.#notes : new Map()
  }

  /** Warnings about lines of the `.env` files that were read. Each has its file. */
  get notes(): readonly Note[] {
    return [...this.#notes.values()]
  }

  /** Fixes COMPOSE_PROJECT_NAME to this name, overriding the shell and `.env`. */
  setProject(name: string): void {
    this.#project = name
  }

  /** Where a missing variable, or a missing file of variables, is recorded. */
  get ifMissing(): 'problems' | 'warnings' {
    return this.#ifUnset === 'refuse' ? 'problems' : 'warnings'
  }

  /** Adds another `.env`, such as that of an included file. These variables win over it. */
  over(dotEnv: DotEnv): Variables {
    return new Variables(this, dotEnv, this.#ifUnset)
  }

  /** Returns a variable's value. An invalid value in `.env` records a problem and returns undefined. */
  valueOf(name: string, at: Omit<Note, 'why'>, diagnostics: Diagnostics): string | undefined {
    try {
      return this.#lookUp(name)
    } catch (error) {
      if (!(error instanceof InterpolationError)) throw error
      diagnostics.problems.push({ ...at, why: error.message })
      return undefined
    }
  }

  /** The text with its variables replaced; undefined after a problem. */
  fillIn(text: string, at: Omit<Note, 'why'>, diagnostics: Diagnostics): string | undefined {
    const requested = new Set<string>()
    const result = interpolate(text, (name) => {
      requested.add(name)
      return this.#lookUp(name)
    })
    if (!result.ok) {
      diagnostics.problems.push({ ...at, why: result.why })
      return undefined
    }
    const key = at.path.endsWith(']') ? undefined : /(?:\.(?:environment|labels)\.|\.(?=[^.]*$))(.*)/s.exec(at.path)?.[1]
    diagnostics.blanks.push(...blanksIn(text, result.unset, this.lookUp, key))
    for (const name of result.unset) {
      this.missed.add(name)
      const outcome =
        this.ifMissing === 'problems' ? `pass it in \`env\`, or give it a default, as \${${name}:-}` : 'the empty text was used'
      const why = `the variable ${name} is not set; ${outcome}${this.#unreadableHint()}`
      diagnostics[this.ifMissing].push({ ...at, why })
    }
    for (const name of requested) {
      const { unset: used = [], blanks = [] } = this.#dotEnvEntry(name) ?? {}
      // A value that has become empty as a whole leaves no text around it, except that of the file.
      for (const blank of blanks)
        diagnostics.blanks.push(
          ...(blank.before + blank.after === '' ? blanksIn(text, [name], this.lookUp, key) : [blank]).map((each) => ({
            ...each,
            variable: blank.variable,
          })),
        )
      for (const unset of used) {
        const why = `the value of ${name} in .env uses the variable ${unset}, which is not set; for a dollar sign write $$ there, or single quotes`
        diagnostics[this.ifMissing].push({ ...at, why })
      }
    }
    return result.text
  }

  /** For the values of env files, which may use the same variables. */
  get lookUp(): LookUp {
    return (name) => this.#lookUp(name)
  }

  #lookUp(name: string): string | undefined {
    const input = this.#lookUpOverride(name)
    if (input !== undefined) return input
    this.#files ??= this.#read(name)
    const { path = '', found } = this.#find(name, this.#files) ?? {}
    if (found?.problem !== undefined)
      throw new InterpolationError(`the value of ${name} in .env, line ${found.line}: ${found.problem}`)
    if (found?.caveat !== undefined) this.#note({ file: path, line: found.line, path: name, why: found.caveat })
    return found?.value
  }

  #lookUpOverride(name: string): string | undefined {
    if (name === 'COMPOSE_PROJECT_NAME' && this.#project !== undefined) return this.#project
    return this.#outer(name)
  }

  /**
   * Looks a variable up in the shell or the enclosing scope. Values in `.env` use this lookup, because Compose reads that file
   * before it determines the project name.
   */
  #outer(name: string): string | undefined {
    return this.#outside instanceof Variables ? this.#outside.#lookUp(name) : valueIn(this.#outside, name)
  }

  #find(name: string, files: readonly EnvFileText[] = []) {
    const isSet = (found?: EnvVariable): boolean => (found?.value ?? found?.problem) !== undefined
    const file = files.findLast(({ variables }) => isSet(variables.get(name)))
    return file && { path: file.path, found: file.variables.get(name) }
  }

  /** The line of `.env` that gives `name` its value, if one does. */
  #dotEnvEntry(name: string): EnvVariable | undefined {
    if (this.#lookUpOverride(name) === undefined) return this.#find(name, this.#files)?.found
    return this.#outside instanceof Variables ? this.#outside.#dotEnvEntry(name) : undefined
  }

  /** A hint at the first unparsable line of `.env`, which may have been meant to set the variable. */
  #unreadableHint(): string {
    const [first] = this.#files?.flatMap(({ unreadable }) => unreadable) ?? []
    return first === undefined ? '' : `; line ${first.line} of .env sets none: ${first.why}`
  }

  /** Undefined while a file is not loaded yet. */
  #read(name: string): readonly EnvFileText[] | undefined {
    const { paths = [], contents, exportsSettings } = this.#dotEnv ?? {}
    const loaded = paths.map((path) => ({ path, content: contents?.get(path) }))
    const files: EnvFileText[] = []
    for (const { path, content } of loaded) {
      if (content === undefined) return undefined
      if ('text' in content) {
        const earlier: LookUp = (each) => this.#find(each, files)?.found?.value
        const read = (settings: Environment) =>
          readEnvText(content, (each) => this.#outer(each) ?? valueIn(settings, each), earlier)
        files.push({ ...read(exportsSettings ? settingsAmong(valuesOf(read({}))) : {}), path })
      } else if (!content.isAbsent) throw new InterpolationError(`${name} is not set here, and .env ${content.why}`)
    }
    for (const file of files) this.#warnOfIgnoredLines(file)
    return files
  }

  /** Such a line may have been meant to replace a default. The warnings do not quote it, because it may hold a password. */
  #warnOfIgnoredLines({ path: file, unreadable, variables }: EnvFileText): void {
    for (const { line } of unreadable.slice(0, displayedBadLinesMax))
      this.#note({ file, line, path: '', why: 'skein skips this line, and Compose rejects it; write KEY=VALUE' })
    const disabling = variables.get('COMPOSE_DISABLE_ENV_FILE')
    if (disabling !== undefined)
      this.#note({ file, line: disabling.line, path: disabling.name, why: 'has no effect in this file; set it in the shell' })
  }

  #note(note: Note): void {
    this.#notes.set(`${note.file}:${note.line}`, note)
  }
}
