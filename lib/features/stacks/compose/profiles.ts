/** Decides which services of a Compose file are active, according to their `profiles`. */
import { pathTo } from '../../../model/validate.js'
import { emptyDiagnostics } from './diagnostics.js'
import { readFlag, readTexts } from './fields.js'
import type { ParseContext } from './parse-context.js'
import { serviceName } from './service/service.js'
import { asMap } from './source/merge.js'
import { entryOf, isNothing } from './source/source.js'
import type { SourceEntry, SourceNode } from './source/source-tree.js'

/**
 * The keys of the services whose `profiles` are all inactive. As in Compose, COMPOSE_PROFILES activates profiles, and so does
 * naming a service.
 * @param enable Names in the file or in the cluster.
 */
export function inactiveAmong(
  services: readonly SourceEntry[],
  { stack, enable = [] }: { readonly stack: string; readonly enable?: readonly string[] | undefined },
  { variables, diagnostics }: Pick<ParseContext, 'variables' | 'diagnostics'>,
): ReadonlySet<string> {
  const needed = withDependencies(
    services.filter(({ key }) => enable.includes(key) || enable.includes(serviceName(stack, key))),
    services,
  )
  const optional = services.flatMap((service) => {
    const declared = entryOf(service.value, 'profiles')
    if (declared === undefined || isNothing(declared.value)) return []
    const at = { path: pathTo(pathTo('services', service.key), 'profiles'), line: declared.line, source: declared.value }
    const profiles = readTexts(at, diagnostics) ?? []
    return profiles.length === 0 ? [] : { service, profiles, at }
  })
  const listed = optional[0] && variables.valueOf('COMPOSE_PROFILES', optional[0].at, diagnostics)
  const active = new Set([
    ...(listed ?? '').split(',').map((each) => each.trim()),
    ...optional.flatMap(({ service, profiles }) => (needed.has(service) ? profiles : [])),
  ])
  const inactive = optional.filter(({ profiles }) => !active.has('*') && !profiles.some((each) => active.has(each)))
  return new Set(inactive.map(({ service }) => service.key))
}

function withDependencies(named: readonly SourceEntry[], services: readonly SourceEntry[]): ReadonlySet<SourceEntry> {
  const byKey = new Map(services.map((service) => [service.key, service]))
  const found = new Set(named)
  for (const { value } of found) {
    const dependencies = entryOf(value, 'depends_on')
    for (const { key, value: options } of (dependencies && asMap(dependencies.value)?.entries) ?? []) {
      const other = byKey.get(key)
      if (other !== undefined && isRequired(options)) found.add(other)
    }
  }
  return found
}

/** The reader of `depends_on` reports an invalid value. */
function isRequired(options: SourceNode): boolean {
  const declared = entryOf(options, 'required')
  return (
    declared === undefined || readFlag({ path: '', line: declared.line, source: declared.value }, emptyDiagnostics()) !== false
  )
}
