/**
 * Finds a service that was renamed without `prune`, so that the old one (an orphan) and the new one would write the same volumes.
 */

import { posix } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { isKnownServer, repositoryOf } from '../../../model/data/database-servers.js'
import { readImage } from '../../../model/data/image.js'
import { isDatabasePath } from '../../../model/data/volume.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import { modeOfService } from '../../../model/stacks/stack-mode.js'
import { dependsOnService } from '../../../model/tasks/task-templates.js'
import { claimsOf } from '../../../model/traffic/handover.js'
import type { Service } from '../../../protocol/contract/service-state.js'

/** A new service and an orphan that would both write these volumes. */
export interface SecondWriter {
  readonly spec: ServiceSpec
  readonly old: ServiceSpec
  readonly shared: readonly string[]
  /** `if-database`: the two are rejected only if a volume holds a database's files. */
  readonly decision: 'reject' | 'if-database' | 'warn'
}

/**
 * Different programs may share a volume on purpose, for example if a stack is deployed one file at a time.
 * @param orphans The stack's services that stay, although the files no longer name them.
 */
export function secondWriters(
  created: readonly ServiceSpec[],
  orphans: readonly Pick<Service, 'spec' | 'desired'>[],
): readonly SecondWriter[] {
  const writers = orphans.filter(({ desired }) => desired > 0).map(({ spec }) => ({ old: spec, written: writtenBy(spec) }))
  if (writers.length === 0) return []
  return created.flatMap((spec) => {
    const wanted = writtenBy(spec)
    return writers.flatMap(({ old, written }) => {
      const shared = wanted.filter((each) => written.includes(each))
      return shared.length === 0 ? [] : { spec, old, shared, decision: decide(spec, old, shared) }
    })
  })
}

/**
 * Rejects in Compose mode, and if both services appear to be the same program or database server. Otherwise the sharing may be
 * intended. `isKnownServer` recognises well-known database servers.
 */
function decide(spec: ServiceSpec, old: ServiceSpec, shared: readonly string[]): SecondWriter['decision'] {
  const both = [spec, old]
  if (modeOfService(spec) === 'compose' || isDeepStrictEqual(programOf(spec), programOf(old))) return 'reject'
  if (both.every((each) => servesDatabase(each, shared))) return 'reject'
  if (both.some(({ routes }) => routes?.length)) return 'warn'
  // The official images of Redis and Valkey declare /data as their VOLUME.
  if (both.every((each) => isKnownServer(each) && targetsOf(each, shared).includes('/data'))) return 'reject'
  // Tags of one repository declare the same VOLUMEs, and both commands start the server, whatever their flags.
  if (!isDeepStrictEqual(repositoryOf(spec), repositoryOf(old))) return 'warn'
  return both.every(isKnownServer) ? 'reject' : 'if-database'
}

function targetsOf({ task }: ServiceSpec, volumes: readonly string[]): readonly string[] {
  const mounts = (task.mounts ?? []).filter((mount) => mount.type !== 'tmpfs' && volumes.includes(mount.source ?? ''))
  return mounts.map(({ target }) => posix.resolve('/', target))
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
function servesDatabase(spec: ServiceSpec, volumes: readonly string[]): boolean {
  const [program] = spec.task.command ?? []
  if (program !== undefined && !/^-|\b(?:postgres|mysqld|mariadbd|mongod)$/.test(program)) return false
  return targetsOf(spec, volumes).some(isDatabasePath)
}
