/** Parses files of KEY=VALUE lines: the `.env` next to a stack file, an `env_file`, or an `--env-file`. */

import { type DecodedText, encodingHint } from '../../../../base/text/decode-text.js'
import type { StackMode } from '../../../../model/stacks/stack-mode.js'
import { type Blank, blanksIn } from './blanks.js'
import { type Environment, InterpolationError, interpolate, type LookUp, TooLongError, valueIn } from './interpolate.js'

/** The variables that `parseEnvFile` has read, and the problems in its lines. */
export interface EnvFile {
  /** The variables by name. */
  readonly vars: Readonly<Record<string, string>>
  /** Parse errors, with 1-based line numbers. */
  readonly problems: readonly EnvNote[]
}

/** A problem with one line of an env file. */
export interface EnvNote {
  readonly line: number
  readonly why: string
}

/** One variable of a file. */
export interface EnvVariable {
  readonly name: string
  /** The 1-based line on which the assignment begins. */
  readonly line: number
  /** Undefined if there is a problem, or if the key has no value here or in the environment. */
  readonly value: string | undefined
  /** Why the value is invalid. This is an error only if the variable is used. */
  readonly problem?: string
  readonly isTooLong?: true
  /** A warning that Docker Compose would read a different value. */
  readonly caveat?: string
  /** Unset variables that the value refers to. Each became the empty string. */
  readonly unset: readonly string[]
  readonly blanks?: readonly Blank[]
}

export interface EnvText {
  /** Variables by name. Among duplicates, the last one with a value or a problem wins. */
  readonly variables: ReadonlyMap<string, EnvVariable>
  /** Lines that name no variable. */
  readonly unreadable: readonly EnvNote[]
}

/** A value as written in the file. `inherited` is a key without a value. */
type Raw =
  | { readonly kind: 'inherited' }
  | { readonly kind: 'literal' | 'interpolated'; readonly text: string }
  | { readonly kind: 'broken'; readonly why: string }

interface Assignment {
  readonly name: string
  readonly line: number
  /** The offset of the end of the assignment. */
  readonly end: number
  readonly raw: Raw
  readonly caveat?: string
}

