/**
 * Finds the settings that differ between two service specs. A setting is a part of the spec that can change on its own without
 * starting a new spec version, such as one route, port or label. Managers record the settings' paths while applying the Raft log,
 * so their format may change only with a new feature level that all managers support.
 */
import { isDeepStrictEqual } from 'node:util'
import { routeKey } from '../traffic/http-route.js'
import type { Port } from '../traffic/port.js'
import { parsePorts } from '../traffic/short-ports.js'
import type { ServiceSpec } from './service.js'

/** A field, then the key of an item, then an option of a route or port: `['routes', 'example.com/', 'allow']`. */
export type SettingPath = readonly string[]
export type SettingItem = Readonly<Record<string, unknown>>

/** These fields belong to a spec version, so they are not settings. Nor are `update.canary`, and `placement` except `rebalance`. */
const versionFields = ['name', 'note', 'task', 'restart']
/** Each item or key of these fields is a setting of its own. */
const dividedFields = ['routes', 'ports', 'dependsOn', 'labels', 'update', 'rollback', 'placement', 'backup', 'preDeploy']

export function fieldOf(spec: ServiceSpec, field: string): unknown {
  return spec[field as keyof ServiceSpec]
}

/** The items of a divided field, by key. */
export function itemsOf(spec: ServiceSpec, field: string): Map<string, unknown> {
  if (field === 'routes') return new Map(spec.routes?.map((route) => [routeKey(route), route]))
  if (field === 'dependsOn') return new Map(spec.dependsOn?.map((each) => [typeof each === 'string' ? each : each.service, each]))
  return field === 'ports' ? portsOf(spec) : new Map(Object.entries(fieldOf(spec, field) ?? {}))
}

export function changedSettings(was: ServiceSpec, now: ServiceSpec): readonly SettingPath[] {
  return differingKeys(was, now).flatMap((field): readonly SettingPath[] => {
    if (versionFields.includes(field)) return []
    // These two have a required key, so they come and go as a whole.
    const isEntireField = ['backup', 'preDeploy'].includes(field) && !(fieldOf(was, field) && fieldOf(now, field))
    if (isEntireField || !dividedFields.includes(field)) return [[field]]
    const [before, after] = [itemsOf(was, field), itemsOf(now, field)]
    return differingKeys(Object.fromEntries(before), Object.fromEntries(after)).flatMap((key) => {
      if (field === 'placement' ? key !== 'rebalance' : field === 'update' && key === 'canary') return []
      const [old, next] = [before.get(key), after.get(key)]
      const hasOptions = (field === 'routes' || field === 'ports') && old && next
      return hasOptions ? differingKeys(old, next).map((option) => [field, key, option]) : [[field, key]]
    })
  })
}

/** True if the specs have the same task template, placement and restart policy. */
export function haveSameTemplate(one: ServiceSpec, other: ServiceSpec): boolean {
  const templateOf = ({ task, placement, restart = {} }: ServiceSpec) => [task, { ...placement, rebalance: false }, restart]
  return isDeepStrictEqual(templateOf(one), templateOf(other))
}

/** In the order of the objects' own keys. */
export function differingKeys(was: object, now: object): readonly string[] {
  return Object.keys({ ...was, ...now }).filter((key) => !isDeepStrictEqual((was as SettingItem)[key], (now as SettingItem)[key]))
}

/** Short forms are expanded and defaults omitted, so that a different notation does not count as a change. */
function portsOf({ ports = [] }: ServiceSpec): Map<string, Port> {
  const found = new Map<string, Port>()
  const counts = new Map<string, number>()
  for (const { protocol = 'tcp', mode, ...port } of ports.flatMap((each) =>
    typeof each === 'object' ? each : parsePorts(each),
  )) {
    const key = `${port.name ?? (port.published || `:${port.target ?? ''}`)}/${protocol}`
    const count = (counts.get(key) ?? 0) + 1
    counts.set(key, count)
    found.set(`${key}/${count}`, { ...port, ...(protocol !== 'tcp' && { protocol }), ...(mode === 'host' && { mode }) })
  }
  return found
}
