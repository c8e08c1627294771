/**
 * Computes the lowest feature level that supports every field of a spec, so that older managers and workers never get a field
 * that they do not understand. The levels come from the `spec-fields` table. An unlisted field counts as this release's level.
 */

import { posix } from 'node:path'
import { dayMs } from '../../base/clock.js'
import { releaseLevel } from '../../base/version.js'
import { levelFor } from '../capabilities.js'
import type { MountBackup } from '../data/backup-mode.js'
import { isWildcard, type Route } from '../traffic/http-route.js'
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
  const newest = newestIn(spec, specFields)
  // Older managers refuse a longer delay.
  if ((spec.restart?.delayMs ?? 0) > dayMs)
    return { path: 'a restart delay above 24 hours', level: Math.max(newest.level, levelFor('longRestartDelays')) }
  // Older managers do not track an image's VOLUME or an anonymous volume for backups.
  if (Array.isArray(spec.backupModes) && spec.backupModes.some((setting) => isOfSlotVolume(spec, setting)))
    return { path: 'a backup mode without a named volume', level: Math.max(newest.level, levelFor('slotVolumes')) }
  // Older managers refuse mounts without an image.
  if (spec.task?.image === undefined && spec.task?.mounts?.length)
    return newerOf(newest, { path: 'task.mounts', level: levelFor('processMounts') })
  // Older managers refuse a wildcard by ACME.
  if (Array.isArray(spec.routes) && spec.routes.some(isAcmeWildcard))
    return newerOf(newest, { path: 'routes.tls for a wildcard', level: levelFor('acmeWildcards') })
  // The mode 'global' has a level of its own.
  return typeof spec.mode === 'string' ? newerOf({ path: 'mode', level: levelFor('containers') }, newest) : newest
}

/** The level that all managers must understand before this spec is stored. */
export function levelOfSpec(spec: ServiceSpec): number {
  return newestFieldOf(spec).level
}

/** A worker below this level would ignore a field of the task. */
export function levelOfTaskFields(resolved: ResolvedServiceSpec['task']): number {
  return newestIn(resolved, resolvedTaskFields).level
}

/** True if the setting backs up a volume that skein creates for each replica: an image's VOLUME, or an anonymous volume. */
function isOfSlotVolume({ task }: ServiceSpec, { target, mode }: MountBackup): boolean {
  const mount = task.mounts?.find((each) => posix.resolve(each.target) === posix.resolve(target))
  return mode !== 'skip' && (mount === undefined || (mount.type === 'volume' && mount.source === undefined))
}

/** The route may not have been validated yet. */
function isAcmeWildcard(route: Route | undefined): boolean {
  return route?.tls === 'acme' && typeof route.host === 'string' && isWildcard(route.host)
}

/** The field with the higher level, or `b` if the levels are equal. */
function newerOf(a: NewestField, b: NewestField): NewestField {
  return a.level > b.level ? a : b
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
