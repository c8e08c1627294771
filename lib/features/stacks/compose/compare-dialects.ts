/**
 * Compares two "readings" of the same stack files: parsed by the rules of `docker stack deploy`, and by those of
 * `docker compose`. The differences become warnings, which never show a variable's value. Pure.
 */

import { isDeepStrictEqual } from 'node:util'
import { relative } from '../../../base/paths.js'
import type { Mount } from '../../../model/data/mount.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import type { Note } from '../../../model/stacks/note.js'
import { originFrom, type ParsedFiles } from './load-from.js'
import type { SettingRef } from './locations.js'
import { keyPathOf } from './service/check-spec.js'

export interface DialectDifference {
  readonly setting: SettingRef
  /** The name of the variable, or the target of the mount. */
  readonly key?: string
  readonly swarm: unknown
  readonly compose: unknown
}

type SettingValue = Pick<DialectDifference, 'setting' | 'key'> & { readonly value: unknown }

/** In all other lists the order means nothing. */
const orderedLists = /(?:command|entrypoint|args)$/

/** Both readings must have the same stack name. */
export function differencesOf(swarm: ParsedFiles, compose: ParsedFiles): readonly DialectDifference[] {
  const [first, second] = [settingsOfFiles(swarm), settingsOfFiles(compose)]
  const all = [...new Map([...first, ...second])].flatMap(([id, { value: _, ...entry }]) => {
    const values = { swarm: first.get(id)?.value, compose: second.get(id)?.value }
    return isDeepStrictEqual(values.swarm, values.compose) ? [] : { ...entry, ...values }
  })
  const lacking = new Set(all.filter(isWholeService).map(({ setting }) => setting.name))
  return all.filter((each) => isWholeService(each) || !lacking.has(each.setting.name))
}

/** Detects which reading the running services came from. A setting that they lack, or that matches neither, is no evidence. */
export function evidenceIn(
  running: readonly ServiceSpec[],
  differences: readonly DialectDifference[],
): 'swarm' | 'compose' | 'partly-compose' {
  const settings = byId(running.flatMap(settingsOfService))
  const found = differences.map((each) => {
    const { value } = settings.get(idOf(each)) ?? {}
    // A deploy pins the image.
    const unpinned = typeof value === 'string' && each.setting.path === 'task.image' ? value.replace(/@sha256:.*/, '') : value
    const is = (read: unknown): boolean => isDeepStrictEqual(read, value) || read === unpinned
    return { isSet: value !== undefined, isSwarm: is(each.swarm), isCompose: each.setting.kind === 'service' && is(each.compose) }
  })
  const evident = found.filter(({ isSet }) => isSet)
  if (evident.some(({ isSwarm }) => isSwarm) || !evident.some(({ isCompose }) => isCompose)) return 'swarm'
  return found.every(({ isCompose }) => isCompose) ? 'compose' : 'partly-compose'
}

/** One warning for each difference, and one for all variables of a service. @param shown The reading whose lines are named. */
export function differenceWarnings(
  differences: readonly DialectDifference[],
  { swarm, compose, shown }: Readonly<Record<'swarm' | 'compose' | 'shown', ParsedFiles>>,
): readonly Note[] {
  const origin = originFrom(shown)
  const groups = new Map<string, DialectDifference[]>()
  for (const each of differences) {
    const id = each.setting.path === 'task.env' ? each.setting.name : idOf(each)
    if (groups.get(id)?.push(each) === undefined) groups.set(id, [each])
  }
  const notes = [...groups.values()].map((group) => {
    const [first] = group as [DialectDifference]
    const { file, ...location } = origin.locationOf(first.setting)
    const reason = shown.named(first.setting.path === 'task.env' ? describeVariables(group) : describeDifference(first))
    return { ...location, why: `Compose ${reason}`, ...(file !== shown.named(shown.files[0] ?? '') && { file }) }
  })
  if (notes.length === 0 || isDeepStrictEqual(swarm.files, compose.files)) return notes
  const listed = ({ files }: ParsedFiles): string => files.map((file) => relative(origin.dir, file)).join(', ')
  return [{ path: '', line: 1, why: `Compose reads ${listed(compose)} instead of ${listed(swarm)}` }, ...notes]
}

