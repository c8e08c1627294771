/**
 * Merges parsed Compose files: a later file extends and overrides earlier ones. `dialect` selects the rules of `docker compose`
 * or those of `docker stack deploy` (Swarm). Where skein's result deliberately differs from Compose's, the value gets a caveat: a
 * warning that is shown if the value is used.
 */
import { posix } from 'node:path'
import type { StackMode } from '../../../../model/stacks/stack-mode.js'
import { withDependencyCaveats, withHostCaveats, withRepeatCaveats, withRepeatedItems } from './caveats.js'
import { entryOf, isNothing } from './source.js'
import type { SourceEntry, SourceMap, SourceNode } from './source-tree.js'

/** Lists that a later file replaces as a whole. */
const replacedWholeKeys: ReadonlySet<string> = new Set(['command', 'entrypoint', 'test', 'x-skein-pre-deploy', 'before'])
/**
 * Lists in which a later item replaces an earlier item with the same source or target. Each maps to the base directory of
 * relative targets.
 */
const mountDirByList = new Map([
  ['secrets', '/run/secrets'],
  ['configs', '/'],
])
/** For Compose, a later one of these wins even if it is empty. */
const commands: ReadonlySet<string> = new Set(['command', 'entrypoint', 'test'])
const publishedForm = /^(?:(.*):)?([\d-]+):[\d-]+(?:\/(\w+))?$/
/** A service's lists that may be written as their only item. */
const shortLists: ReadonlySet<string> = new Set(['dns', 'dns_search', 'tmpfs', 'env_file'])
/** Maps that may be written as lists of `KEY=VALUE` or of names. */
const keyValueKeys: ReadonlySet<string> = new Set([
  'environment',
  'labels',
  'annotations',
  'args',
  'sysctls',
  'extra_hosts',
  'networks',
  'depends_on',
])
/** Top-level sections in which, for Swarm, a later definition replaces an earlier one as a whole. */
const definitions: ReadonlySet<string> = new Set(['networks', 'volumes', 'secrets', 'configs'])

/** Merges two stack files. Swarm's merge is associative, except for a change of the log driver or of a mounted file. */
export function mergeStacks(base: SourceMap, over: SourceMap, dialect: StackMode): SourceMap {
  return mergeMaps(base, over, (key, first, second) => {
    if (isNothing(second)) return first
    if (first.kind !== 'map' || second.kind !== 'map') return second
    if (key !== 'services' && !definitions.has(key)) return second
    return mergeMaps(first, second, (_, earlier, later) =>
      dialect === 'swarm' && (key !== 'services' || isNothing(later)) ? later : mergeServices(earlier, later, dialect),
    )
  })
}

/** Merges two definitions of one service, or of a network, volume, secret or config. `extends` and `include` use this too. */
export function mergeServices(base: SourceNode, over: SourceNode, dialect: StackMode): SourceNode {
  if (isNothing(over)) return base
  if (base.kind !== 'map' || over.kind !== 'map') return over
  return mergeMaps(base, over, (key, first, second) => mergeSettings(key, first, second, dialect))
}

/**
 * Removes the entries tagged `!reset`. Call it after the last merge.
 *
 * To detect caveats, merged values remember what was overridden: lists in `replaced`, and key-value maps in `listed`. `endsFile`
 * drops that history, as Compose does at the end of each file.
 */
export function withoutResets(root: SourceMap, { endsFile = false } = {}): SourceMap {
  const done = new Map<SourceMap, SourceMap>() // an anchor is one object, however often it is used
  const settled = (value: SourceNode): SourceNode =>
    endsFile && value.kind === 'list' && value.replaced ? { ...value, replaced: [] } : value
  const visit = (source: SourceMap): SourceMap => {
    const before = done.get(source)
    if (before !== undefined) return before
    const remaining = source.entries.filter(({ merge }) => merge !== 'reset')
    const entries = remaining.map(({ key, line, value }) => ({
      key,
      line,
      value: value.kind === 'map' ? visit(value) : settled(value),
    }))
    const listed = endsFile && source.listed && [...new Map(source.listed.map((entry) => [entry.key, entry])).values()]
    const after = { ...source, entries, ...(listed && { listed }) }
    done.set(source, after)
    return after
  }
  return visit(root)
}

