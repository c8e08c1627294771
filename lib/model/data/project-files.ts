/** The files of a project directory that a service in Compose mode only reads. Pure. */

import { posix } from 'node:path'
import { modeLabels, modeOfService } from '../stacks/stack-mode.js'
import { hasTemplate } from '../tasks/task-templates.js'
import type { Mount } from './mount.js'
import { isWithin } from './transfer.js'

export function projectFilesOf(spec: {
  readonly labels?: Readonly<Record<string, string>>
  readonly task: { readonly mounts?: readonly Mount[] }
}): readonly { readonly source: string; readonly target: string }[] {
  const dir = modeOfService(spec) === 'compose' ? spec.labels?.[modeLabels.dir] : undefined
  if (dir === undefined) return []
  return (spec.task.mounts ?? []).flatMap((mount) => {
    if (mount.type !== 'bind' || !mount.readOnly || mount.shared || hasTemplate(mount.source)) return []
    const source = posix.resolve(mount.source)
    return isWithin(source, dir) && !source.endsWith('.sock') ? { source, target: mount.target } : []
  })
}
