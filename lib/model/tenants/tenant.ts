/**
 * Finds the settings that a tenant (a namespace other than `default`) needs permission for. Each row of a field table has a
 * `tenant` rule, which either permits the field or names the group of settings that the cluster's admin must allow.
 */

/** The groups of settings that the cluster's admin can open for a namespace. `all` also opens the settings that have no group. */
export const settingGroups = [
  'process',
  'drivers',
  'host-paths',
  'devices',
  'capabilities',
  'privileged',
  'host-network',
  'host-ports',
  'host-pid',
  'host-ipc',
  'logging',
  'foreign-volumes',
  'foreign-networks',
  'all',
] as const

/** A group of settings that is closed in a namespace until the cluster's admin opens it. See docs/guides/namespace-isolation.md. */
export type SettingGroup = (typeof settingGroups)[number]

/** True if any tenant may set it, and otherwise the group that must be open. */
export type TenantPermission = true | SettingGroup

/** A function decides by the field's value, which has been validated. */
export type TenantRule = TenantPermission | ((value: never) => TenantPermission)

export interface TenantRow {
  /** Left out: closed, unless the namespace allows `all`. */
  readonly tenant?: TenantRule
  readonly fields?: TenantRows
}

export type TenantRows = Readonly<Record<string, TenantRow>>

export interface RestrictedSetting {
  /** Such as `task.mounts[0].type`. */
  readonly path: string
  readonly group: SettingGroup
}

/** The settings of a value that need a group. The fields inside such a setting are not listed. */
export function* restrictedSettingsIn(value: unknown, rows: TenantRows, at = ''): Generator<RestrictedSetting> {
  if (Array.isArray(value)) {
    for (const [index, item] of value.entries()) yield* restrictedSettingsIn(item, rows, `${at}[${index}]`)
    return
  }
  if (typeof value !== 'object' || value === null) return
  for (const [name, field] of Object.entries(value)) {
    const { tenant, fields } = (Object.hasOwn(rows, name) && rows[name]) || {}
    if (field === undefined || (typeof tenant === 'string' && requestsNothing(field))) continue
    const path = at === '' ? name : `${at}.${name}`
    const group = typeof tenant === 'function' ? tenant(field as never) : (tenant ?? 'all')
    if (group !== true) yield { path, group }
    else if (fields !== undefined) yield* restrictedSettingsIn(field, fields, path)
  }
}

function requestsNothing(value: unknown): boolean {
  return value === false || (Array.isArray(value) && value.length === 0)
}

export function isAllowed(group: string, allow: readonly SettingGroup[] = []): boolean {
  return allow.some((each) => each === group || each === 'all')
}
