/**
 * Applies the flags of `skein service create` and `update` to a service spec. A setting describes one flag, and the path in the
 * spec that it sets. No I/O happens here.
 */
import { isDeepStrictEqual } from 'node:util'
import { SkeinError } from '../../../base/errors.js'
import { isContainer } from '../../../model/nodes/driver-abilities.js'
import { modeName } from '../../../model/spec/mode.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import { forProcess } from './payload-flag.js'
import { isKeyed, type ListSetting, type ValueSetting } from './setting.js'

export type SettingChange =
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
export function changeSpec(spec: ServiceSpec, changes: readonly SettingChange[]): ServiceSpec {
  const inOrder = [...changes].sort((a, b) => Number(b.type === 'remove') - Number(a.type === 'remove'))
  const flagged = inOrder.reduce<ServiceSpec>(applyChange, spec)
  const lacksMin = flagged.autoscale !== undefined && flagged.autoscale.min === undefined
  const changed = lacksMin ? withValueAt(flagged, ['autoscale', 'min'], 1) : flagged
  return isContainer(changed.task) ? asContainer(changed) : asProcess(changed)
}

/** The items to remove that the spec does not have, such as `env A`. They are most likely typos. */
export function missingNames(spec: ServiceSpec, changes: readonly SettingChange[]): readonly string[] {
  return changes.flatMap((change) => {
    // Skip pairs such as `--cap-add` and `--cap-drop`, where adding to one list implies a removal from its `opposite`.
    if (change.type !== 'remove' || change.setting.opposite !== undefined) return []
    const { setting, names } = change
    const present = new Set(itemsOf(spec, setting).map(setting.nameOf))
    return names.filter((name) => !present.has(name)).map((name) => `${setting.flag} ${name}`)
  })
}

/** The items of a list or the pairs of a map. Returns the defaults if the spec has none. */
export function itemsOf(spec: ServiceSpec, { kind, path, fallback = [], expand }: ListSetting): readonly unknown[] {
  const value = valueAt(spec, path)
  const items = kind === 'map' ? Object.entries((value ?? {}) as object) : ((value ?? []) as readonly unknown[])
  if (items.length === 0) return fallback
  return expand === undefined ? items : items.flatMap(expand)
}

export function valueAt(spec: ServiceSpec, path: readonly string[]): unknown {
  return path.reduce<unknown>((at, key) => (at as Readonly<Record<string, unknown>> | undefined)?.[key], spec)
}

function applyChange(spec: ServiceSpec, change: SettingChange): ServiceSpec {
  if (change.type === 'set') return withSetting(spec, change.setting, change.value)
  const { setting } = change
  if (change.type === 'list') return withItemsAt(spec, setting, change.items)
  const before = itemsOf(spec, setting)
  const after = change.type === 'remove' ? without(before, change) : withItems(before, change)
  // Keep the spec as it was written if the items do not change.
  return isDeepStrictEqual(before, after) ? spec : withItemsAt(spec, setting, after)
}

/**
 * Sets or unsets one value. Setting it first removes the conflicting paths in `clears`. Unsetting it removes the whole path in
 * `removes`, if the setting has one.
 */
function withSetting(spec: ServiceSpec, setting: ValueSetting, value: unknown): ServiceSpec {
  const { path, clears = [] } = setting
  if (path[0] === 'mode') return withValueAt(spec, pathInMode(spec, setting), value)
  if (value === undefined && setting.removes !== undefined) return withValueAt(spec, setting.removes.split('.'), undefined)
  const cleared = value === undefined ? [] : clears
  return withValueAt(
    cleared.reduce((rest, other) => withValueAt(rest, other.split('.'), undefined), spec),
    path,
    value,
  )
}

/** As in Docker, `--replicas` of a job is its number of completions. @throws {SkeinError} ERR_SKEIN_INVALID_OPTION */
function pathInMode({ name, mode }: ServiceSpec, { flag, path }: ValueSetting): readonly string[] {
  const kind = modeName(mode)
  if (kind === 'replicated-job') return flag === 'replicas' ? ['mode', 'job', 'completions'] : path
  if (
    (kind === 'replicated' && flag === 'replicas') ||
    (kind === 'global-job' && (path[1] === 'schedule' || path[1] === 'deadlineMs' || path[1] === 'skipOnRollback'))
  )
    return path
  throw new SkeinError('ERR_SKEIN_INVALID_OPTION', `--${flag} does not apply to ${name}, whose mode is ${kind}`, { option: flag })
}

/** For a task that runs as a plain process, rejects secrets and configs with an owner or a mode that it cannot have. */
function asProcess(spec: ServiceSpec): ServiceSpec {
  const { secrets, configs } = spec.task
  const uses = { ...(secrets && { secrets: secrets.map(forProcess) }), ...(configs && { configs: configs.map(forProcess) }) }
  return { ...spec, task: { ...spec.task, ...uses } }
}

/** Reads `--network host` as Docker does, and drops the aliases in networks that the task has left. */
function asContainer(spec: ServiceSpec): ServiceSpec {
  const { networks = ['default'], container } = spec.task
  if (isDeepStrictEqual(networks, ['host']))
    return asContainer(
      withValueAt(withValueAt(spec, ['task', 'networks'], undefined), ['task', 'container', 'networkMode'], 'host'),
    )
  const left = Object.keys(container?.aliases ?? {}).filter((name) => !networks.includes(name))
  return left.reduce((rest, name) => withValueAt(rest, ['task', 'container', 'aliases', name], undefined), spec)
}

function withItemsAt(spec: ServiceSpec, { kind, path }: ListSetting, items: readonly unknown[]): ServiceSpec {
  if (items.length === 0) return withValueAt(spec, path, undefined)
  return withValueAt(spec, path, kind === 'map' ? Object.fromEntries(items as readonly [string, unknown][]) : items)
}

function without(items: readonly unknown[], { setting, names }: Extract<SettingChange, { type: 'remove' }>): readonly unknown[] {
  const removed = new Set(names)
  return items.filter((item) => !removed.has(setting.nameOf(item)))
}

/** Adds items. An existing map key keeps its position and takes the new value. An existing list item is left unchanged. */
function withItems(before: readonly unknown[], { setting, items }: Extract<SettingChange, { type: 'add' }>): readonly unknown[] {
  const identityOf = isKeyed(setting) ? setting.nameOf : setting.show
  const all = new Map(before.map((item) => [identityOf(item), item]))
  for (const item of items) {
    const identity = identityOf(item)
    if (isKeyed(setting) || !all.has(identity)) all.set(identity, item)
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
