/** The files of a project directory that a service in Compose mode only reads. Pure. */

import { posix } from 'node:path'
import type { ResolvedServiceSpec } from '../spec/service.js'
import { hasTemplate } from '../tasks/task-templates.js'
import { placesOf } from './places.js'

/** A path that depends on the task cannot be read ahead of it. */
export function projectFilesOf(spec: ResolvedServiceSpec): readonly { readonly source: string; readonly target: string }[] {
  return placesOf(spec).flatMap(({ kind, mount, target }) =>
    kind === 'project' && mount?.type === 'bind' && !hasTemplate(mount.source)
      ? { source: posix.resolve(mount.source), target }
      : [],
  )
}
