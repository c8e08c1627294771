/** A validating YAML reader for the Raft lab's course files, which reports each error with its line number. */
import { isAlias, isMap, isNode, isScalar, isSeq, LineCounter, parseDocument } from 'yaml'
import { messageOf } from '../../base/errors.js'

type Reject = (line: number, reason: string) => never

interface Fields {
  required(this: void, key: string): YamlValue
  optional(this: void, key: string): YamlValue | undefined
}

/** Parses one YAML document. Every scalar stays text, so `title: no` and `id: 010` mean what they say. */
export function parseYaml(text: string, reject: Reject): YamlValue {
  const lineCounter = new LineCounter()
  const lineAt = (offset: number) => lineCounter.linePos(Math.min(offset, text.trimEnd().length)).line
  let document: ReturnType<typeof parseDocument>
  try {
    // The library's check of duplicate keys takes quadratic time, so `fields` does that check.
    document = parseDocument(text, { lineCounter, schema: 'failsafe', uniqueKeys: false, prettyErrors: false })
  } catch (error) {
    // The parser recurses, so very deep nesting exhausts the stack.
    return reject(1, `not readable as YAML: ${messageOf(error)}`)
  }
  const [problem] = [...document.errors, ...document.warnings]
  if (problem !== undefined) {
    const advice = problem.code === 'BLOCK_AS_IMPLICIT_KEY' ? '; put a text that contains ": " in quotes' : ''
    reject(lineAt(problem.pos[0]), `YAML: ${problem.message.slice(0, 200)}${advice}`)
  }
  return new YamlValue(document.contents, 'the file', 0, (offset, reason) => reject(lineAt(offset), reason))
}

/** A value with its name and location. Each method returns the value in one form, or refuses it. */
export class YamlValue {
  readonly #node: unknown
  readonly #name: string
  readonly #offset: number
  readonly #rejectAt: (offset: number, reason: string) => never

  constructor(node: unknown, name: string, offset: number, rejectAt: (offset: number, reason: string) => never) {
    this.#node = node
    this.#name = name
    this.#offset = offset
    this.#rejectAt = rejectAt
    if (isAlias(node)) this.reject('aliases are not supported; write the value out')
  }

  reject(reason: string): never {
    return this.#rejectAt(this.#offset, `${this.#name}: ${reason}`)
  }

  fields(keys: readonly string[]): Fields {
    if (!isMap(this.#node)) return this.reject(`expected a map with the keys ${keys.join(', ')}`)
    const found = new Map<string, YamlValue>()
    for (const pair of this.#node.items) {
      const key = isScalar(pair.key) ? String(pair.key.value) : ''
      const value = this.#child(pair.value, key.slice(0, 40), pair.key)
      if (!keys.includes(key)) value.reject(`unknown key; expected one of ${keys.join(', ')}`)
      if (found.has(key)) value.reject('the key appears twice; keep one')
      found.set(key, value)
    }
    return {
      required: (key) => found.get(key) ?? this.reject(`the key \`${key}\` is missing`),
      optional: (key) => found.get(key),
    }
  }

  items(max: number): YamlValue[] {
    if (!isSeq(this.#node)) return this.reject('expected a list')
    const { items } = this.#node
    if (items.length > max) this.reject(`expected at most ${max} items, got ${items.length}`)
    return items.map((item, at) => this.#child(item, `${this.#name}, item ${at + 1}`, item))
  }

  text(charactersMax: number, advice = 'put it in quotes if it begins with #, [ or {'): string {
    const text = isScalar(this.#node) && typeof this.#node.value === 'string' ? this.#node.value.trim() : ''
    if (text === '') this.reject(`expected a text; ${advice}`)
    if (text.length > charactersMax) this.reject(`expected at most ${charactersMax} characters, got ${text.length}`)
    return text
  }

  integer(min: number, max: number): number {
    const text = isScalar(this.#node) ? String(this.#node.value) : ''
    if (/^\d+$/.test(text) && Number(text) >= min && Number(text) <= max) return Number(text)
    return this.reject(`expected an integer from ${min} to ${max}, got "${text.slice(0, 40)}"`)
  }

  oneOf<Choice extends string>(choices: readonly Choice[]): Choice {
    const text = isScalar(this.#node) ? String(this.#node.value) : ''
    const choice = choices.find((each) => each.toLowerCase() === text.toLowerCase())
    return choice ?? this.reject(`expected one of ${choices.join(', ')}, got "${text.slice(0, 40)}"`)
  }

  #child(node: unknown, name: string, positionNode: unknown): YamlValue {
    return new YamlValue(node, name, (isNode(positionNode) ? positionNode.range?.[0] : undefined) ?? this.#offset, this.#rejectAt)
  }
}
