/**
 * When Compose files are merged, Docker Compose sometimes gives a result that the author probably did not intend. skein then
 * keeps its own result, and attaches a warning (a "caveat") to the value. The caveat follows the value through later merges, so
 * only values that end up being used produce a warning.
 *
 * `base` is the earlier value, `over` the overriding one, and `merged` skein's result.
 */
import { pathTo } from '../../../../model/validate.js'
import { type Diagnostics, warnAt } from '../diagnostics.js'
import type { YamlField } from '../fields.js'
import { isNothing } from './source.js'
import type { SourceEntry, SourceList, SourceMap, SourceNode } from './source-tree.js'

/** The maps in which values can have a caveat. Elsewhere a number is read as a number. */
const textMaps =
  /^\.(?:environment|extra_hosts|sysctls|annotations|driver_opts|logging\.options|build\.args|(?:build\.|deploy\.)?labels)$/
/** The key paths through which `warnOfCaveats` descends. The empty path is the definition itself. */
const parents = /^(?:|\.build|\.deploy|\.logging|\.depends_on)$/
const repeatCaveat = 'skein uses this value, and Compose an inherited one, because this one repeats a value that was overridden'
const dependencyDefaults: Readonly<Record<string, string>> = { condition: 'service_started', required: 'true' }

/** For Compose, naming a dependency again in a list resets its options. */
export function withDependencyCaveats(merged: SourceNode, over: SourceNode): SourceNode {
  if (over.kind !== 'list') return merged
  const named = new Set(over.items.map(scalarText))
  return mapEntries(merged, ({ key: service, value: options }) =>
    mapEntries(options, ({ key, value }) => {
      const reset = named.has(service) && Object.hasOwn(dependencyDefaults, key) ? dependencyDefaults[key] : undefined
      if (reset === undefined || value.kind !== 'scalar' || value.text.toLowerCase() === reset) return value
      return {
        ...value,
        caveat: `skein keeps this, and Compose resets it to ${reset}, because a later list names ${service} again`,
      }
    }),
  )
}

/** For Compose, a later address of a host is added to the earlier ones. */
export function withHostCaveats(merged: SourceNode, base: SourceNode): SourceNode {
  const earlier = new Map(base.kind === 'map' ? base.entries.map(({ key, value }) => [key, value]) : listedHosts(base))
  const caveat = 'skein keeps only the later address of this host, and Compose also keeps the earlier one'
  return mapEntries(merged, ({ key, value }) => {
    const before = earlier.get(key)
    const retained = itemsOf(value).map(scalarText)
    const isLost = (address: SourceNode) =>
      address.kind === 'scalar' && (address.caveat === caveat || !retained.includes(address.text))
    if (before === undefined || !itemsOf(before).some(isLost)) return value
    const marked = (address: SourceNode): SourceNode => (address.kind === 'scalar' ? { ...address, caveat } : address)
    return value.kind === 'list' ? { ...value, items: value.items.map(marked) } : marked(value)
  })
}

/**
 * Compose ignores a `KEY=VALUE` pair that it has seen before, even if another value has overridden that pair since. `listed`
 * reproduces Compose's list of pairs, including overridden ones. A value gets a caveat if the last pair for its key differs from
 * skein's result.
 */
export function withRepeatCaveats(merged: SourceMap, base: SourceMap, over: SourceMap): SourceMap {
  const textOf = ({ key, value }: SourceEntry): string => (isNothing(value) ? key : `${key}=${scalarText(value)}`)
  // Keys tagged `!reset` or `!override`, which discard the earlier pairs.
  const tagged = new Set(over.entries.flatMap(({ key, merge }) => (merge === undefined ? [] : key)))
  const earlier = (base.listed ?? base.entries).filter(({ key }) => !tagged.has(key))
  const known = new Set(earlier.map(textOf))
  const listed = [
    ...earlier,
    ...(over.listed ?? over.entries).filter((entry) => entry.merge !== 'reset' && !known.has(textOf(entry))),
  ]
  const last = new Map(listed.map((entry) => [entry.key, textOf(entry)]))
  const entries = merged.entries.map((entry) =>
    entry.value.kind !== 'scalar' || last.get(entry.key) === textOf(entry)
      ? entry
      : { ...entry, value: { ...entry.value, caveat: repeatCaveat } },
  )
  return { ...merged, entries, listed }
}

/**
 * Compose likewise ignores a repeated mount or device that was overridden in between. `replaced` accumulates the overridden
 * items, and an item that matches one of them is marked `isRepeated`.
 */
export function withRepeatedItems(merged: SourceList, base: SourceList): SourceList {
  const [earlier, retained] = [new Set(base.replaced?.map(scalarText)), new Set(merged.items.map(scalarText))]
  const items = merged.items.map((item) =>
    item.kind === 'scalar' && earlier.has(item.text) ? { ...item, isRepeated: true } : item,
  )
  return {
    ...merged,
    items,
    replaced: [...(base.replaced ?? []), ...base.items.filter((item) => !retained.has(scalarText(item)))],
  }
}

/** Warns of the caveats in a service or another definition. */
export function warnOfCaveats({ path, source }: Pick<YamlField, 'path' | 'source'>, diagnostics: Diagnostics, keys = ''): void {
  if (source.kind !== 'map') return
  for (const { key, line, value } of source.entries) {
    const at = { path: pathTo(path, key), line, source: value }
    if (value.kind === 'list' && value.items.some((item) => item.kind === 'scalar' && item.isRepeated))
      warnAt(at, repeatCaveat, diagnostics)
    else if (parents.test(keys)) warnOfCaveats(at, diagnostics, `${keys}.${key}`)
    else if (textMaps.test(keys) || (keys.startsWith('.depends_on.') && value.kind === 'scalar')) {
      const [caveat] = (value.kind === 'list' ? value.items : [value]).flatMap(
        (item) => (item.kind === 'scalar' && item.caveat) || [],
      )
      if (caveat !== undefined) warnAt(at, caveat, diagnostics)
    }
  }
}

function listedHosts(list: SourceNode): readonly (readonly [string, SourceNode])[] {
  return itemsOf(list).flatMap((item) => {
    const [host = '', text] = scalarText(item)?.split('=') ?? []
    return text === undefined ? [] : [[host, { kind: 'scalar', line: item.line, value: text, text }] as const]
  })
}

function mapEntries(source: SourceNode, change: (entry: SourceEntry) => SourceNode): SourceNode {
  return source.kind === 'map'
    ? { ...source, entries: source.entries.map((entry) => ({ ...entry, value: change(entry) })) }
    : source
}

function itemsOf(source: SourceNode): readonly SourceNode[] {
  if (source.kind === 'list') return source.items
  return isNothing(source) ? [] : [source]
}

function scalarText(source: SourceNode): string | undefined {
  return source.kind === 'scalar' ? source.text : undefined
}
