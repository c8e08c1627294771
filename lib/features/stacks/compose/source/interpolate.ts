/** Substitutes variables such as `${TAG:-latest}` in the values of Compose files and env files. */
import { unreachable } from '../../../../base/assert.js'
import { dismissPromise } from '../../../../base/user-code.js'

/** The values of variables, by name. */
export type Environment = Readonly<Record<string, string | undefined>>

/** Looks up a variable. May throw an `InterpolationError` to reject the text that uses the variable. */
export type LookUp = (name: string) => string | undefined

/** Why a text cannot be interpolated. */
export class InterpolationError extends Error {}

/** `unset` names variables that were asked for, are not set and had no default: each became the empty string. */
export type Interpolation =
  | { readonly ok: true; readonly text: string; readonly unset: readonly string[] }
  | { readonly ok: false; readonly why: string; readonly isTooLong?: true }

type Operator = ':-' | '-' | ':?' | '?' | ':+' | '+'
type Part = string | { readonly name: string; readonly operator: Operator | undefined; readonly word: readonly Part[] }

const nameForm = /[A-Za-z_][A-Za-z0-9_]*/y
const operatorForm = /:?[-?+]/y
const depthMax = 32
/**
 * Stops exponential growth: if each variable uses the previous one twice, the length doubles on every line. No valid value of a
 * spec or config is this long.
 */
const charsMax = 4 * 1024 * 1024

/** Unlike other refusals, this one also rejects every later variable that uses the value. */
export class TooLongError extends InterpolationError {
  override readonly message = `with its variables the value is longer than ${charsMax} characters`
}

/**
 * Replaces `$A ${A} ${A:-x} ${A-x} ${A:?e} ${A?e} ${A:+x} ${A+x}`, nested up to 32 deep. `$$` is a dollar sign, and so is a `$` that
 * begins neither a name nor a brace: `$5`, `$(date)`.
 * Only the branch that is taken is looked at, so `${A:-${B:?e}}` asks for B only when A is missing.
 * Source: Compose specification, "Interpolation".
 */
export function interpolate(text: string, variables: Environment | LookUp): Interpolation {
  if (!text.includes('$')) return { ok: true, text, unset: [] }
  const lookUp = typeof variables === 'function' ? variables : (name: string) => valueIn(variables, name)
  const unset: string[] = []
  try {
    const { parts } = parse(text, 0, 0)
    return { ok: true, text: evaluate(parts, lookUp, unset), unset }
  } catch (error) {
    if (error instanceof InterpolationError)
      return { ok: false, why: error.message, ...(error instanceof TooLongError && { isTooLong: true }) }
    throw error
  }
}

/** Reads own properties only, so that inherited names such as `constructor` are not variables. */
export function valueIn(env: Environment, name: string): string | undefined {
  return Object.hasOwn(env, name) ? env[name] : undefined
}

/**
 * Splits the text into literals and variable references, starting at `from`. Stops at the closing brace when nested, otherwise at
 * the end.
 */
function parse(text: string, from: number, depth: number): { readonly parts: readonly Part[]; readonly end: number } {
  if (depth > depthMax) throw new InterpolationError(`\${…} is nested more than ${depthMax} deep`)
  const parts: Part[] = []
  let at = from
  // As in Compose, braces in a default pair up, so that JSON can be one. An unpaired `{` is text.
  const isPaired = depth > 0 && isClosedLater(text, from, depth)
  let open = 0
  while (at < text.length) {
    if (depth > 0 && text[at] === '}' && (open === 0 || !isPaired)) return { parts, end: at + 1 }
    if (depth > 0 && (text[at] === '{' || text[at] === '}')) {
      open += text[at] === '{' ? 1 : -1
      parts.push(text.charAt(at++))
    } else if (text[at] !== '$') {
      const rest = depth > 0 ? text.slice(at).search(/[${}]/) : text.indexOf('$', at) - at
      const end = rest < 0 ? text.length : at + rest
      parts.push(text.slice(at, end))
      at = end
    } else if (text[at + 1] === '$') {
      parts.push('$')
      at += 2
    } else if (text[at + 1] === '{') {
      const name = match(nameForm, text, at + 2)
      if (name === undefined) throw new InterpolationError(`a variable's name must follow \${ in "${excerpt(text, at)}"`)
      const afterName = at + 2 + name.length
      const operator = match(operatorForm, text, afterName) as Operator | undefined
      if (operator === undefined && text[afterName] !== '}') {
        throw new InterpolationError(`expected } or one of :- - :? ? :+ + after \${${name} in "${excerpt(text, at)}"`)
      }
      const word = parse(text, afterName + (operator?.length ?? 0), depth + 1)
      parts.push({ name, operator, word: word.parts })
      at = word.end
    } else {
      const name = match(nameForm, text, at + 1)
      parts.push(name === undefined ? '$' : { name, operator: undefined, word: [] })
      at += 1 + (name?.length ?? 0)
    }
  }
  if (depth > 0) throw new InterpolationError(`a \${ is never closed by }`)
  return { parts, end: at }
}

/** True if enough unpaired `}` follow to close `count` variables. */
function isClosedLater(text: string, from: number, count: number): boolean {
  let open = count
  for (let at = from; at < text.length && open > 0; at++) {
    if (text[at] === '{') open++
    else if (text[at] === '}') open--
  }
  return open === 0
}

function evaluate(parts: readonly Part[], lookUp: LookUp, unset: string[]): string {
  let text = ''
  for (const part of parts) {
    text += typeof part === 'string' ? part : textOf(part, lookUp, unset)
    if (text.length > charsMax) throw new TooLongError()
  }
  return text
}

function textOf({ name, operator, word }: Exclude<Part, string>, lookUp: LookUp, unset: string[]): string {
  const value = lookUp(name)
  // `dismissPromise` tests for a promise, and keeps its rejection from being reported as unhandled.
  if (dismissPromise(value)) throw new TypeError('interpolate: variables returned a promise; make it synchronous')
  switch (operator) {
    case undefined:
      if (value === undefined && !unset.includes(name)) unset.push(name)
      return value ?? ''
    case ':-':
      return value === undefined || value === '' ? evaluate(word, lookUp, unset) : value
    case '-':
      return value ?? evaluate(word, lookUp, unset)
    case ':+':
      return value === undefined || value === '' ? '' : evaluate(word, lookUp, unset)
    case '+':
      return value === undefined ? '' : evaluate(word, lookUp, unset)
    case ':?':
      if (value === undefined || value === '')
        throw new InterpolationError(missing(name, 'is not set or empty', evaluate(word, lookUp, unset)))
      return value
    case '?':
      if (value === undefined) throw new InterpolationError(missing(name, 'is not set', evaluate(word, lookUp, unset)))
      return value
    default:
      return unreachable(operator)
  }
}

function missing(name: string, state: string, detail: string): string {
  return `the variable ${name} is required and ${state}${detail === '' ? '' : `: ${detail}`}`
}

function match(form: RegExp, text: string, at: number): string | undefined {
  form.lastIndex = at
  return form.exec(text)?.[0]
}

function excerpt(text: string, at: number): string {
  return text.slice(at, at + 20)
}
