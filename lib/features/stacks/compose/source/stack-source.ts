/**
 * Combines the Compose files of a stack into one YAML tree, with variables, `include` and `extends` resolved. `dialect` selects
 * the rules of `docker compose` or those of `docker stack deploy` (Swarm). The work is charged to `diagnostics.budget`, which
 * aborts parsing if a stack expands too far.
 */
import { isDeepStrictEqual } from 'node:util'
import { basename, dirname, resolve } from '../../../../base/paths.js'
import type { Place } from '../../../../model/stacks/note.js'
import { pathTo } from '../../../../model/validate.js'
import { recordError } from '../diagnostics.js'
import { readMap, readText, readTexts, reportUnexpected, type YamlField } from '../fields.js'
import { knownNowhere } from '../keys.js'
import type { ParseContext } from '../parse-context.js'
import { oneOrListOf } from '../readers.js'
import { depthMax, totalBytesOf, valueBytes } from './budget.js'
import { withShellValues } from './environment.js'
import { asMap, mergeServices, mergeStacks, withoutResets } from './merge.js'
import { ExtendsResolver, textOf } from './services.js'
import { entryOf, interpolateSource, isNothing, parseDocuments, withServices, withValue } from './source.js'
import type { SourceEntry, SourceMap, SourceNode } from './source-tree.js'

/** One of the files of a stack. */
export interface StackText {
  /** The file name shown in errors and warnings. */
  readonly file: string
  readonly text: string
}

/** The YAML documents of some files, in their order. */
export interface YamlDocuments {
  readonly sources: readonly SourceNode[]
  /** A file has a syntax error. */
  readonly isBroken: boolean
}

/** @param dir The absolute base for relative paths. */
export function parseTexts(
  texts: readonly StackText[],
  dir: string,
  { diagnostics, lines, variables }: ParseContext,
): YamlDocuments {
  const problemsBefore = diagnostics.problems.length
  const sources = texts.flatMap(({ file, text }) => parseDocuments(text, diagnostics, lines.add(file, text, dir, variables)))
  return { sources, isBroken: diagnostics.problems.length > problemsBefore }
}

/**
 * Interpolates and merges the documents. Returns undefined if reading cannot continue; the diagnostics give the reason.
 * @param includedBy Absolute paths of the files that include these, to detect cycles.
 */
export function mergeDocuments(
  { sources, isBroken }: YamlDocuments,
  dir: string,
  reading: ParseContext,
  includedBy: readonly string[] = [],
): SourceMap | undefined {
  const { diagnostics, variables, dialect } = reading
  const services = new ExtendsResolver(reading)
  const defined = new Map<string, SourceNode>()
  let merged: SourceMap | undefined
  for (const parsed of sources) {
    const source = interpolateSource(parsed, variables, diagnostics)
    if (source.kind !== 'map') return reportUnexpected({ path: '', line: source.line, source }, 'a map', diagnostics)
    const own: SourceMap = { ...source, entries: source.entries.filter(({ key }) => key !== 'include') }
    const included = includedIn(source, dir, reading, includedBy)
    const complete =
      dialect === 'compose'
        ? services.complete(mergeOverIncluded(own, included, reading), dir)
        : mergeOverIncluded(services.complete(own, dir, included), included, reading)
    const later = merged && entryOf(complete, 'services')
    if (later !== undefined) diagnostics.budget.spend(totalBytesOf(later.value), { path: 'services', line: later.line })
    merged =
      merged === undefined
        ? complete
        : mergeStacks(dialect === 'compose' ? withoutResets(merged, { endsFile: true }) : merged, complete, dialect)
    for (const { key, value } of servicesIn(merged)) if (!isNothing(value)) defined.set(key, value)
  }
  if (isBroken) return undefined
  if (merged === undefined)
    return recordError({ path: 'services', line: 1 }, 'the file is empty; it needs `services`', diagnostics)
  return dialect === 'compose' ? withBuildContexts(withoutResets(merged)) : withoutResets(withEmptyServices(merged, defined))
}

