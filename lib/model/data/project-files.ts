/**
 * Lists a service's read-only bind mounts whose source is inside its Compose project directory: the storage kind `project`. Only
 * services in Compose mode, which follows Docker Compose's semantics instead of Swarm's, have any.
 */

import { posix } from 'node:path'
import type { ResolvedServiceSpec } from '../spec/service.js'
import { storageLocationsOf } from './storage-locations.js'

export function projectFilesOf(spec: ResolvedServiceSpec): readonly { readonly source: string; readonly target: string }[] {
  return storageLocationsOf(spec).flatMap(({ kind, mount, target }) =>
    kind === 'project' && mount?.type === 'bind' ? { source: posix.resolve(mount.source), target } : [],
  )
}
