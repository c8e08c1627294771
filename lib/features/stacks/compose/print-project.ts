/** Prints a project as `docker compose config` does: with its name, its active services, and absolute paths. */
import { parse } from 'yaml'
import { SkeinError } from '../../../base/errors.js'
import type { ParsedFiles } from './load-from.js'
import { printStack } from './print-stack.js'
import { serviceName } from './service/service.js'
import { budgetBytes, totalBytesOf } from './source/budget.js'
import { entryOf, isUserExtensionKey, withValue } from './source/source.js'
import type { SourceEntry, SourceMap, SourceNode } from './source/source-tree.js'

export function projectText(parsed: ParsedFiles): string {
  return printStack(projectOf(parsed), parsed.lines, null)
}

/** @throws {SkeinError} ERR_SKEIN_INVALID_STACK if aliases make it too large */
export function projectValue(parsed: ParsedFiles): object {
  if (totalBytesOf(projectOf(parsed)) <= budgetBytes) return parse(projectText(parsed), { maxAliasCount: -1 }) as object
  const message = `with its aliases written out, the project is larger than ${budgetBytes / 2 ** 20} MiB; print it as YAML`
  throw new SkeinError('ERR_SKEIN_INVALID_STACK', message, { file: parsed.file })
}

/** The names in the file of the active services. */
export function activeServices(parsed: ParsedFiles): readonly string[] {
  const services = entryOf(projectOf(parsed), 'services')?.value
  return services?.kind === 'map' ? services.entries.map(({ key }) => key) : []
}

function projectOf({ source, name, leftOut }: ParsedFiles): SourceMap {
  const root = source as SourceMap
  const inactive = new Set(leftOut)
  const others = root.entries.filter(({ key }) => key !== 'name' && key !== 'version' && !isUserExtensionKey(key))
  const active = withValue({ ...root, entries: [nameEntry(name), ...others] }, 'services', (services) =>
    withEntries(services, (entries) => entries.filter(({ key }) => !inactive.has(serviceName(name, key)))),
  )
  return withValue(active, 'volumes', (volumes) =>
    withEntries(volumes, (entries) => entries.map((volume) => ({ ...volume, value: namedVolume(volume, name) }))),
  )
}

/** Backup scripts look up the name that a volume has in the engine. */
function namedVolume({ key, line, value }: SourceEntry, stack: string): SourceNode {
  if (entryOf(value, 'name') !== undefined || entryOf(value, 'external') !== undefined) return value
  return { kind: 'map', line, entries: [nameEntry(`${stack}_${key}`), ...(value.kind === 'map' ? value.entries : [])] }
}

function nameEntry(text: string): SourceEntry {
  return { key: 'name', line: 1, value: { kind: 'scalar', line: 1, value: text, text } }
}

function withEntries(source: SourceNode, change: (entries: readonly SourceEntry[]) => readonly SourceEntry[]): SourceNode {
  return source.kind === 'map' ? { ...source, entries: change(source.entries) } : source
}