/** For Swarm, an empty service hides its earlier settings from later files. If none follows, it changes nothing. */
function withEmptyServices(root: SourceMap, defined: ReadonlyMap<string, SourceNode>): SourceMap {
  const entries = servicesIn(root).map((entry) =>
    isNothing(entry.value) ? { ...entry, value: defined.get(entry.key) ?? entry.value } : entry,
  )
  return withValue(root, 'services', (services) => (services.kind === 'map' ? { ...services, entries } : services))
}

function servicesIn(root: SourceMap): readonly SourceEntry[] {
  const services = entryOf(root, 'services')?.value
  return services?.kind === 'map' ? services.entries : []
}

/** For Compose, a build without a context has the project's directory, even if it is inherited from a file elsewhere. */
function withBuildContexts(root: SourceMap): SourceMap {
  const { line } = root
  const context: SourceEntry = { key: 'context', line, value: { kind: 'scalar', line, value: '.', text: '.' } }
  return withServices(root, ({ value }) =>
    withValue(value, 'build', (build) =>
      build.kind === 'map' && entryOf(build, 'context') === undefined
        ? { ...build, entries: [context, ...build.entries] }
        : build,
    ),
  )
}

/** The definitions of the files under `include`, each read in its own directory. */
function includedIn(root: SourceMap, dir: string, reading: ParseContext, includedBy: readonly string[]): SourceMap | undefined {
  const include = entryOf(root, 'include')
  if (include === undefined || isNothing(include.value)) return undefined
  let all: SourceMap = { kind: 'map', line: include.line, entries: [] }
  const items = include.value.kind === 'list' ? include.value.items : [include.value]
  for (const [index, source] of items.entries()) {
    const at = { path: pathTo('include', index), line: source.line, source }
    const included = readIncluded(at, dir, reading, includedBy)
    if (included === undefined) continue
    all = joinDefinitions(all, included, at, reading, (path, first, second) => {
      if (reading.dialect === 'compose' || isNothing(first.value) || isNothing(second.value))
        return { ...first, value: mergeServices(second.value, first.value, reading.dialect) }
      const reason = `${path} is defined differently there and in an earlier included file; give one of them another name`
      return recordError(at, reason, reading.diagnostics) ?? first
    })
  }
  return all
}

/** The including file overrides what it includes. */
function mergeOverIncluded(own: SourceMap, included: SourceMap | undefined, reading: ParseContext): SourceMap {
  if (included === undefined) return own
  return joinDefinitions(own, included, { path: 'include', line: included.line }, reading, (_, over, base) =>
    over.merge !== undefined ? over : { ...over, value: mergeServices(base.value, over.value, reading.dialect) },
  )
}

