/**
 * Decides which volumes are deleted ("doomed") when a stack is removed with its volumes. Ownership comes from declarations and
 * labels: a name that merely starts with the stack's name is never enough.
 */

import { isCopyPath } from '../../../model/data/files.js'
import { isSlotVolumeDisplayName } from '../../../model/data/slot-volume.js'
import { isPath } from '../../../model/data/volume.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import { declaredVolumesOf } from '../../../model/stacks/members.js'
import { stackLabel } from '../../../model/stacks/stack-label.js'
import type { Volume } from '../../../protocol/contract/data/volumes.js'

export interface VolumeRemovalInput {
  readonly stack: string
  /** The services being removed, and those that an earlier removal has left on record. */
  readonly specs: readonly ServiceSpec[]
  /** The names of their pre-deploy jobs and one-off commands, which are removed with them. */
  readonly jobs?: readonly string[]
  /** The caller has named no services. */
  readonly isEntireStack: boolean
  /** The volumes that the caller's files declare. Without them, the specs and the engines' labels decide. */
  readonly declared?: readonly string[] | undefined
}

export interface VolumeChoice {
  readonly doomed: readonly { readonly name: string; readonly stack: string }[]
  /** Host directories whose location the cluster forgets. The files stay, but backups and the next deploy no longer expect them. */
  readonly unbound: VolumeChoice['doomed']
  /** Volumes that may belong to the stack, but whose labels are unknown because no engine has listed them. */
  readonly unseen: readonly string[]
  /** A message for each volume or directory that is kept although a user might expect it to be deleted. */
  readonly kept: readonly string[]
}

export function doomedVolumes(volumes: readonly Volume[], removals: readonly VolumeRemovalInput[]): VolumeChoice {
  const leaving = new Set(removals.flatMap(({ specs, jobs = [] }) => [...specs.map(({ name }) => name), ...jobs]))
  const doomed = new Map<string, string>()
  const retained = new Set<string>()
  const unseen = new Set<string>()
  for (const { stack, specs, isEntireStack, declared } of removals) {
    const mounts = specs.flatMap(({ task }) => task.mounts ?? [])
    // One declaration as external is enough, because that of a removed service may be outdated.
    const external = mounts.flatMap(
      (each) => (each.type === 'volume' && each.labels?.[stackLabel] !== stack && each.source) || [],
    )
    const own = declaredVolumesOf(stack, specs).filter((name) => !external.includes(name))
    for (const { name, services, copies } of volumes.filter((each) => !isPath(each.name) && each.binding === undefined)) {
      // `copies` has the volume as each node's engine lists it.
      const isLabelled = copies.some(({ labels }) => labels[stackLabel] === stack)
      const isAmong = (sources: readonly string[]) =>
        sources.some((each) => each === name || (isLabelled && matchesTemplate(each, name)))
      const mayBeOwn =
        (declared ?? own).some((each) => matchesTemplate(each, name)) ||
        (isEntireStack && !declared && name.startsWith(`${stack}_`))
      if (copies.length === 0 && mayBeOwn && !external.includes(name)) unseen.add(name)
      const staying = services.filter((service) => !leaving.has(service))
      if (declared ? isAmong(declared) : isAmong(own) || (isEntireStack && isLabelled && !external.includes(name))) {
        if (staying.length === 0) doomed.set(name, stack)
        else retained.add(`volume ${name} stays, because ${staying.join(', ')} still uses it`)
      } else if (isEntireStack && staying.length === 0 && !external.includes(name) && (isLabelled || isAmong(own)))
        retained.add(`volume ${name} stays, because no service of the files mounts it; skein volume rm ${name} deletes it`)
    }
    // An image's VOLUME that was imported, restored or bound is not retired with its service.
    for (const { name, binding } of volumes)
      if (isSlotVolumeDisplayName(name) && binding === undefined && isOfReplica(name, specs))
        retained.add(`volume ${name} stays, and the next deploy mounts its data again; skein volume rm ${name} deletes it`)
    for (const name of external) if (!declared?.includes(name)) retained.add(`volume ${name} stays, because it is external`)
    for (const mount of mounts) {
      if (mount.type === 'bind' && !mount.readOnly) retained.add(`${mount.source} stays on its node, and is no longer backed up`)
      if (mount.type === 'files' && !mount.readOnly) retained.add(`the copy of ${mount.source} stays on its node`)
    }
  }
  return {
    doomed: Array.from(doomed, ([name, stack]) => ({ name, stack })),
    unbound: removals.flatMap((removal) => directoriesOf(volumes, removal, leaving)),
    unseen: [...unseen],
    kept: [...retained],
  }
}

/**
 * The host directories that only the removed services use. Their records are named `PATH@SERVICE.REPLICA`. Copies of uploaded
 * folders and automatically created volumes have such names too, and are left out.
 */
function directoriesOf(
  volumes: readonly Volume[],
  { stack, specs }: VolumeRemovalInput,
  leaving: ReadonlySet<string>,
): VolumeChoice['unbound'] {
  return volumes
    .filter(({ name }) => isPath(name) && !isCopyPath(name) && !isSlotVolumeDisplayName(name) && isOfReplica(name, specs))
    .flatMap(({ name, services }) => (services.every((each) => leaving.has(each)) ? { name, stack } : []))
}

function isOfReplica(name: string, specs: readonly ServiceSpec[]): boolean {
  return specs.some((spec) => name.replace(/\.\d+$/, '').endsWith(`@${spec.name}`))
}

/** True if the name is what a source such as `data-{{.Task.Slot}}` becomes for some task. */
function matchesTemplate(source: string, name: string): boolean {
  const [first = '', ...parts] = source.split(/\{\{[^{}]*\}\}/)
  if (parts.length === 0 || !name.startsWith(first) || !name.endsWith(parts.at(-1) ?? '')) return false
  let at = first.length
  return parts.every((part) => {
    const found = name.indexOf(part, at + 1)
    at = found + part.length
    return found >= 0
  })
}
