/**
 * skein runs a service either as a container or as a plain process. One with `build` and a command could be either. If its file
 * has no other container, the choice is made here, from its Dockerfile, its volumes and the target cluster. Pure.
 */
import { isContainer } from '../../../../model/nodes/driver-abilities.js'
import type { ServiceSpec } from '../../../../model/spec/service.js'
import { entryOf } from '../source/source.js'
import type { ParsedStack } from '../stack.js'
import { evidentDriver, serviceName } from './service.js'

interface Undecided {
  readonly key: string
  readonly name: string
  readonly hasVolumes: boolean
}

/** Where the stack is going to run. */
export interface DeployTarget {
  readonly hasEngine: boolean
  readonly running: readonly ServiceSpec[]
  /** No cluster was asked. The services may run as processes, so a file that is valid only for those stays valid. */
  readonly isAssumed?: boolean
}

/** The active services with `build` and a command that were read as processes. */
export function undecidedIn({ name: stack, source, services, leftOut }: ParsedStack): readonly Undecided[] {
  const section = source && entryOf(source, 'services')?.value
  const decided = new Set([...leftOut, ...services.flatMap(({ name, task }) => (isContainer(task) ? name : []))])
  return (section?.kind === 'map' ? section.entries : []).flatMap(({ key, value }) => {
    const [name, volumes] = [serviceName(stack, key), entryOf(value, 'volumes')?.value]
    if (decided.has(name) || evidentDriver(value) !== undefined) return []
    return { key, name, hasVolumes: volumes?.kind === 'list' && volumes.items.length > 0 }
  })
}

/**
 * The services that become containers. An existing service keeps its kind, because its data is where it has run. New ones that
 * can be built become containers together if any has volumes or is a container already, because a process would not be on the
 * containers' network.
 */
export function containersAmong(
  services: readonly (Undecided & { readonly hasDockerfile: boolean })[],
  { hasEngine, running }: DeployTarget,
): readonly Undecided[] {
  const existing = new Map(running.map(({ name, task }) => [name, isContainer(task)]))
  const possible = services.filter(({ name, hasDockerfile }) => existing.get(name) ?? (hasDockerfile && hasEngine))
  return possible.some(({ name, hasVolumes }) => hasVolumes || existing.has(name)) ? possible : []
}
