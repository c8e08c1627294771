/** The files of a project directory that a service in Compose mode only reads. Pure. */

import { posix } from 'node:path'
import type { ResolvedServiceSpec } from '../spec/service.js'
import { storageLocationsOf } from './storage-locations.js'

export function projectFilesOf(spec: ResolvedServiceSpec): readonly { readonly source: string; readonly target: string }[] {
  return storageLocationsOf(spec).flatMap(({ kind, mount, target }) =>
    kind === 'project' && mount?.type === 'bind' ? { source: posix.resolve(mount.source), target } : [],
  )
}
