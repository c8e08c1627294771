/**
 * Parses the YAML of a Compose file into a `SourceNode` tree, whose values carry line numbers, and interpolates its variables.
 * Errors are collected in `diagnostics.problems`. The work is charged, in bytes, to `diagnostics.budget`, which throws if a file
 * is too large or its aliases expand too far.
 */
import { type Document, isAlias, isMap, isScalar, isSeq, LineCounter, type Node, parseAllDocuments } from 'yaml'
import { messageOf } from '../../../../base/errors.js'
import { pathTo } from '../../../../model/validate.js'
import type { Diagnostics } from '../diagnostics.js'
import { depthMax, depthOf, OverBudgetError, readBytesOf, valueBytes } from './budget.js'
import type { SourceEntry, SourceMap, SourceNode, SourceScalar } from './source-tree.js'
import { unquotedCaveat } from './unquoted.js'
import type { Variables } from './variables.js'

/** The budget cost of one character of YAML. It is high because parsing is slow, and allows for 4 MiB of YAML in all. */
const characterBytes = 16
/** The fixed budget cost of a file. It allows for 2,000 files, which take about a second to read. */
const fileBytes = 32 * 1024

const mergeTags: Readonly<Record<string, SourceEntry['merge']>> = { '!reset': 'reset', '!override': 'override' }

