/** Finds a service that was renamed without `prune`, so that the old and the new one would write the same data. Pure. */

import { isDeepStrictEqual } from 'node:util'
import { SkeinError } from '../../../base/errors.js'
import { readImage } from '../../../model/data/image.js'
import { isDatabasePath } from '../../../model/data/volume.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import { modeOfService } from '../../../model/stacks/stack-mode.js'
import { dependsOnService } from '../../../model/tasks/task-templates.js'
import { claimsOf } from '../../../model/traffic/handover.js'
import type { Service } from '../../../protocol/contract/service-state.js'

/**
 * Returns warnings. Different programs may share a volume on purpose, for example if a stack is deployed one file at a time.
 * @param orphans The stack's services that stay, although the files no longer name them.
 * @throws {SkeinError} ERR_SKEIN_PRECONDITION for the same program, and in Compose mode
 */
export function checkOrphanedWriters(
  created: readonly ServiceSpec[],
  orphans: readonly Pick<Service, 'spec' | 'desired'>[],
): readonly string[] {
  const writers = orphans.filter(({ desired }) => desired > 0).map(({ spec }) => ({ old: spec, held: writtenBy(spec) }))
  if (writers.length === 0) return []
  return created.flatMap((spec) => {
    const wanted = writtenBy(spec)
    return writers.flatMap(({ old, held }) => {
      const shared = wanted.filter((each) => held.includes(each))
      if (shared.length === 0) return []
      const words = `${spec.name} and ${old.name}, which the files no longer name, would both write to ${shared.join(', ')}; deploy with --prune to replace ${old.name}, or keep it in the files to share the data`
      const isSame =
        isDeepStrictEqual(programOf(spec), programOf(old)) || [spec, old].every((each) => servesDatabase(each, shared))
      if (modeOfService(spec) !== 'compose' && !isSame) return words
      throw new SkeinError('ERR_SKEIN_PRECONDITION', `${words}; nothing was changed`, { what: 'volume', reason: 'in-use' })
    })
  })
}

/** A job writes only briefly. */
function writtenBy(spec: ServiceSpec): readonly string[] {
  return spec.mode?.job === undefined ? claimsOf(spec).volumes.filter((name) => !dependsOnService(name)) : []
}

/** A database is often renamed for an upgrade. Two versions of a web app may share their uploads, so there the tag counts. */
function programOf({ task, routes }: ServiceSpec): unknown {
  const { registry, repository, tag } = readImage(task.image ?? '') ?? {}
  return [registry, repository, routes && tag, task.command]
}

/** Recognises a database server under any image name, and with any flags. */
function servesDatabase({ task }: ServiceSpec, volumes: readonly string[]): boolean {
  const [program] = task.command ?? []
  if (program !== undefined && !/^-|\b(?:postgres|mysqld|mariadbd|mongod)$/.test(program)) return false
  return (task.mounts ?? []).some(
    (mount) => mount.type !== 'tmpfs' && volumes.includes(mount.source ?? '') && isDatabasePath(mount.target),
  )
}
