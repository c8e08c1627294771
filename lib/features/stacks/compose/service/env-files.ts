/** `env_file:` of a service: one path, a list of them, or of maps with `path`, `required` and `format`. */

import { basename, resolve } from '../../../../base/paths.js'
import { pathTo } from '../../../../model/validate.js'
import { readFlag, readMap, readText, type YamlField } from '../fields.js'
import { knownNowhere } from '../keys.js'
import type { ParseContext } from '../parse-context.js'
import { valueBytes } from '../source/budget.js'
import { type EnvText, readLaterEnvText, readRawEnvText } from '../source/env-file.js'
import type { LookUp } from '../source/interpolate.js'
import { entryOf } from '../source/source.js'
import type { SourceEntry, SourceNode, SourceScalar } from '../source/source-tree.js'

/** A variable as an entry of `environment`. */
type Variable = SourceEntry & { readonly value: SourceScalar }

/**
 * Returns the variables of the files as entries of `environment`. A later file wins.
 * @param outside Gives the variables that the files' values may use.
 */
export function readEnvFiles(field: YamlField, outside: LookUp, reading: ParseContext): readonly Variable[] {
  const { source, path } = field
  const items = source.kind === 'list' ? source.items : [source]
  const entries = new Map<string, Variable>()
  // Compose reads a file that is listed again at its first position, with its last options.
  const keyOf = (item: SourceNode, index: number) => (reading.dialect === 'compose' && pathKeyOf(item, reading)) || index
  for (const { index, item } of new Map(items.map((item, index) => [keyOf(item, index), { index, item }])).values()) {
    const at = source.kind === 'list' ? { path: pathTo(path, index), line: item.line, source: item } : field
    for (const entry of readEnvFile(at, outside, reading, entries)) entries.set(entry.key, entry)
  }
  return [...entries.values()]
}

function pathKeyOf(item: SourceNode, { lines }: ParseContext): string | undefined {
  const path = entryOf(item, 'path')?.value ?? item
  return path.kind === 'scalar' ? resolve(lines.dirOf(item.line), path.text) : undefined
}

function readEnvFile(
  at: YamlField,
  outside: LookUp,
  { contents, variables, diagnostics, lines, dialect }: ParseContext,
  before: ReadonlyMap<string, Variable>,
): readonly Variable[] {
  let file: string | undefined
  let isRequired = true
  let isRaw = false
  /**
   * @composeKeys services.env_file services.label_file
   * - `path`, `format`, `required`: These give the path of the file, its format, and whether it must exist.
   */
  const readers = {
    path: (child: YamlField) => {
      file = readText(child, diagnostics)
    },
    required: (child: YamlField) => {
      isRequired = readFlag(child, diagnostics) ?? true
    },
    format: (child: YamlField) => {
      const format = readText(child, diagnostics)
      if (format === 'raw') isRaw = true
      else if (format !== undefined) {
        const why = `expected raw, got ${JSON.stringify(format)}; leave it out for the format of \`.env\``
        diagnostics.problems.push({ path: child.path, line: child.line, why })
      }
    },
  }
  const reject = (why: string): readonly Variable[] => {
    diagnostics.problems.push({ path: at.path, line: at.line, why })
    return []
  }
  if (at.source.kind === 'map') {
    const { problems } = diagnostics
    const problemsBefore = problems.length
    readMap(at, readers, knownNowhere, diagnostics)
    if (file === undefined && problems.length === problemsBefore) return reject('missing `path`, the file to read')
  } else file = readText(at, diagnostics)
  if (file === undefined) return []
  const dir = lines.dirOf(at.source.line)
  const content = contents.get(resolve(dir, file))
  // The file is not loaded yet. The loader reads it, and parses the stack again.
  if (content === undefined) return []
  if (!('text' in content)) return content.isAbsent && !isRequired ? [] : reject(`${resolve(dir, file)} ${content.why}`)
  diagnostics.budget.spend(content.text.length, at)
  const earlier: LookUp = (name) => before.get(name)?.value.text
  const found = isRaw
    ? readRawEnvText(content, (name) => outside(name) ?? earlier(name))
    : readLaterEnvText(content, outside, earlier, dialect)
  const entries = entriesOf(found, basename(file), at, { variables, diagnostics })
  // Only the short form is compared with how Swarm would read the file, because Swarm rejects the long form.
  return at.source.kind === 'map' ? entries : markParsed(entries, readRawEnvText(content, outside), file)
}

/** Marks the variables whose parsed value differs from the literal text in the file. */
function markParsed(entries: readonly Variable[], literal: EnvText, parsedFrom: string): readonly Variable[] {
  return entries.map((entry) => {
    const { value = entry.value.text } = literal.variables.get(entry.key) ?? {}
    return value === entry.value.text ? entry : { ...entry, value: { ...entry.value, parsedFrom } }
  })
}

/** The service uses every variable of the file, so any problem in the file makes the stack invalid. */
function entriesOf(
  { variables, unreadable }: EnvText,
  file: string,
  at: YamlField,
  { variables: { ifMissing }, diagnostics }: Pick<ParseContext, 'variables' | 'diagnostics'>,
): readonly Variable[] {
  const { path, line } = at
  diagnostics.budget.spend(valueBytes * unreadable.length, at)
  for (const each of unreadable) diagnostics.problems.push({ path, line, why: `${file}:${each.line}: ${each.why}` })
  return [...variables.values()].flatMap(({ name, line: lineThere, value, problem, unset, blanks = [], caveat }) => {
    diagnostics.budget.spend(valueBytes + (value?.length ?? 0), at)
    if (problem !== undefined) diagnostics.problems.push({ path, line, why: `${file}:${lineThere}: ${name}: ${problem}` })
    diagnostics.blanks.push(...blanks)
    if (value === undefined) diagnostics.blanks.push({ variable: name, before: '', after: '', isInherited: true })
    // `ifMissing` names the list that gets an unset variable: `problems` (errors) or `warnings`.
    for (const each of unset) {
      const outcome = ifMissing === 'problems' ? 'pass it in `env`, or write $$ for a dollar sign' : 'the empty text was used'
      diagnostics[ifMissing].push({
        path,
        line,
        why: `${file}:${lineThere}: ${name}: the variable ${each} is not set; ${outcome}`,
      })
    }
    const placed = caveat !== undefined && { caveat: `${file}:${lineThere}: ${caveat}` }
    return value === undefined ? [] : [{ key: name, line, value: { kind: 'scalar', line, value, text: value, ...placed } }]
  })
}