type Merge = (key: string, base: SourceNode, over: SourceNode) => SourceNode

function mergeMaps(base: SourceMap, over: SourceMap, merge: Merge): SourceMap {
  const merged = new Map(base.entries.map((entry) => [entry.key, entry]))
  for (const entry of over.entries) {
    const before = merged.get(entry.key)
    merged.set(entry.key, before === undefined ? entry : mergeEntries(before, entry, merge))
  }
  return { ...base, entries: [...merged.values()] }
}

function mergeEntries(base: SourceEntry, over: SourceEntry, merge: Merge): SourceEntry {
  // An entry's `merge` field holds its YAML tag, `!reset` or `!override`. Either discards the earlier value.
  if (over.merge !== undefined) return over
  // A reset must still hide the values of earlier files when a later file sets the key again.
  if (base.merge === 'reset') return isNothing(over.value) ? base : { ...over, merge: 'override' }
  return { ...over, value: merge(over.key, base.value, over.value), ...(base.merge !== undefined && { merge: base.merge }) }
}

/** These rules hold only for a service's own keys. A variable or a label may have the same name. */
function mergeSettings(key: string, base: SourceNode, over: SourceNode, dialect: StackMode): SourceNode {
  const merge = dialect === 'compose' ? mergeAsCompose : mergeAsSwarm
  if (shortLists.has(key) || (key === 'label_file' && dialect === 'compose')) return merge(key, asList(base), asList(over))
  if (key === 'depends_on') return withDependencyCaveats(merge(key, base, over), over)
  if (key === 'extra_hosts') return withHostCaveats(mergeAsSwarm(key, base, over), base)
  return key === 'logging' && changesDriver(base, over) ? over : merge(key, base, over)
}

function asList(value: SourceNode): SourceNode {
  return textOf(value) === undefined ? value : { kind: 'list', line: value.line, items: [value] }
}

/** The engine refuses a container with the options of another log driver. */
function changesDriver(base: SourceNode, over: SourceNode): boolean {
  const [first, second] = [base, over].map((logging) => textOf(entryOf(logging, 'driver')?.value))
  return first !== undefined && second !== undefined && first !== second
}

function mergeAsSwarm(key: string, base: SourceNode, over: SourceNode): SourceNode {
  if (isEmpty(over)) return base
  if (isEmpty(base) || replacedWholeKeys.has(key)) return over
  if (key === 'build' && base.kind !== over.kind) return mergeServices(asBuildMap(base), asBuildMap(over), 'swarm')
  if (keyValueKeys.has(key) && base.kind !== over.kind) {
    const [first, second] = [asMap(base), asMap(over)]
    return first === undefined || second === undefined ? over : mergeMaps(first, second, mergeAsSwarm)
  }
  if (base.kind === 'map' && over.kind === 'map') return mergeMaps(base, over, mergeAsSwarm)
  if (base.kind !== 'list' || over.kind !== 'list') return over
  if (keyValueKeys.has(key)) {
    const [first, second] = [asMap(base), asMap(over)]
    if (first !== undefined && second !== undefined) return mergeMaps(first, second, mergeAsSwarm)
  }
  const names = new Set(over.items.flatMap((item) => namesOf(key, item)))
  const remaining = base.items.filter((item) => !namesOf(key, item).some((name) => names.has(name)))
  return { ...base, items: [...remaining, ...over.items] }
}

