/** Applies the changes requested by flags to a spec. Pure. */
import { isDeepStrictEqual } from 'node:util'
import type { ServiceSpec } from '../../model/service.js'
import type { ListSetting, ValueSetting } from './settings.js'

export type Change =
  /** `undefined` puts the setting back to its default. */
  | { readonly type: 'set'; readonly setting: ValueSetting; readonly value: unknown }
  /** Replaces the whole list. */
  | { readonly type: 'list'; readonly setting: ListSetting; readonly items: readonly unknown[] }
  | { readonly type: 'add'; readonly setting: ListSetting; readonly items: readonly unknown[] }
  | { readonly type: 'remove'; readonly setting: ListSetting; readonly names: readonly string[] }

/**
 * Returns a copy of `spec` with the changes applied. Removals come first, as in Docker: `--secret-rm a --secret-add
 * source=b,target=a` replaces one secret with the other.
 */
export function changeSpec(spec: ServiceSpec, changes: readonly Change[]): ServiceSpec {
  const inOrder = [...changes].sort((a, b) => Number(b.type === 'remove') - Number(a.type === 'remove'))
  return inOrder.reduce<ServiceSpec>(applyChange, spec)
}

/** The items to remove that the spec does not have, such as `env A`. They are most likely typos. */
export function missingNames(spec: ServiceSpec, changes: readonly Change[]): readonly string[] {
  return changes.flatMap((change) => {
    if (change.type !== 'remove') return []
    const { setting, names } = change
    const present = new Set(itemsOf(spec, setting).map(setting.nameOf))
    return names.filter((name) => !present.has(name)).map((name) => `${setting.flag} ${name}`)
  })
}

/** The items of a list or the pairs of a map. Returns the defaults if the spec has none. */
export function itemsOf(spec: ServiceSpec, { kind, path, fallback = [] }: ListSetting): readonly unknown[] {
  const value = valueAt(spec, path)
  const items = kind === 'map' ? Object.entries((value ?? {}) as object) : ((value ?? []) as readonly unknown[])
  return items.length === 0 ? fallback : items
}

export function valueAt(spec: ServiceSpec, path: readonly string[]): unknown {
  return path.reduce<unknown>((at, key) => (at as Readonly<Record<string, unknown>> | undefined)?.[key], spec)
}

function applyChange(spec: ServiceSpec, change: Change): ServiceSpec {
  if (change.type === 'set') return withValueAt(spec, change.setting.path, change.value)
  const { setting } = change
  if (change.type === 'list') return withItemsAt(spec, setting, change.items)
  const before = itemsOf(spec, setting)
  const after = change.type === 'remove' ? without(before, change) : withItems(before, change)
  // Keep the spec as it was written if the items do not change.
  return isDeepStrictEqual(before, after) ? spec : withItemsAt(spec, setting, after)
}

function withItemsAt(spec: ServiceSpec, { kind, path }: ListSetting, items: readonly unknown[]): ServiceSpec {
  if (items.length === 0) return withValueAt(spec, path, undefined)
  return withValueAt(spec, path, kind === 'map' ? Object.fromEntries(items as readonly [string, unknown][]) : items)
}

function without(items: readonly unknown[], { setting, names }: Extract<Change, { type: 'remove' }>): readonly unknown[] {
  const removed = new Set(names)
  return items.filter((item) => !removed.has(setting.nameOf(item)))
}

/** Adds items. An existing map key keeps its position and takes the new value. An existing list item is left unchanged. */
function withItems(before: readonly unknown[], { setting, items }: Extract<Change, { type: 'add' }>): readonly unknown[] {
  const identityOf = setting.kind === 'map' ? setting.nameOf : setting.show
  const all = new Map(before.map((item) => [identityOf(item), item]))
  for (const item of items) {
    const identity = identityOf(item)
    if (setting.kind === 'map' || !all.has(identity)) all.set(identity, item)
  }
  return [...all.values()]
}

/** A copy with another value at the path; objects that a removal leaves empty go too, but never the task. */
function withValueAt(spec: ServiceSpec, path: readonly string[], value: unknown): ServiceSpec {
  const set = (at: unknown, [key, ...rest]: readonly string[]): object | undefined => {
    const { [key as string]: old, ...others } = (at ?? {}) as Readonly<Record<string, unknown>>
    const next = rest.length === 0 ? value : set(old, rest)
    if (next !== undefined) return { ...others, [key as string]: next }
    return Object.keys(others).length === 0 ? undefined : others
  }
  return set(spec, path) as ServiceSpec // a spec has a name: it is never left empty
}