function describeVariables(group: readonly DialectDifference[]): string {
  const named = (verb: string, test: (each: DialectDifference) => boolean): readonly string[] => {
    const names = group.filter(test).map(({ key }) => key)
    return names.length === 0 ? [] : [`${verb} ${names.join(', ')}`]
  }
  return [
    ...named('gives another value to', ({ swarm, compose }) => swarm !== undefined && compose !== undefined),
    ...named('also sets', ({ swarm }) => swarm === undefined),
    ...named('does not set', ({ compose }) => compose === undefined),
  ].join(', and ')
}

function describeDifference({ setting: { kind, name, path }, key, swarm, compose }: DialectDifference): string {
  if (path === 'task.mounts') {
    const [before, after] = [swarm, compose].map((mount) => describeMount(mount as Mount | undefined))
    return before === after ? `mounts ${after} at ${key} with other options` : `mounts ${after} at ${key} instead of ${before}`
  }
  if (path === 'task.image') return `runs ${String(compose ?? 'no image')} instead of ${String(swarm ?? 'none')}`
  if (path !== '') return `gives ${name} another value for ${kind === 'build' ? `build.${path}` : keyPathOf(path) || path}`
  if (swarm === undefined) return `also has the ${kind} ${name}`
  return compose === undefined ? `has no ${kind} ${name}` : `defines the ${kind} ${name} differently`
}

function describeMount(mount: Mount | undefined): string {
  if (mount === undefined) return 'nothing'
  return ('source' in mount && mount.source) || (mount.type === 'volume' ? 'an anonymous volume' : mount.type)
}

function isWholeService({ setting }: Pick<DialectDifference, 'setting'>): boolean {
  return setting.kind === 'service' && setting.path === ''
}

function settingsOfFiles({ services, builds, secrets, configs, networks }: ParsedFiles): ReadonlyMap<string, SettingValue> {
  const entireResource = (kind: SettingRef['kind'], name: string, value: unknown): SettingValue => ({
    setting: { kind, name, path: '' },
    value,
  })
  return byId([
    ...services.flatMap(settingsOfService),
    ...builds.flatMap(({ service, hasImage: _, ...build }) => settingValuesIn(build, { kind: 'build', name: service, path: '' })),
    ...secrets.map(({ name, labels, from }) => entireResource('secret', name, { labels, from })),
    ...configs.map(({ name, labels, from }) => entireResource('config', name, { labels, from })),
    ...networks.map((network) => entireResource('network', network.name, network)),
  ])
}

function settingsOfService({
  name,
  task: { env = {}, mounts = [], container = {}, ...task },
  ...spec
}: ServiceSpec): readonly SettingValue[] {
  const at = (path: string): SettingRef => ({ kind: 'service', name, path })
  return [
    { setting: at(''), value: true },
    ...Object.entries(env).map(([key, value]) => ({ setting: at('task.env'), key, value })),
    ...mounts.map((value) => ({ setting: at('task.mounts'), key: value.target, value })),
    ...settingValuesIn(task, at('task.')),
    ...settingValuesIn(container, at('task.container.')),
    ...settingValuesIn(spec, at('')),
  ]
}

function settingValuesIn(part: object, setting: SettingRef): readonly SettingValue[] {
  return Object.entries(part).flatMap(([key, value]: [string, unknown]) => {
    const isSet = Array.isArray(value) && !orderedLists.test(key)
    const text = (item: unknown): string => JSON.stringify(item)
    return { setting: { ...setting, path: setting.path + key }, value: isSet ? [...new Set(value.map(text))].sort() : value }
  })
}

function byId(settings: readonly SettingValue[]): ReadonlyMap<string, SettingValue> {
  return new Map(settings.map((entry) => [idOf(entry), entry]))
}

function idOf({ setting: { kind, name, path }, key }: Pick<DialectDifference, 'setting' | 'key'>): string {
  return [kind, name, path, key].join(' ')
}