// Letters of any script, and the characters that Compose allows besides: a program may read names that no shell can set.
const keyForm = /^\s*(?:export\s+)?([\p{L}\p{N}_.\-[\]]+)[^\S\n]*(?:([=:])|(?:#.*)?$)/u
/** Matches a Windows path such as `'C:\data\'`, whose last backslash does not escape the quote. */
const pathForm = /^'([^']*\\)'\s*(?:#.*)?$/
const commentCaveat = 'skein drops the comment, and Compose keeps it in the value; put the comment on its own line'
const escapeForm = /\\(?:([abfnrtv"\\$])|0([0-3][0-7]{2}))/g
const escapes: Readonly<Record<string, string>> = {
  a: '\u0007',
  b: '\b',
  f: '\f',
  n: '\n',
  r: '\r',
  t: '\t',
  v: '\v',
  '"': '"',
  '\\': '\\',
  $: '$$', // interpolation turns this into one dollar sign
}

/**
 * Reads `KEY=VALUE`, `KEY: VALUE` and `export KEY=VALUE`. In interpolation, `env` takes precedence over earlier lines. Text after
 * ` #` is a comment. `'…'` is literal and `"…"` has escapes. Both may span several lines.
 * @param earlierFiles Gives the variables that neither `env` nor an earlier line has.
 * @see Docker's documentation, "Syntax for environment files in Docker Compose"
 */
export function readEnvText({ text: input, isDamaged }: DecodedText, env: Environment | LookUp, earlierFiles?: LookUp): EnvText {
  const text = input.replace(/\r\n?/g, '\n')
  const variables = new Map<string, EnvVariable>()
  const unreadable: EnvNote[] = []
  const outside: LookUp = typeof env === 'function' ? env : (name) => valueIn(env, name)
  let inheritedCaveat: string | undefined
  const earlier: LookUp = (name) => {
    const found = variables.get(name)
    if (found?.isTooLong) throw new TooLongError()
    inheritedCaveat ??= found?.caveat && `it uses ${name}, where ${commentCaveat}`
    return found?.value
  }
  const lookUp: LookUp = (name) => outside(name) ?? earlier(name) ?? earlierFiles?.(name)
  let line = 1
  for (let at = 0; at < text.length;) {
    const found = assignmentAt(text, at, line)
    const end = found?.end ?? endOfLine(text, at)
    const next = line + countLines(text, at, end)
    if (found !== undefined) {
      inheritedCaveat = undefined
      const variable = evaluateAssignment(found, isDamaged, { outside: (name) => outside(name) ?? earlierFiles?.(name), lookUp })
      const caveat = found.caveat ?? inheritedCaveat
      keep({ ...variable, ...(caveat !== undefined && { caveat }) }, variables)
    } else {
      const lineText = text.slice(at, end).trim()
      if (lineText !== '' && !lineText.startsWith('#'))
        unreadable.push({ line, why: `expected KEY=VALUE, got "${lineText.slice(0, 40)}"` })
    }
    line = next
    at = end + 1
  }
  return { variables, unreadable }
}

/**
 * Reads one of several env files. When a value refers to a variable, Compose prefers this file's own lines to earlier files, and
 * Swarm prefers the earlier files.
 */
export function readLaterEnvText(content: DecodedText, outside: LookUp, earlierFiles: LookUp, dialect: StackMode): EnvText {
  return dialect === 'compose'
    ? readEnvText(content, outside, earlierFiles)
    : readEnvText(content, (name) => outside(name) ?? earlierFiles(name))
}

/**
 * Reads the `raw` format of an `env_file`. Everything after the first `=` is the value, including quotes, `#` and `$`.
 * @see Compose specification, `env_file`: `format`
 */
export function readRawEnvText({ text, isDamaged }: DecodedText, outside: LookUp): EnvText {
  const variables = new Map<string, EnvVariable>()
  const unreadable: EnvNote[] = []
  for (const [index, lineText] of text.split(/\r\n?|\n/).entries()) {
    const line = index + 1
    const found = /^\s*([^\s=#][^\s=]*)(?:=(.*))?$/.exec(lineText)
    if (found !== null) {
      const [, name = '', value] = found
      const raw: Raw = value === undefined ? { kind: 'inherited' } : { kind: 'literal', text: value }
      keep(evaluateAssignment({ name, line, end: 0, raw }, isDamaged, { outside, lookUp: outside }), variables)
    } else if (!/^\s*(?:#|$)/.test(lineText))
      unreadable.push({ line, why: `expected KEY=VALUE, got "${lineText.trim().slice(0, 40)}"` })
  }
  return { variables, unreadable }
}

/** Like `readEnvText`, but returns plain values and all problems in file order. */
export function parseEnvFile(text: string, env: Environment): EnvFile {
  const read = readEnvText({ text: text.replace(/^\uFEFF/, ''), isDamaged: false }, env)
  return { vars: valuesOf(read), problems: problemsOf(read) }
}

export function valuesOf({ variables }: EnvText): EnvFile['vars'] {
  const found = [...variables.values()].filter(({ value }) => value !== undefined)
  return Object.fromEntries(found.map(({ name, value }) => [name, value as string]))
}

/** The `COMPOSE_` variables. Compose first exports these from its env files, and then reads the files again. */
export function settingsAmong(vars: Environment): Environment {
  return Object.fromEntries(Object.entries(vars).filter(([name]) => name.startsWith('COMPOSE_')))
}

export function problemsOf({ variables, unreadable }: EnvText): readonly EnvNote[] {
  const ofVariables = [...variables.values()].flatMap(({ name, line, problem }) =>
    problem === undefined ? [] : [{ line, why: `${name}: ${problem}` }],
  )
  return [...ofVariables, ...unreadable].sort((a, b) => a.line - b.line)
}

/** Stores a variable. A key without a value does not erase an earlier value. */
function keep(found: EnvVariable, variables: Map<string, EnvVariable>): void {
  const isEmpty = found.value === undefined && found.problem === undefined
  if (!isEmpty || !variables.has(found.name)) variables.set(found.name, found)
}

function assignmentAt(text: string, at: number, line: number): Assignment | undefined {
  const end = endOfLine(text, at)
  const key = keyForm.exec(text.slice(at, end))
  if (key === null) return undefined
  const [before, name = '', operator] = key
  if (operator === undefined) return { name, line, end, raw: { kind: 'inherited' } }
  const rest = text.slice(at + before.length, end)
  const start = at + before.length + rest.search(/\S|$/)
  const quote = text[start]
  if (quote === '"' || quote === "'") return { name, line, ...quotedAt(text, start, quote) }
  const value = withoutComment(rest)
  // For Compose a comment begins only at a space after some text.
  const isAgreed = rest.trimStart().replace(/ #.*$/, '').trim() === value
  return { name, line, end, raw: { kind: 'interpolated', text: value }, ...(!isAgreed && { caveat: commentCaveat }) }
}

/** Only a `#` after a space begins a comment: `#ff0000` right after the `=` is a value. */
function withoutComment(rest: string): string {
  return rest.replace(/\s#.*$/, '').trim()
}

function quotedAt(text: string, start: number, quote: '"' | "'"): Pick<Assignment, 'end' | 'raw'> {
  let close = start + 1
  while (close < text.length && text[close] !== quote) close += text[close] === '\\' ? 2 : 1
  const name = quote === '"' ? 'double quote (")' : "single quote (')"
  // The next line is read as if the quote were closed, so that what follows keeps its meaning.
  const broken = (why: string): Pick<Assignment, 'end' | 'raw'> => {
    const end = endOfLine(text, start)
    const path = quote === "'" ? pathForm.exec(text.slice(start, end)) : null
    return { end, raw: path === null ? { kind: 'broken', why } : { kind: 'literal', text: path[1] as string } }
  }
  if (close >= text.length) return broken(`no closing ${name}`)
  const end = endOfLine(text, close)
  if (!/^\s*(?:#.*)?$/.test(text.slice(close + 1, end))) return broken(`text after the closing ${name}, or none closes it`)
  const inner = text.slice(start + 1, close)
  if (quote === "'")
    return { end, raw: { kind: 'literal', text: inner.replace(/\\(.)/gs, (both, next) => (next === "'" ? next : both)) } }
  const unescaped = inner.replace(escapeForm, (_, letter: string | undefined, octal: string) =>
    letter === undefined ? String.fromCharCode(Number.parseInt(octal, 8)) : (escapes[letter] as string),
  )
  return { end, raw: { kind: 'interpolated', text: unescaped } }
}

function evaluateAssignment(
  { name, line, raw }: Assignment,
  isDamaged: boolean,
  { outside, lookUp }: { readonly outside: LookUp; readonly lookUp: LookUp },
): EnvVariable {
  const rejected = (problem: string): EnvVariable => ({ name, line, value: undefined, problem, unset: [] })
  if (raw.kind === 'inherited') {
    try {
      return { name, line, value: outside(name), unset: [] }
    } catch (error) {
      if (error instanceof InterpolationError) return rejected(error.message)
      throw error
    }
  }
  if (raw.kind === 'broken') return rejected(raw.why)
  if (isDamaged && raw.text.includes('\uFFFD')) return rejected(`its value is not UTF-8; ${encodingHint}`)
  if (raw.kind === 'literal') return { name, line, value: raw.text, unset: [] }
  const result = interpolate(raw.text, lookUp)
  return result.ok
    ? {
        name,
        line,
        value: result.text,
        unset: result.unset,
        ...(result.unset.length > 0 && { blanks: blanksIn(raw.text, result.unset, lookUp, name) }),
      }
    : { ...rejected(result.why), ...(result.isTooLong && { isTooLong: true }) }
}

function endOfLine(text: string, at: number): number {
  const end = text.indexOf('\n', at)
  return end < 0 ? text.length : end
}

/** Lines from `at` to the end of a line. */
function countLines(text: string, at: number, end: number): number {
  let lines = 1
  for (let next = text.indexOf('\n', at); next >= 0 && next < end; next = text.indexOf('\n', next + 1)) lines += 1
  return lines
}

/** Far above the size limit of a process's environment. */
export const envFileBytesMax = 4 * 1024 * 1024
