/** What the cluster's admin sets for a namespace, and how a change is checked and applied. Pure. */

import { bytesFrom, cpus, priority } from '../spec/spec-values.js'
import {
  anything,
  checkSchema,
  flag,
  integerInRange,
  invalidSpecError,
  listOf,
  nullable,
  number,
  object,
  oneOf,
  optional,
  plainData,
  type Schema,
  text,
} from '../validate.js'
import { grantedHostForm, readPortRange } from './grants.js'
import type { Quota, QuotaUse } from './quota.js'
import { type SettingGroup, settingGroups } from './tenant.js'

/** The resources of a task whose spec leaves them out. */
export interface ResourceDefaults {
  /** CPUs to reserve. Default under a quota for CPUs: 0.1. */
  readonly reserveCpus?: number
  /** Memory to reserve. Default under a quota for memory: 128 MiB. */
  readonly reserveMemoryBytes?: number
  /** The most CPUs. Default: 1 under the quota `limitCpus`, or else the quota `cpus`. */
  readonly limitCpus?: number
  /** The most memory. Default: 512 MiB under the quota `limitMemoryBytes`, or else the quota `memoryBytes`. */
  readonly limitMemoryBytes?: number
  /** The most processes and threads of a container. */
  readonly limitPids?: number
}

/** What a namespace may use, and the resources that its tasks get by default. */
export interface NamespaceSettings {
  /** The most that the namespace may use. */
  readonly quota?: Quota
  /** Reservations and limits for tasks that set none. */
  readonly defaults?: ResourceDefaults
  /** The groups of closed settings that the namespace may use. Default: none. */
  readonly allow?: readonly SettingGroup[]
  /** The host names for its routes, each exact or like `*.example.com`. Default: none. */
  readonly hosts?: readonly string[]
  /** The ports that it may publish, each like `8080` or `8000-8099`. Default: none. */
  readonly ports?: readonly string[]
  /** The highest `priority` of its services. Default 0. */
  readonly priorityMax?: number
  /** Its part of a full cluster, relative to other namespaces. Default 1, which is also the weight of `default`. */
  readonly weight?: number
  /** Keeps its containers and builds from reaching a cloud's metadata service. A new namespace gets true. */
  readonly blockMetadata?: boolean
}

/** New values for some settings of a namespace. Null removes a quota or a default. */
export interface SettingsChange extends Omit<NamespaceSettings, 'quota' | 'defaults' | 'ports'> {
  /** Added to the quotas. Null restores a quota's default. */
  readonly quota?: { readonly [Name in keyof Quota]?: number | null }
  /** Added to the defaults. Null removes a default. */
  readonly defaults?: { readonly [Name in keyof ResourceDefaults]?: number | null }
  /** The ports that it may publish, each like `8080` or `'8000-8099'`. */
  readonly ports?: readonly (string | number)[]
}

/** Every grant is compared with those of all other namespaces. */
const hostsMax = 1_000
const rangesMax = 100

const amounts: Readonly<Record<QuotaUse['unit'], Schema>> = {
  count: integerInRange(0, Number.MAX_SAFE_INTEGER, 'a count'),
  bytes: bytesFrom(0),
  cpus: number(0, 1_000_000, 'CPUs, 1 is one core'),
}

const removable = (schemas: readonly (readonly [string, Schema])[]) =>
  optional(object(Object.fromEntries(schemas.map(([name, schema]) => [name, optional(nullable(schema))]))))

const defaults: Readonly<Record<keyof ResourceDefaults, Schema>> = {
  reserveCpus: cpus,
  reserveMemoryBytes: bytesFrom(1),
  limitCpus: cpus,
  limitMemoryBytes: bytesFrom(4 * 1024 * 1024),
  limitPids: integerInRange(1, 2 ** 22, 'processes and threads'),
}

/**
 * Validates a change, and normalises and deduplicates its lists.
 * @param quotas The known quotas by name.
 * @throws {SkeinError} ERR_SKEIN_INVALID_SPEC
 */
export function checkSettings(input: unknown, quotas: Readonly<Record<string, Pick<QuotaUse, 'unit'>>>): SettingsChange {
  const schema = object({
    quota: removable(Object.entries(quotas).map(([name, { unit }]) => [name, amounts[unit]])),
    defaults: removable(Object.entries(defaults)),
    allow: optional(listOf(oneOf(settingGroups), 64, 'groups of settings')),
    hosts: optional(listOf(text(grantedHostForm, 'a host name such as example.com or *.example.com'), hostsMax, 'hosts')),
    ports: optional(listOf(anything(), rangesMax, 'ports or ranges')),
    priorityMax: optional(priority),
    weight: optional(number(0.001, 1_000, 'relative to other namespaces')),
    blockMetadata: optional(flag()),
  })
  const change = plainData(input, '') as SettingsChange
  checkSchema(schema, change, '')
  const { allow, hosts, ports } = change
  return {
    ...change,
    ...(allow && { allow: [...new Set(allow)] }),
    ...(hosts && { hosts: [...new Set(hosts.map((host) => host.toLowerCase()))] }),
    ...(ports && { ports: [...new Set(ports.map(checkRange))] }),
  }
}

function checkRange(input: unknown, index: number): string {
  const range = typeof input === 'string' || typeof input === 'number' ? readPortRange(String(input)) : undefined
  if (range !== undefined) return [...new Set(range)].join('-')
  throw invalidSpecError(`ports[${index}]`, 'expected a port from 1 to 65535, or a range such as 8000-8099', input)
}

/** Lists are replaced, and maps are merged. @param change From `checkSettings`. @throws {SkeinError} ERR_SKEIN_INVALID_SPEC */
export function withSettings<Was extends NamespaceSettings>(was: Was, change: SettingsChange): Was {
  const merged = (name: 'quota' | 'defaults') =>
    change[name] && {
      [name]: Object.fromEntries(Object.entries({ ...was[name], ...change[name] }).filter(([, value]) => value !== null)),
    }
  const next: Was = { ...was, ...change, ...merged('quota'), ...merged('defaults') }
  for (const resource of ['Cpus', 'MemoryBytes'] as const) {
    const { [`reserve${resource}` as const]: reserve = 0, [`limit${resource}` as const]: limit = reserve } = next.defaults ?? {}
    if (limit < reserve)
      throw invalidSpecError(`defaults.limit${resource}`, `is below defaults.reserve${resource}; raise it`, limit)
  }
  return next
}
