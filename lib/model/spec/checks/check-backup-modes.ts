/**
 * Validates a spec's `backupModes`, which say how off-site backups read each mount: with the tasks paused (`pause`), while they
 * run (`live`), from a command's output (`command`), or not at all (`skip`). Each `faultOf…` returns an error text, or undefined.
 */

import { posix } from 'node:path'
import { type MountBackup, mountBackupAt } from '../../data/backup-mode.js'
import { storageLocationsOf } from '../../data/storage-locations.js'
import { isDatabasePath, mountAround } from '../../data/volume.js'
import { driverOf, runsOnHost } from '../../nodes/driver-abilities.js'
import { invalidSpecError } from '../../validate.js'
import type { ResolvedServiceSpec, ServiceSpec } from '../service.js'

/** @throws {SkeinError} ERR_SKEIN_INVALID_SPEC */
export function checkBackupModes(spec: ServiceSpec, resolved: ResolvedServiceSpec): void {
  for (const [index, setting] of (spec.backupModes ?? []).entries()) {
    const isRepeated = mountBackupAt(spec, setting.target) !== setting
    const fault = isRepeated ? 'it has two backup modes; keep one' : (faultOfFields(setting) ?? faultOfMount(setting, resolved))
    if (fault !== undefined) throw invalidSpecError(`backupModes[${index}]`, `${setting.target}: ${fault}`, undefined)
  }
}

function faultOfFields(setting: MountBackup): string | undefined {
  const { target, mode, command, path, file } = setting
  if (mode === 'live' && isDatabasePath(target))
    return 'a live backup of a database may be corrupt; use the mode command or pause'
  if (mode !== 'command') {
    const extra = (['command', 'path', 'file', 'timeoutMs'] as const).find((key) => setting[key] !== undefined)
    return extra && `${extra} applies only to the mode command; remove it`
  }
  if (!command?.[0]?.trim()) return 'expected a command that prints the backup, like ["tar", "-cC", "/data", "."]'
  if (path !== undefined && file !== undefined) return 'give path for an archive or file for a single file, but not both'
  return (path ?? file)?.startsWith('/') ? `${path ?? file} must be relative to the volume` : undefined
}

function faultOfMount({ target, mode }: MountBackup, resolved: ResolvedServiceSpec): string | undefined {
  const { task } = resolved
  if (runsOnHost(driverOf(task))) return `the ${driverOf(task)} driver has no volumes to back up; remove the backup mode`
  const mount = task.mounts?.find((each) => posix.resolve(each.target) === posix.resolve(target))
  // If nothing is mounted at the path itself, find the writable mount that contains it.
  const around = mount === undefined ? mountAround(posix.resolve(target), task.mounts) : undefined
  if (around !== undefined) return `it is backed up as a part of ${around.target}; mount a separate volume there`
  if (mount?.type === 'files' && mount.subpath !== undefined)
    return 'it is a part of an uploaded folder; set the mode of that folder'
  if (mode === 'skip') return undefined
  // Only the nodes know the image's VOLUME paths, so any path without a mount may be one.
  const location = storageLocationsOf(resolved, [target]).find((each) => each.target === posix.resolve(target))
  // Backups can hold a named volume or a host `directory` that skein creates. They can also hold a replica's own volume (an
  // image's VOLUME or an anonymous volume), except in a global service.
  const isReplicaVolume = location?.kind === 'image' || location?.kind === 'anonymous' || location?.kind === 'compose-anonymous'
  if (
    location === undefined ||
    (isReplicaVolume ? resolved.mode.isGlobal : location.kind !== 'volume' && location.kind !== 'directory')
  )
    return 'backups hold only data that is bound to a node; mount a named volume in a replicated service, or use the mode skip'
  return mode === 'command' && resolved.mode.job !== undefined
    ? 'a backup command needs a task that keeps running, and this service is a job; choose another mode'
    : undefined
}