/** Loads one entry of `include`, which is a path, or a map of `path`, `project_directory` and `env_file`. */
function readIncluded(at: YamlField, dir: string, reading: ParseContext, includedBy: readonly string[]): SourceMap | undefined {
  const { diagnostics, contents, variables, dialect } = reading
  let paths: readonly string[] = []
  let explicitDir: string | undefined
  let envFiles: readonly string[] = []
  /**
   * @composeKeys include
   * - `path`, `env_file`, `project_directory`: These name the included files, the files with their variables, and the directory
   *   in which their relative paths start.
   */
  const readers = {
    path: (child: YamlField) => {
      paths = child.source.kind === 'list' ? (readTexts(child, diagnostics) ?? []) : [readText(child, diagnostics) ?? '']
    },
    project_directory: (child: YamlField) => {
      explicitDir = readText(child, diagnostics)
    },
    env_file: (child: YamlField) => {
      envFiles = oneOrListOf(readText)(child, diagnostics) ?? []
    },
  }
  if (at.source.kind === 'map') readMap(at, readers, knownNowhere, diagnostics)
  else paths = [readText(at, diagnostics) ?? '']
  const files = paths.filter((path) => path !== '').map((path) => resolve(dir, path))
  const [first] = files
  if (first === undefined)
    return at.source.kind === 'map' ? recordError(at, 'missing `path`, the file to include', diagnostics) : undefined
  const again = files.find((file) => includedBy.includes(file))
  if (again !== undefined) {
    const circle = [...includedBy.slice(includedBy.indexOf(again)), again].map((file) => basename(file))
    return recordError(
      at,
      `files include each other in a circle: ${circle.join(' → ')}; remove one of these includes`,
      diagnostics,
    )
  }
  if (includedBy.length >= depthMax) return recordError(at, `files include each other more than ${depthMax} deep`, diagnostics)
  const ownDir = explicitDir === undefined ? dirname(first) : resolve(dir, explicitDir)
  const texts: StackText[] = []
  for (const file of files) {
    const content = contents.get(file)
    const text = content && textOf(content)
    if (typeof text === 'string') texts.push({ file, text })
    else if (text !== undefined) return recordError(at, `${file} ${text.why}`, diagnostics)
  }
  if (texts.length < files.length) return undefined // some files are not loaded yet
  const dotEnvs = envFiles.length === 0 ? [resolve(ownDir, '.env')] : envFiles.map((file) => resolve(dir, file))
  // Only the default `.env` is optional.
  for (const path of envFiles.length === 0 ? [] : dotEnvs) {
    const content = contents.get(path)
    if (content !== undefined && !('text' in content) && content.isAbsent)
      // `ifMissing` selects the list of errors or that of warnings, as for an unset variable.
      diagnostics[variables.ifMissing].push({ path: at.path, line: at.line, why: `${path} ${content.why}` })
  }
  // The including stack's variables win, then those of the last file. Only for Compose does a file see the earlier ones.
  const groups = dialect === 'compose' ? [dotEnvs] : dotEnvs.map((path) => [path])
  const own = { ...reading, variables: groups.reduceRight((outer, paths) => outer.over({ paths, contents }), variables) }
  const root = mergeDocuments(parseTexts(texts, ownDir, own), ownDir, own, [...includedBy, ...files])
  return root && dialect === 'compose' ? withOwnValues(root, own) : root
}

/** Compose looks up a listed variable without a value in the `.env` of the included file, and all others in the project's. */
function withOwnValues(root: SourceMap, reading: ParseContext): SourceMap {
  return withServices(root, ({ key, value }) =>
    withValue(value, 'environment', (input) => {
      const pairs = asMap(input)
      if (pairs === undefined || (input.kind === 'map' && input.listed === undefined)) return input
      const resolved = withShellValues(pairs, pathTo(pathTo('services', key), 'environment'), reading)
      return { ...resolved, listed: resolved.entries }
    }),
  )
}

const joinedKeys = ['services', 'networks', 'volumes', 'secrets', 'configs']

/** Adds the definitions of `included` to `root`. `settle` decides if the two define a name differently. */
function joinDefinitions(
  root: SourceMap,
  included: SourceMap,
  at: Place,
  { diagnostics }: ParseContext,
  settle: (path: string, own: SourceEntry, other: SourceEntry) => SourceEntry,
): SourceMap {
  const entries = new Map(root.entries.map((entry) => [entry.key, entry]))
  for (const key of joinedKeys) {
    const more = entryOf(included, key)
    if (more?.value.kind !== 'map') continue
    const input = entries.get(key)
    const byName = new Map((input?.value.kind === 'map' ? input.value.entries : []).map((entry) => [entry.key, entry]))
    diagnostics.budget.spend((valueBytes / 8) * byName.size, at)
    for (const entry of more.value.entries) {
      const own = byName.get(entry.key)
      if (own !== undefined) diagnostics.budget.spend(totalBytesOf(own.value) + totalBytesOf(entry.value), at)
      if (own === undefined) byName.set(entry.key, entry)
      else if (!isDeepStrictEqual(plain(own.value), plain(entry.value)))
        byName.set(entry.key, settle(pathTo(key, entry.key), own, entry))
    }
    entries.set(key, { key, line: more.line, ...input, value: { kind: 'map', line: more.line, entries: [...byName.values()] } })
  }
  return { ...root, entries: [...entries.values()] }
}

function plain(source: SourceNode): unknown {
  if (source.kind === 'scalar') return source.text
  if (source.kind === 'list') return source.items.map(plain)
  return new Map(source.entries.map(({ key, value }) => [key, plain(value)]))
}
