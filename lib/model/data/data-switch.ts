/** Finds the data that a service loses sight of when a mount changes between sent files and something else. Pure. */

import type { ServiceSpec } from '../spec/service.js'
import { copyPathOf } from './files.js'
import type { Mount } from './mount.js'

export function dataSwitchWarnings(from: ServiceSpec | undefined, to: ServiceSpec): readonly string[] {
  const mounts = to.task.mounts ?? []
  return (from?.task.mounts ?? []).flatMap((was) => {
    const next = mounts.find(({ target }) => target === was.target)
    if (next === undefined || was.type === 'tmpfs' || was.readOnly || (was.type !== 'files' && next.type !== 'files')) return []
    if (mounts.some((mount) => placeOf(mount) === placeOf(was))) return []
    return `${to.name}: what tasks have written to ${was.target} stays in ${placeOf(was)}; they now get ${placeOf(next)}`
  })
}

/** Names the data of a mount, for messages. */
export function placeOf(mount: Mount): string {
  if (mount.type === 'files') return mount.copy === undefined ? `the sent ${mount.source}` : `the copy ${copyPathOf(mount.copy)}`
  if (mount.type === 'bind') return `the node's ${mount.source}`
  return mount.type === 'volume' && mount.source !== undefined ? `the volume ${mount.source}` : 'a temporary directory'
}
