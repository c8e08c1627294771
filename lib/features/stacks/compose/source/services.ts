/**
 * Resolves `extends`, so that each service of a Compose file is self-contained. The work is charged to `diagnostics.budget`,
 * which aborts parsing if a stack expands too far.
 */

import { dirname, resolve } from '../../../../base/paths.js'
import { type DecodedText, intactText, type NotText } from '../../../../base/text/decode-text.js'
import { nearest } from '../../../../base/text/nearest.js'
import type { Note } from '../../../../model/stacks/note.js'
import { pathTo } from '../../../../model/validate.js'
import { readMap, readText, reportUnexpected, type YamlField } from '../fields.js'
import { knownNowhere } from '../keys.js'
import type { ParseContext } from '../parse-context.js'
import { totalBytesOf, valueBytes } from './budget.js'
import { withEnvironment } from './environment.js'
import { mergeServices, withoutResets } from './merge.js'
import { entryOf, interpolateSource, parseSource, withServices } from './source.js'
import type { SourceEntry, SourceMap, SourceNode } from './source-tree.js'

/** One file of services. */
interface Origin {
  /** The file name for error messages. Undefined for the stack's own file. */
  readonly file: string | undefined
  /** Absolute; relative paths start here. */
  readonly dir: string
  readonly services: SourceNode | undefined
  /** The services of the files that this one includes. */
  readonly included?: SourceNode | undefined
}

/** Longer chains of `extends` are taken for a mistake. */
const extendsMax = 32

export class ExtendsResolver {
  readonly #reading: ParseContext
  /** Files named by `extends`, by absolute path. */
  readonly #others = new Map<string, Origin | undefined>()

  constructor(reading: ParseContext) {
    this.#reading = reading
  }

  /**
   * Resolves all services of one file.
   * @param included Its services may be extended too.
   */
  complete(root: SourceMap, dir: string, included?: SourceMap): SourceMap {
    const origin = {
      file: undefined,
      dir,
      services: entryOf(root, 'services')?.value,
      included: included && entryOf(included, 'services')?.value,
    }
    return withServices(root, (service) => this.#complete(service, origin, 0))
  }

  #complete({ key, line, value }: SourceEntry, origin: Origin, depth: number): SourceNode {
    if (value.kind !== 'map') return value
    const { dialect, diagnostics } = this.#reading
    const field = {
      path: pathTo('services', key),
      line,
      source: { ...value, entries: value.entries.filter((each) => each.key !== 'extends') },
    }
    const extending = entryOf(value, 'extends')
    const own = dialect === 'compose' ? field.source : this.#withEarlyEnvironment(field)
    if (extending === undefined) return own
    const at = { path: pathTo(field.path, 'extends'), line: extending.line, source: extending.value }
    const base = this.#baseOf(at, origin, depth)
    if (base === undefined) return own
    diagnostics.budget.spend(totalBytesOf(base), at)
    // In Compose, `!reset` and `!override` apply only to the service that has them, and are not inherited.
    return mergeServices(dialect === 'compose' && base.kind === 'map' ? withoutResets(base) : base, own, dialect)
  }

  /** Swarm reads env files before any merge. Files with a problem stay listed, so that only an active service reports it. */
  #withEarlyEnvironment(field: YamlField & { readonly source: SourceMap }): SourceMap {
    const problems: Note[] = []
    const service = withEnvironment(field, { ...this.#reading, diagnostics: { ...this.#reading.diagnostics, problems } })
    const files = entryOf(field.source, 'env_file')
    const others = problems.filter(({ path }) => !path.startsWith(pathTo(field.path, 'env_file')))
    for (const problem of others) this.#reading.diagnostics.problems.push(problem)
    return files === undefined || others.length === problems.length
      ? service
      : { ...service, entries: [...service.entries, files] }
  }

  /** `extends: NAME`, or a map of `service` and `file`. */
  #baseOf(at: YamlField, origin: Origin, depth: number): SourceNode | undefined {
    const { diagnostics } = this.#reading
    let service: YamlField | undefined = at.source.kind === 'map' ? undefined : at
    let file: YamlField | undefined
    /**
     * @composeKeys services.extends
     * - `service`, `file`: These name the service to inherit from, and the file that defines it.
     */
    const readers = {
      service: (child: YamlField) => {
        service = child
      },
      file: (child: YamlField) => {
        file = child
      },
    }
    if (at.source.kind === 'map') readMap(at, readers, knownNowhere, diagnostics)
    if (service === undefined) return reportUnexpected(at, 'the name of a service, or a map of `service` and `file`', diagnostics)
    const name = readText(service, diagnostics)
    const fileName = file && readText(file, diagnostics)
    if (name === undefined || (file !== undefined && fileName === undefined)) return undefined
    const from = file === undefined ? origin : this.#otherFile(resolve(origin.dir, fileName ?? ''), file)
    // Charge for a linear scan of the services. A miss costs more, because it also searches for a similar name.
    const serviceCount = from?.services?.kind === 'map' ? from.services.entries.length : 0
    const found = (from?.services && entryOf(from.services, name)) ?? (from?.included && entryOf(from.included, name))
    diagnostics.budget.spend(found === undefined ? valueBytes * serviceCount : serviceCount, at)
    const reject = (why: string): undefined => {
      diagnostics.problems.push({ path: at.path, line: at.line, why })
    }
    if (from === undefined) return undefined
    if (found === undefined) {
      const names = from.services?.kind === 'map' ? from.services.entries.map(({ key }) => key) : []
      const meant = nearest(name, names)
      const where = from.file === undefined ? 'this file' : from.file
      return reject(`no service ${name} in ${where}${meant === undefined ? '' : `; did you mean \`${meant}\`?`}`)
    }
    if (depth >= extendsMax) return reject(`services extend each other in a circle, or more than ${extendsMax} deep`)
    return this.#complete(found, from, depth + 1)
  }

  /** Reads a file named by `extends`. Undefined if it is not loaded yet, or after recording a problem. */
  #otherFile(path: string, { path: keyPath, line }: YamlField): Origin | undefined {
    if (this.#others.has(path)) return this.#others.get(path)
    const { contents, lines, diagnostics, variables } = this.#reading
    const content = contents.get(path)
    const text = content && textOf(content)
    let origin: Origin | undefined
    if (typeof text === 'string') {
      const parsed = parseSource(text, diagnostics, lines.add(path, text, dirname(path), variables))
      const root = parsed && interpolateSource(parsed, variables, diagnostics)
      origin = { file: path, dir: dirname(path), services: root && entryOf(root, 'services')?.value }
    } else if (text !== undefined) {
      diagnostics.problems.push({ path: keyPath, line, why: `${path} ${text.why}` })
    }
    this.#others.set(path, origin)
    return origin
  }
}

/** Returns the text with `\n` line endings. Any invalid byte is an error, because the line's meaning is then unknown. */
export function textOf(content: DecodedText | NotText): string | NotText {
  const text = intactText(content)
  return typeof text === 'string' ? text.replace(/\r\n?/g, '\n') : text
}
