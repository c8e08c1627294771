/**
 * Computes the lowest feature level that supports every field of a spec, so that older managers and workers never get a field
 * that they do not understand. The levels come from the `spec-fields` table. An unlisted field counts as this release's level.
 */

import { releaseLevel } from '../../base/version.js'
import { resolvedTaskFields } from './resolved-fields.js'
import type { ResolvedServiceSpec, ServiceSpec } from './service.js'
import type { FieldMetadata } from './spec-field.js'
import { specFields } from './spec-fields.js'

/** The field that needs the highest level, such as `task.mounts.shared`. */
export interface NewestField {
  readonly path: string
  readonly level: number
}

export function newestFieldOf(spec: ServiceSpec): NewestField {
  return newestIn(spec, specFields)
}

/** The level that all managers must understand before this spec is stored. */
export function levelOfSpec(spec: ServiceSpec): number {
  return newestFieldOf(spec).level
}

/** A worker below this level would ignore a field of the task. */
export function levelOfTaskFields(resolved: ResolvedServiceSpec['task']): number {
  return newestIn(resolved, resolvedTaskFields).level
}

function newestIn(value: unknown, table: Readonly<Record<string, FieldMetadata>>): NewestField {
  let newest: NewestField = { path: '', level: 1 }
  for (const item of Array.isArray(value) ? value : [value]) {
    if (typeof item !== 'object' || item === null) continue
    for (const [name, field] of Object.entries(item)) {
      if (field === undefined) continue
      const row = Object.hasOwn(table, name) ? table[name] : undefined
      const level = row?.level ?? releaseLevel
      if (level > newest.level) newest = { path: name, level }
      const inner = row?.fields && newestIn(field, row.fields)
      if (inner !== undefined && inner.level > newest.level) newest = { path: `${name}.${inner.path}`, level: inner.level }
    }
  }
  return newest
}
