/** Resolves `extends` and `env_file`, so that each service of a stack file is self-contained. */

import { dirname, resolve } from '../../../../base/paths.js'
import { encodingRemedy } from '../../../../base/text/decode-text.js'
import { pathTo } from '../../../../model/validate.js'
import { type Field, readMap, readText, wrong } from '../fields.js'
import { knownNowhere } from '../keys.js'
import { nearest } from '../nearest.js'
import type { Reading } from '../reading.js'
import { readEnvFiles } from '../service/env-files.js'
import { valueBytes, wholeBytesOf } from './budget.js'
import type { Content } from './contents.js'
import { asMap, mergeServices } from './merge.js'
import { entryOf, interpolateSource, isNothing, parseSource } from './source.js'
import type { Source, SourceEntry, SourceMap, SourceScalar } from './source-tree.js'

/** One file of services. */
interface Origin {
  /** The file name for error messages. Undefined for the stack's own file. */
  readonly file: string | undefined
  /** Absolute; relative paths start here. */
  readonly dir: string
  readonly services: Source | undefined
}

/** Longer chains of `extends` are taken for a mistake. */
const extendsMax = 32

export class ServiceFiles {
  readonly #reading: Reading
  /** Files named by `extends`, by absolute path. */
  readonly #others = new Map<string, Origin | undefined>()

  constructor(reading: Reading) {
    this.#reading = reading
  }

  /** Resolves all services of one file. Entries that are not maps are left for `readService` to report. */
  complete(root: SourceMap, dir: string): SourceMap {
    const entries = root.entries.map((entry) => {
      if (entry.key !== 'services' || entry.value.kind !== 'map') return entry
      const origin = { file: undefined, dir, services: entry.value }
      const services = entry.value.entries.map((each) => ({ ...each, value: this.#complete(each, origin, 0) }))
      return { ...entry, value: { ...entry.value, entries: services } }
    })
    return { ...root, entries }
  }

  #complete({ key, line, value }: SourceEntry, origin: Origin, depth: number): Source {
    if (value.kind !== 'map') return value
    const field = { path: pathTo('services', key), line, source: value }
    const extending = entryOf(value, 'extends')
    const own = this.#withEnvironment(field, origin)
    if (extending === undefined) return own
    const at = { path: pathTo(field.path, 'extends'), line: extending.line, source: extending.value }
    const base = this.#baseOf(at, origin, depth)
    if (base === undefined) return own
    this.#reading.findings.budget.spend(wholeBytesOf(base), at)
    return mergeServices(key, base, own)
  }

  /** `extends: NAME`, or a map of `service` and `file`. */
  #baseOf(at: Field, origin: Origin, depth: number): Source | undefined {
    const { findings } = this.#reading
    let service: Field | undefined = at.source.kind === 'map' ? undefined : at
    let file: Field | undefined
    const readers = {
      service: (child: Field) => {
        service = child
      },
      file: (child: Field) => {
        file = child
      },
    }
    if (at.source.kind === 'map') readMap(at, readers, knownNowhere, findings)
    if (service === undefined) return wrong(at, 'the name of a service, or a map of `service` and `file`', findings)
    const name = readText(service, findings)
    const fileName = file && readText(file, findings)
    if (name === undefined || (file !== undefined && fileName === undefined)) return undefined
    const from = file === undefined ? origin : this.#otherFile(resolve(origin.dir, fileName ?? ''), file)
    // Each search passes the other services, and so does the search for a similar name.
    const serviceCount = from?.services?.kind === 'map' ? from.services.entries.length : 0
    const found = from?.services && entryOf(from.services, name)
    findings.budget.spend(found === undefined ? valueBytes * serviceCount : serviceCount, at)
    const refuse = (why: string): undefined => {
      findings.problems.push({ path: at.path, line: at.line, why })
    }
    if (from === undefined) return undefined
    if (found === undefined) {
      const names = from.services?.kind === 'map' ? from.services.entries.map(({ key }) => key) : []
      const meant = nearest(name, names)
      const where = from.file === undefined ? 'this file' : from.file
      return refuse(`no service ${name} in ${where}${meant === undefined ? '' : `; did you mean \`${meant}\`?`}`)
    }
    if (depth >= extendsMax) return refuse(`services extend each other in a circle, or more than ${extendsMax} deep`)
    return this.#complete(found, from, depth + 1)
  }

  /** Reads a file named by `extends`. Undefined if it is not loaded yet, or after recording a problem. */
  #otherFile(path: string, { path: keyPath, line }: Field): Origin | undefined {
    if (this.#others.has(path)) return this.#others.get(path)
    const { contents, lines, findings, variables } = this.#reading
    const content = contents.get(path)
    const text = content && textOf(content)
    let origin: Origin | undefined
    if (typeof text === 'string') {
      const parsed = parseSource(text, findings, lines.add(path, text, dirname(path)))
      const root = parsed && interpolateSource(parsed, variables, findings)
      origin = { file: path, dir: dirname(path), services: root && entryOf(root, 'services')?.value }
    } else if (text !== undefined) {
      findings.problems.push({ path: keyPath, line, why: `${path} ${text.why}` })
    }
    this.#others.set(path, origin)
    return origin
  }

  /** Merges `env_file` into `environment`, which takes precedence. Keys without a value take the shell's value. */
  #withEnvironment(field: Field & { readonly source: SourceMap }, { dir }: Origin): SourceMap {
    const { variables, findings } = this.#reading
    const rest = field.source.entries.filter(({ key }) => !['env_file', 'environment', 'extends'].includes(key))
    const files = entryOf(field.source, 'env_file')
    const fromFiles =
      files === undefined || isNothing(files.value)
        ? []
        : readEnvFiles({ path: pathTo(field.path, 'env_file'), line: files.line, source: files.value }, dir, this.#reading)
    const given = entryOf(field.source, 'environment')
    const own = given && asMap(given.value)
    // Leave an invalid `environment` for `readService` to report.
    if (given !== undefined && own === undefined && !isNothing(given.value)) return { ...field.source, entries: [...rest, given] }
    const entries = new Map<string, SourceEntry>(fromFiles.map((entry) => [entry.key, entry]))
    for (const entry of own?.entries ?? []) {
      const at = { path: pathTo(pathTo(field.path, 'environment'), entry.key), line: entry.line }
      const value = isNothing(entry.value) ? scalar(variables.valueOf(entry.key, at, findings), entry.line) : entry.value
      if (value !== entry.value) findings.budget.spend(wholeBytesOf(value), at)
      entries.set(entry.key, { ...entry, value })
    }
    if (given === undefined && entries.size === 0) return { ...field.source, entries: rest }
    const { line } = given ?? files ?? field
    const environment: SourceEntry = {
      key: 'environment',
      line,
      value: { kind: 'map', line, entries: [...entries.values()] },
      ...(given?.merge !== undefined && { merge: given.merge }),
    }
    return { ...field.source, entries: [...rest, environment] }
  }
}

function scalar(text: string | undefined, line: number): SourceScalar {
  return { kind: 'scalar', line, value: text ?? null, text: text ?? '' }
}

/** Returns the text with `\n` line endings. Any invalid byte is an error, because the line's meaning is then unknown. */
export function textOf(content: Content): string | { readonly why: string } {
  if (!('text' in content)) return content
  const [first] = content.damaged
  if (first === undefined) return content.text.replace(/\r\n?/g, '\n')
  return { why: `is not UTF-8 in line ${first}; ${encodingRemedy}` }
}
