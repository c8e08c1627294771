/**
 * Turns the texts of a stack's Compose files into one resolved YAML tree, without I/O. The stages run after `settings.ts`, in
 * Compose's order: project name, interpolation, merging, profiles, env files.
 */

import { basename } from '../../../../base/paths.js'
import { pathTo } from '../../../../model/validate.js'
import { definitionsOf } from '../definitions.js'
import { emptyDiagnostics, warnAt } from '../diagnostics.js'
import type { ParseContext } from '../parse-context.js'
import { inactiveAmong } from '../profiles.js'
import { warnOfCaveats } from './caveats.js'
import { withBuildArguments, withEnvironment } from './environment.js'
import { entryOf, withServices } from './source.js'
import type { SourceMap, SourceNode } from './source-tree.js'
import { mergeDocuments, parseTexts, type StackText } from './stack-source.js'

export interface ProjectContext {
  readonly stack: string | undefined
  /** Absolute; relative paths start here. */
  readonly dir: string
  /** Services whose profiles are active, by their names in the file or in the cluster. */
  readonly enable?: readonly string[] | undefined
}

/** `source` is undefined if the files cannot be parsed. `inactive` has the keys of the services that profiles leave out. */
export function readProject(
  texts: readonly StackText[],
  { stack: input, dir, enable }: ProjectContext,
  reading: ParseContext,
): { readonly stack: string; readonly source: SourceMap | undefined; readonly inactive: ReadonlySet<string> } {
  const { dialect, variables, diagnostics } = reading
  const documents = parseTexts(texts, dir, reading)
  const project =
    dialect === 'compose' ? (input ?? defaultName(writtenName(documents.sources, reading), dir, reading)) : undefined
  if (project !== undefined) variables.setProject(project)
  const merged = mergeDocuments(documents, dir, reading)
  const stack = project ?? input ?? defaultName(merged && nameIn(merged), dir, reading)
  const services = merged && entryOf(merged, 'services')?.value
  const inactive = inactiveAmong(services?.kind === 'map' ? services.entries : [], { stack, enable }, reading)
  if (merged === undefined) return { stack, source: undefined, inactive }
  const source = withServices(merged, ({ key, line, value }) => {
    if (inactive.has(key)) return value
    const path = pathTo('services', key)
    // Under Swarm's rules, env files were already merged into `environment`. `env_file` remains only if reading one failed.
    const isResolved = dialect === 'swarm' && entryOf(value, 'env_file') === undefined
    const built = dialect === 'compose' ? withBuildArguments({ path, line, source: value }, reading) : value
    const service = isResolved ? built : withEnvironment({ path, line, source: built }, reading)
    // Warn of the values for which Docker Compose would get a different result.
    warnOfCaveats({ path, source: service }, diagnostics)
    return service
  })
  for (const section of ['networks', 'volumes', 'secrets', 'configs'] as const)
    for (const definition of definitionsOf(source, section, emptyDiagnostics())) warnOfCaveats(definition, diagnostics)
  return { stack, source, inactive }
}

/** Strips the characters that are invalid in a stack name. */
export function asStackName(text: string): string {
  return text.replace(/^[\W_]+|[^-\w]/g, '')
}

/** COMPOSE_PROJECT_NAME, the file's `name`, or the name of the directory. */
function defaultName(written: string | undefined, dir: string, { dialect, variables, diagnostics }: ParseContext): string {
  const at = { path: 'name', line: 1 }
  const set = variables.valueOf('COMPOSE_PROJECT_NAME', at, diagnostics)
  const name = asStackName(set || (dialect === 'compose' ? written?.toLowerCase() : written) || basename(dir).toLowerCase())
  if (dialect === 'compose' && set && set !== name.toLowerCase())
    warnAt(at, `Compose rejects COMPOSE_PROJECT_NAME unless it has only a-z, 0-9, - and _; skein uses ${name}`, diagnostics)
  return name || 'stack'
}

/**
 * The last top-level `name` in the files, interpolated. Errors are discarded here, because interpolating the whole file reports
 * them later.
 */
function writtenName(sources: readonly SourceNode[], { variables }: ParseContext): string | undefined {
  const text = sources.map(nameIn).findLast(Boolean)
  return text && variables.fillIn(text, { path: 'name', line: 1 }, emptyDiagnostics())
}

function nameIn(source: SourceNode): string | undefined {
  const name = entryOf(source, 'name')?.value
  return name?.kind === 'scalar' ? name.text : undefined
}
