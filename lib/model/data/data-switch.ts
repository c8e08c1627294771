/** Finds the data that a service loses sight of when a mount changes between sent files and something else. Pure. */

import type { ServiceSpec } from '../spec/service.js'
import { sourceWords } from './places.js'

export function dataSwitchWarnings(from: ServiceSpec | undefined, to: ServiceSpec): readonly string[] {
  const mounts = to.task.mounts ?? []
  return (from?.task.mounts ?? []).flatMap((was) => {
    const next = mounts.find(({ target }) => target === was.target)
    if (next === undefined || was.type === 'tmpfs' || was.readOnly || (was.type !== 'files' && next.type !== 'files')) return []
    if (mounts.some((mount) => sourceWords(mount) === sourceWords(was))) return []
    return `${to.name}: what tasks have written to ${was.target} stays in ${sourceWords(was)}; they now get ${sourceWords(next)}`
  })
}
