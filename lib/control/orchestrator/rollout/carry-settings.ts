/**
 * Builds the spec for a rollback. Some settings that were changed since the earlier version, such as routes, must survive the
 * rollback, so they are copied into that version's spec one by one.
 */
import { isDeepStrictEqual } from 'node:util'
import type { ServiceSpec } from '../../../model/spec/service.js'
import { fieldOf, itemsOf, type SettingItem } from '../../../model/spec/spec-settings.js'
import type { LastingChange } from '../../../model/tasks/rollout.js'

/**
 * `path` names the setting as field, item and option, such as `['routes', 'example.com/', 'allow']`. With `madeVersion`, the
 * change added or removed ports of the tasks, and so began a version of its own.
 */
export interface CarriedSetting extends LastingChange {
  /** The spec that has the setting's value. */
  readonly from: ServiceSpec
}

/** For each list whose items lead to a port of the task, the option that names that port. */
const targetOptions: Readonly<Record<string, string>> = { routes: 'port', ports: 'target' }

/** @param changes Oldest first. */
export function carrySettings(source: ServiceSpec, changes: readonly CarriedSetting[]): ServiceSpec {
  let spec = source
  for (const from of new Set(changes.map((change) => change.from))) {
    const own = changes.filter((change) => change.from === from)
    const targets = earlierTargets(spec, from, changes)
    for (const field of new Set(own.map(({ path: [field = ''] }) => field))) {
      const paths = own.flatMap(({ path }) => (path[0] === field ? [path.slice(1)] : []))
      const needsEntireField = (field === 'backup' || field === 'preDeploy') && spec[field] === undefined
      const isEntireField = needsEntireField || paths.some((path) => path.length === 0)
      spec = withKey(spec, field, isEntireField ? fieldOf(from, field) : mergedField({ spec, from, targets }, field, paths))
    }
  }
  return spec
}

interface Merge {
  readonly spec: ServiceSpec
  readonly from: ServiceSpec
  readonly targets: ReadonlyMap<unknown, unknown>
}

function mergedField({ spec, from, targets }: Merge, field: string, paths: readonly (readonly string[])[]): unknown {
  const [items, later] = [itemsOf(spec, field), itemsOf(from, field)]
  const target = targetOptions[field]
  for (const [key = '', option] of paths) {
    const [old, item] = [items.get(key), later.get(key)] as readonly (SettingItem | undefined)[]
    if (item === undefined) items.delete(key)
    else if (option !== undefined && old !== undefined) items.set(key, withKey(old, option, item[option]))
    else items.set(key, target && targets.has(item[target]) ? withKey(item, target, targets.get(item[target])) : item)
  }
  const entries = field === 'ports' ? inOrderOf(spec, items) : [...items]
  // Keep the user's spelling where possible, so that the next deploy finds no difference.
  const same = [spec, from].find((each) =>
    field === 'ports' ? isDeepStrictEqual([...itemsOf(each, field)], entries) : isDeepStrictEqual(itemsOf(each, field), items),
  )
  if (same !== undefined) return fieldOf(same, field)
  if (items.size === 0) return undefined
  return target || field === 'dependsOn' ? entries.map(([, item]) => item) : Object.fromEntries(entries)
}

/** A port that is published under another number keeps its position, because the first port is the default of routes and checks. */
function inOrderOf(spec: ServiceSpec, ports: ReadonlyMap<string, unknown>): readonly (readonly [string, unknown])[] {
  const old = [...itemsOf(spec, 'ports')]
  const positions = new Map<unknown, number>(
    old.map(([key, port], index) => [ports.has(key) ? key : (port as SettingItem).target, index]),
  )
  const positionOf = ([key, port]: [string, unknown]): number =>
    positions.get(key) ?? positions.get((port as SettingItem).target) ?? old.length
  return [...ports].sort((a, b) => positionOf(a) - positionOf(b))
}

/** If a later version changed the ports on which the task listens, maps each new port to the one that `spec` uses. */
function earlierTargets(spec: ServiceSpec, from: ServiceSpec, changes: readonly CarriedSetting[]): ReadonlyMap<unknown, unknown> {
  const pairs = Object.entries(targetOptions).flatMap(([field, option]) => {
    const apart = new Set(changes.flatMap(({ path, madeVersion }) => (madeVersion && path[0] === field ? [path[1]] : [])))
    const targetsOf = (each: ServiceSpec) =>
      new Set([...itemsOf(each, field)].flatMap(([key, item]) => (apart.has(key) ? [] : [(item as SettingItem)[option]])))
    const [before, after] = [targetsOf(spec), targetsOf(from)]
    const [gone, come] = [[...before].filter((each) => !after.has(each)), [...after].filter((each) => !before.has(each))]
    // A route that was pointed at another port of the earlier version shows no move.
    const known = new Set(
      [...itemsOf(spec, 'ports').values()].flatMap((port) => [(port as SettingItem).name, (port as SettingItem).target]),
    )
    const moves = gone.length === come.length ? come.map((each, index) => [each, gone[index]] as const) : []
    return moves.filter(([each]) => !known.has(each))
  })
  return new Map(pairs)
}

/** Undefined removes the key. */
function withKey<T extends object>(object: T, key: string, value: unknown): T {
  return Object.fromEntries(Object.entries({ ...object, [key]: value }).filter(([, each]) => each !== undefined)) as T
}
