/**
 * Parses and applies the `filters` query parameter of Docker's list routes. An object must match every term (such as `name`), and
 * any one of a term's values. For labels it must match all values. Pure.
 */
import { badRequest } from './errors.js'
import { compilePattern } from './pattern.js'

/** Each test passes if the client did not send its term. */
export class DockerFilters<Term extends string = string> {
  readonly #terms = new Map<string, readonly string[]>()
  readonly #patterns = new Map<string, readonly ((text: string) => boolean)[]>()

  /**
   * Go's clients send `{"name":{"web":true}}`, and others `{"name":["web"]}`.
   * @throws {DockerError} 400 for malformed JSON and for a term that is not `known`
   */
  constructor(text: string, known: readonly Term[]) {
    for (const [term, input] of Object.entries(termsIn(text))) {
      if (!known.includes(term as Term)) throw badRequest(`invalid filter '${term}'`)
      this.#terms.set(term, valuesIn(input))
    }
  }

  values(term: Term): readonly string[] {
    return this.#terms.get(term) ?? []
  }

  some(term: Term, holds: (value: string) => boolean): boolean {
    const values = this.values(term)
    return values.length === 0 || values.some(holds)
  }

  exact(term: Term, ...texts: readonly string[]): boolean {
    return this.some(term, (value) => texts.includes(value))
  }

  prefix(term: Term, text: string): boolean {
    return this.some(term, (value) => text.startsWith(value))
  }

  /** The values are regular expressions, as for the names of networks and containers. @throws {DockerError} 400 */
  pattern(term: Term, ...texts: readonly string[]): boolean {
    const patterns = this.#patterns.get(term) ?? this.values(term).map(compilePattern)
    this.#patterns.set(term, patterns)
    return patterns.length === 0 || patterns.some((matches) => texts.some(matches))
  }

  /** Each value is `key` or `key=value`, and all must hold. */
  labels(term: Term, labels: Readonly<Record<string, string>>): boolean {
    return this.values(term).every((value) => {
      const at = value.indexOf('=')
      return at < 0 ? Object.hasOwn(labels, value) : labels[value.slice(0, at)] === value.slice(at + 1)
    })
  }

  /** Undefined without the term. @throws {DockerError} 400 */
  flag(term: Term): boolean | undefined {
    const [value, ...more] = this.values(term)
    if (value === undefined) return undefined
    if (more.length === 0 && /^(?:true|false|1|0)$/.test(value)) return value === 'true' || value === '1'
    throw badRequest(`invalid filter '${term}=[${this.values(term).join(' ')}]'`)
  }
}

const malformed = 'invalid filter: expected JSON such as {"name":["web"]}'

function termsIn(text: string): object {
  try {
    const terms: unknown = JSON.parse(text || '{}') ?? {}
    if (typeof terms === 'object' && terms !== null && !Array.isArray(terms)) return terms
  } catch {
    // The rejection below covers malformed JSON too.
  }
  throw badRequest(malformed)
}

function valuesIn(input: unknown): readonly string[] {
  if (input === null) return []
  if (Array.isArray(input)) {
    if (input.every((value) => typeof value === 'string')) return input
  } else if (typeof input === 'object' && Object.values(input).every((value) => typeof value === 'boolean'))
    return Object.keys(input)
  throw badRequest(malformed)
}