/** Common editing and pasting mistakes that the YAML parser's own messages do not explain. */
const usualMistakes: readonly (readonly [line: RegExp, reason: string])[] = [
  [/^ *\t/, 'tabs cannot indent YAML; use spaces'],
  [/^[^"'#]*(?:^|[:\s-])[\u00A0\u202F\u3000]/, 'a no-break space stands in this line; write a plain space'],
  [/^\s*```/, 'a Markdown fence is not YAML; remove this line'],
]

function usualMistake(text: string): { readonly line: number; readonly why: string } | undefined {
  for (const [index, line] of text.split('\n').entries()) {
    const found = usualMistakes.find(([form]) => form.test(line))
    if (found !== undefined) return { line: index + 1, why: `YAML: ${found[1]}` }
  }
  return undefined
}

/** Like `parseDocuments`, for a file that may hold only one. */
export function parseSource(text: string, diagnostics: Diagnostics, linesBefore = 0): SourceNode | undefined {
  const [first, second] = parseDocuments(text, diagnostics, linesBefore)
  if (second === undefined) return first
  diagnostics.problems.push({
    path: '',
    line: second.line,
    why: 'this file may hold one YAML document; remove what follows `---`',
  })
  return undefined
}

/**
 * Parses YAML. Syntax errors, duplicate keys and unknown aliases become problems. An empty or unparsable text has no documents.
 * @param linesBefore Added to every line number (see `LineIndex`).
 */
export function parseDocuments(text: string, diagnostics: Diagnostics, linesBefore = 0): readonly SourceNode[] {
  diagnostics.budget.spend(fileBytes + characterBytes * text.length, { path: '', line: linesBefore + 1 })
  const before = diagnostics.problems.length
  const lines = new LineCounter()
  let documents: readonly Document.Parsed[]
  try {
    documents = parseAllDocuments(text, { lineCounter: lines, uniqueKeys: false, prettyErrors: false })
  } catch (error) {
    // The parser recurses: a file nested thousands deep exhausts the stack instead of giving an error.
    diagnostics.problems.push({ path: '', line: linesBefore + 1, why: `not readable as YAML: ${messageOf(error)}` })
    return []
  }
  const mistake = documents.some(({ errors }) => errors.length > 0) ? usualMistake(text) : undefined
  if (mistake !== undefined) {
    diagnostics.problems.push({ path: '', line: linesBefore + mistake.line, why: mistake.why })
    return []
  }
  for (const { code, message, pos } of documents.flatMap(({ errors, warnings }) => [...errors, ...warnings])) {
    if (code === 'TAG_RESOLVE_FAILED' && Object.keys(mergeTags).some((tag) => message === `Unresolved tag: ${tag}`)) continue
    // Report an error at the end of the file on the last non-blank line.
    const at = Math.min(pos[0], text.trimEnd().length)
    diagnostics.problems.push({ path: '', line: linesBefore + lines.linePos(at).line, why: `YAML: ${message}` })
  }
  if (diagnostics.problems.length > before) return []
  const lineAt = (offset: number): number => linesBefore + lines.linePos(offset).line
  return documents
    .map(({ contents }) => new SourceTreeBuilder(lineAt, diagnostics).read(contents, '', 0, linesBefore + 1))
    .filter((source) => documents.length === 1 || !isNothing(source))
}

class SourceTreeBuilder {
  readonly #anchors = new Map<string, SourceNode>()
  readonly #lineAt: (offset: number) => number
  readonly #diagnostics: Diagnostics

  constructor(lineAt: (offset: number) => number, diagnostics: Diagnostics) {
    this.#lineAt = lineAt
    this.#diagnostics = diagnostics
  }

  read(node: Node | null, path: string, depth: number, lineOfKey: number): SourceNode {
    const line = node?.range ? this.#lineAt(node.range[0]) : lineOfKey
    const nothing: SourceScalar = { kind: 'scalar', line, value: null, text: '' }
    if (node === null) return nothing
    if (depth > depthMax) return this.#reject(path, line, `nested more than ${depthMax} deep`) ?? nothing
    if (isAlias(node)) {
      const target = this.#anchors.get(node.source)
      // An anchor is known once its node has been read, so a node cannot contain itself.
      if (target === undefined) return this.#reject(path, line, `*${node.source} refers to no anchor above it`) ?? nothing
      if (depthOf(target) <= depthMax) return target
      throw new OverBudgetError({ path, line }, `with *${node.source} the value is nested more than ${depthMax} deep`)
    }
    const source = this.#readOwn(node, path, depth, line) ?? nothing
    if ('anchor' in node && typeof node.anchor === 'string') this.#anchors.set(node.anchor, source)
    return source
  }

  #readOwn(node: Node, path: string, depth: number, line: number): SourceNode | undefined {
    if (isMap(node)) return { kind: 'map', line, entries: this.#readPairs(node.items, path, depth, line) }
    if (isSeq(node)) {
      const items = node.items.map((item, index) => this.read(item as Node | null, pathTo(path, index), depth + 1, line))
      return { kind: 'list', line, items }
    }
    if (!isScalar(node)) return this.#reject(path, line, 'not a map, a list or a value')
    const { value, source } = node
    if (value === null || typeof value === 'string' || typeof value === 'number' || typeof value === 'boolean') {
      const text = typeof value === 'string' ? value : (source ?? String(value))
      const caveat = node.type === 'PLAIN' && node.tag === undefined ? unquotedCaveat(text) : undefined
      return { kind: 'scalar', line, value, text, ...(caveat !== undefined && { caveat }) }
    }
    return this.#reject(path, line, `not a text, number or boolean: ${String(value)}`)
  }

  #readPairs(
    pairs: readonly { key: unknown; value: unknown }[],
    path: string,
    depth: number,
    mapLine: number,
  ): readonly SourceEntry[] {
    const own = new Map<string, SourceEntry>()
    const merged: (readonly SourceEntry[])[] = []
    for (const { key: keyNode, value: valueNode } of pairs) {
      const key =
        isScalar(keyNode) && (typeof keyNode.value === 'string' || typeof keyNode.value === 'number') ? keyNode : undefined
      const line = key?.range ? this.#lineAt(key.range[0]) : mapLine
      if (key === undefined) {
        this.#reject(path, line, 'a key must be a text')
        continue
      }
      const name = String(key.value)
      const merge = mergeTags[(valueNode as Node | null)?.tag ?? '']
      const value = this.read(valueNode as Node | null, pathTo(path, name), depth + 1, line)
      const entry = { key: name, line, value, ...(merge !== undefined && { merge }) }
      const first = own.get(name)
      if (name === '<<') merged.push(this.#mergedEntries(entry.value, path, line))
      else if (first === undefined) own.set(name, entry)
      else this.#reject(pathTo(path, name), line, `the key appears twice, first on line ${first.line}; keep one`)
    }
    for (const entry of merged.flat()) if (!own.has(entry.key)) own.set(entry.key, entry)
    return [...own.values()]
  }

  /** What `<<: *anchor` or `<<: [*a, *b]` brings in; earlier ones win (YAML 1.1 merge key). */
  #mergedEntries(value: SourceNode, path: string, line: number): readonly SourceEntry[] {
    const maps = value.kind === 'list' ? value.items : [value]
    return maps.flatMap((map) => {
      if (map.kind !== 'map') return this.#reject(pathTo(path, '<<'), line, 'merges maps only') ?? []
      this.#diagnostics.budget.spend(characterBytes * map.entries.length, { path, line })
      return map.entries
    })
  }

  #reject(path: string, line: number, why: string): undefined {
    this.#diagnostics.problems.push({ path, line, why })
    return undefined
  }
}

/** True for an extension key that skein does not read. */
export function isUserExtensionKey(key: string): boolean {
  return key.startsWith('x-') && !key.startsWith('x-skein-')
}

/** Interpolates every string. Skips top-level `x-` keys, whose content is interpolated where an alias uses it. */
export function interpolateSource(root: SourceNode, variables: Variables, diagnostics: Diagnostics): SourceNode {
  const done = new Map<SourceNode, SourceNode>() // an anchor is one object however often it is used: replaced once, reported once
  const visit = (source: SourceNode, path: string): SourceNode => {
    const after = done.get(source) ?? replace(source, path)
    done.set(source, after)
    // Charge for every use, because printing the stack repeats the string for each alias, at any depth.
    if (after.kind === 'scalar') diagnostics.budget.spend(after.text.length, { path, line: after.line })
    return after
  }
  const replace = (source: SourceNode, path: string): SourceNode => {
    if (source.kind === 'list') return { ...source, items: source.items.map((item, index) => visit(item, pathTo(path, index))) }
    if (source.kind === 'map') {
      const entries = source.entries.map((entry) => {
        const skip = path === '' && isUserExtensionKey(entry.key)
        return skip ? entry : { ...entry, value: visit(entry.value, pathTo(path, entry.key)) }
      })
      return { ...source, entries }
    }
    if (typeof source.value !== 'string') return source
    const text = variables.fillIn(source.value, { path, line: source.line }, diagnostics)
    return text === undefined ? source : { ...source, value: text, text }
  }
  const full = visit(root, '')
  chargeExpandedSize(full, diagnostics)
  return full
}

/**
 * Charges the budget for the size of each service or other definition, with aliases expanded. Top-level `x-` keys are free,
 * because nothing reads their values.
 */
function chargeExpandedSize(root: SourceNode, { budget }: Diagnostics): void {
  if (root.kind !== 'map') return
  for (const { key, line, value } of root.entries) {
    if (isUserExtensionKey(key)) continue
    if (value.kind !== 'map') budget.spend(readBytesOf(value), { path: key, line })
    else
      for (const each of value.entries)
        budget.spend(valueBytes + readBytesOf(each.value), { path: pathTo(key, each.key), line: each.line })
  }
}

export function entryOf(source: SourceNode, key: string): SourceEntry | undefined {
  return source.kind === 'map' ? source.entries.find((each) => each.key === key) : undefined
}

/** Replaces the value of a key, if the map has that key. */
export function withValue(map: SourceMap, key: string, change: (value: SourceNode) => SourceNode): SourceMap {
  return { ...map, entries: map.entries.map((entry) => (entry.key === key ? { ...entry, value: change(entry.value) } : entry)) }
}

/** Changes each service that is a map. `readService` reports the others. */
export function withServices(
  root: SourceMap,
  change: (service: SourceEntry & { readonly value: SourceMap }) => SourceNode,
): SourceMap {
  return withValue(root, 'services', (services) => {
    if (services.kind !== 'map') return services
    const entries = services.entries.map(({ value, ...entry }) => ({
      ...entry,
      value: value.kind === 'map' ? change({ ...entry, value }) : value,
    }))
    return { ...services, entries }
  })
}

/** Whether the value is null, as for a `key:` whose children are all commented out. */
export function isNothing(source: SourceNode): boolean {
  return source.kind === 'scalar' && source.value === null
}
