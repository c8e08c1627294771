/**
 * Collects facts about how a Compose file was written that service specs do not record, such as `container_name` and which bind
 * mounts use the short syntax. Compose mode, which gives a stack Docker Compose's defaults instead of Swarm's, needs them. A file
 * is "plain" if it has no `deploy` and no `x-skein-*` key.
 */

import { isContainer } from '../../../model/nodes/driver-abilities.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import type { Stack } from '../../../model/stacks/loaded-stack.js'
import { isShortBind } from './sending.js'
import { serviceName } from './service/service.js'
import { entryOf, isNothing } from './source/source.js'
import type { SourceNode } from './source/source-tree.js'

/** Undefined for a file without containers, which Compose cannot run. */
export function writtenIn(root: SourceNode, stack: string, specs: readonly ServiceSpec[]): Stack['written'] {
  const section = entryOf(root, 'services')?.value
  const entries = section?.kind === 'map' ? section.entries : []
  const tasks = new Map(specs.map(({ name, task }) => [name, task]))
  const containers = entries.flatMap(({ key, value }) => {
    const service = serviceName(stack, key)
    const [task, name] = [tasks.get(service), entryOf(value, 'container_name')?.value]
    if (task === undefined || !isContainer(task)) return []
    const shortMounts = (task.mounts ?? []).filter(isShortBind).map(({ target }) => target)
    return { service, key, shortMounts, ...(name?.kind === 'scalar' && !isNothing(name) && { containerName: name.text }) }
  })
  if (containers.length === 0) return undefined
  return { isPlain: !entries.some(({ value }) => entryOf(value, 'deploy')) && !hasExtension(root), containers }
}

function hasExtension(root: SourceNode): boolean {
  // Aliases share values, so a walk that repeats them could take exponential time.
  const found = new Set([root])
  for (const source of found) {
    if (source.kind === 'scalar') continue
    if (source.kind === 'map' && source.entries.some(({ key }) => key.startsWith('x-skein-'))) return true
    for (const child of source.kind === 'map' ? source.entries.map(({ value }) => value) : source.items) found.add(child)
  }
  return false
}