/** @see Compose specification, "Merge and override" */
function mergeAsCompose(key: string, base: SourceNode, over: SourceNode): SourceNode {
  if (commands.has(key)) return over
  const [first, second] = keyValueKeys.has(key) ? [asMap(base), asMap(over)] : []
  if (first !== undefined && second !== undefined) {
    if (key === 'networks' || key === 'depends_on') return mergeMaps(first, second, (_, a, b) => mergeAsCompose('', a, b))
    // If the earlier value is a list, `!reset` on a single key has no effect.
    const later = base.kind === 'list' || first.listed ? withoutResets(second) : second
    return withRepeatCaveats(
      mergeMaps(first, later, (_, _earlier, last) => last),
      first,
      later,
    )
  }
  if (isEmpty(over)) return base
  if (replacedWholeKeys.has(key) || key === 'config') return over
  if (key === 'build' && base.kind !== over.kind) return mergeAsCompose(key, asBuildMap(base), asBuildMap(over))
  if (base.kind === 'map' && over.kind === 'map') return mergeMaps(base, over, mergeAsCompose)
  if (base.kind !== 'list' || over.kind !== 'list') return over
  // A later item takes the place of the one that it replaces.
  const items = new Map([...base.items, ...over.items].map((item) => [identityOf(key, item) ?? item, item]))
  return withRepeatedItems({ ...base, items: [...items.values()] }, base)
}

/** The key by which Compose detects duplicate list items. The parsers of ports and env files apply further rules of their own. */
function identityOf(list: string, item: SourceNode): string | undefined {
  const text = textOf(item)
  const [folder, source] = [mountDirByList.get(list), text ?? textAt(item, 'source')]
  if (folder !== undefined && source !== undefined) return posix.resolve(folder, textAt(item, 'target') ?? source)
  if (list === 'volumes' || list === 'devices')
    return text?.split(':').findLast((part) => part.startsWith('/')) ?? textAt(item, 'target') ?? source
  return list === 'env_file' ? undefined : text
}

/** `build: DIR` is short for `build: {context: DIR}`. */
function asBuildMap(value: SourceNode): SourceNode {
  const { line } = value
  return value.kind === 'scalar' ? { kind: 'map', line, entries: [{ key: 'context', line, value }] } : value
}

/** An empty value or an empty list does not override an earlier value. Only `!reset` clears it. */
function isEmpty(source: SourceNode): boolean {
  return isNothing(source) || (source.kind === 'list' && source.items.length === 0)
}

/** Converts `[A=1, B]` to `{A: 1, B: }`. Returns undefined for invalid input, which the field's reader reports later. */
export function asMap(source: SourceNode): SourceMap | undefined {
  if (source.kind === 'map') return source
  if (source.kind !== 'list') return undefined
  const entries = new Map<string, SourceEntry>()
  for (const item of source.items) {
    const text = textOf(item)
    const equals = text?.indexOf('=') ?? 0
    if (text === undefined || text === '' || equals === 0) return undefined
    const { line } = item
    const [key, rest] = equals < 0 ? [text, undefined] : [text.slice(0, equals), text.slice(equals + 1)]
    entries.set(key, { key, line, value: { kind: 'scalar', line, value: rest ?? null, text: rest ?? '' } })
  }
  return { kind: 'map', line: source.line, entries: [...entries.values()] }
}

/** For Swarm, an item of a list replaces the earlier file's items that share one of these names. */
function namesOf(list: string, item: SourceNode): readonly string[] {
  const text = textOf(item)
  const [folder, source] = [mountDirByList.get(list), text ?? textAt(item, 'source')]
  if (folder !== undefined && source !== undefined) return [source, posix.resolve(folder, textAt(item, 'target') ?? source)]
  if (list === 'ports') {
    const longForm = ['host_ip', 'published', 'protocol'].map((key) => textAt(item, key))
    const [address, published = '0', protocol = 'tcp'] = publishedForm.exec(text ?? '')?.slice(1) ?? longForm
    if (published !== '0') return [[address, published, protocol].join()]
  }
  return text === undefined ? [] : [text]
}

function textAt(item: SourceNode, key: string): string | undefined {
  const value = entryOf(item, key)?.value
  return value?.kind === 'scalar' && !isNothing(value) ? value.text : undefined
}

function textOf(item: SourceNode | undefined): string | undefined {
  return item?.kind === 'scalar' && typeof item.value === 'string' ? item.value : undefined
}
