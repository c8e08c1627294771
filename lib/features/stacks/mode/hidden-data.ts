/**
 * Rejects a deploy or rollback if switching between Swarm and Compose mode would hide data that tasks have written. In Swarm
 * mode, tasks write to a "copy" of an uploaded project folder on their node, whereas Compose mode can mount the folder itself.
 */

import { copyPathOf } from '../../../model/data/files.js'
import type { Mount } from '../../../model/data/mount.js'
import { describeMountSource, isSystemPath } from '../../../model/data/storage-locations.js'
import { dataOf, namedSourceOf, shellName } from '../../../model/data/volume.js'
import { resolveServiceSpec } from '../../../model/spec/resolve-service.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import { bringBackCommand, folderOfCopy } from '../../../model/stacks/folder-copies.js'
import type { Stack } from '../../../model/stacks/loaded-stack.js'
import { modeOfService } from '../../../model/stacks/stack-mode.js'
import { bindsOf, hostsFor, isMounted, type ModeContext } from './context.js'
import { rejectHiddenData } from './stack-host.js'

/**
 * Rejects mounting a project folder directly while a copy has newer data. Copies outlive their stack, so this also applies to a
 * first deploy.
 * @param stack In Compose mode.
 * @throws {SkeinError} ERR_SKEIN_PRECONDITION
 */
export function rejectStaleFolders({ name: stack, paths = [] }: Stack, context: ModeContext): void {
  // The project folders that this deploy begins to mount directly, instead of uploading them.
  const direct = paths.filter(({ send, path }) => send === false && !isMounted(path, context))
  const plain = (path: string): string => `${path}/`.replace(/^\.\/+/, '')
  // The copies that tasks have changed, and whose folder overlaps one of those.
  const copies = context.volumes.flatMap((volume) => {
    const folder = volume.isUnchanged ? undefined : folderOfCopy(stack, namedSourceOf(volume.name), volume.namespace)
    const own = paths.filter(({ name }) => folder !== undefined && plain(name) === plain(folder))
    // The tasks keep this copy, or have left it in an earlier deploy.
    if (own.length > 0 && !own.some((each) => direct.includes(each))) return []
    const overlaps = (a: string, b: string): boolean => a.startsWith(b) || b.startsWith(a)
    return folder !== undefined && direct.some(({ name }) => overlaps(plain(name), plain(folder))) ? { ...volume, folder } : []
  })
  const stop = context.running.length > 0 ? `run \`skein stack rm ${stack}\`, and then` : 'run'
  rejectHiddenData(
    `Compose mode would mount folders of ${stack} whose newer data is in a copy`,
    copies.flatMap(({ name, folder, namespace, nodeName }) => {
      const same = copies.filter((each) => each.folder === folder && each.nodeName === nodeName).map((each) => each.name)
      const remove = `skein volume rm ${same.map(shellName).join(' ')}${namespace ? ` --namespace ${namespace}` : ''}`
      if (name !== same[0]) return []
      return [
        `${folder}: to bring its data back from ${nodeName}, ${stop} this as root in the project directory:`,
        `  ${bringBackCommand(folder, name, namespace)}`,
        `once ${folder} has the data that you want, delete the copy with \`${remove}\`, and deploy again`,
      ]
    }),
  )
}

/** @param final The specs that the deploy writes. @throws {SkeinError} ERR_SKEIN_PRECONDITION */
export function rejectSwitchedData(stack: string, final: readonly ServiceSpec[], context: ModeContext): void {
  const lines = final.flatMap((spec) => {
    const before = context.running.find(({ name }) => name === spec.name)
    if (before === undefined || modeOfService(before) === modeOfService(spec)) return []
    return [...switchedMounts(before, spec, context), ...(modeOfService(spec) === 'swarm' ? looseMounts(spec, context) : [])]
  })
  rejectHiddenData(`the change of mode would hide data of ${stack}`, lines)
}

function switchedMounts(
  before: ServiceSpec,
  { name, task: { mounts = [] } }: ServiceSpec,
  context: ModeContext,
): readonly string[] {
  return (before.task.mounts ?? []).flatMap((was) => {
    const next = mounts.find(({ target }) => target === was.target)
    if (
      next === undefined ||
      !holdsData(was, context) ||
      mounts.some((each) => describeMountSource(each) === describeMountSource(was))
    )
      return []
    const hint = 'change the mount in a separate deploy, and move the data with `skein volume export` and `skein volume import`'
    return `${name} has written ${was.target} to ${describeMountSource(was)}, and would get ${describeMountSource(next)}; ${hint}`
  })
}

function holdsData(mount: Mount, { volumes }: ModeContext): boolean {
  if (mount.type === 'tmpfs' || mount.readOnly || mount.source === undefined) return false
  const copies = mount.type === 'files' ? volumes.filter(({ name }) => namedSourceOf(name) === copyPathOf(mount.copy ?? '')) : []
  return copies.length === 0 || copies.some(({ isUnchanged }) => !isUnchanged)
}

/** Describes the bind mounts that a service could lose once Compose mode no longer pins it to its node. */
function looseMounts(spec: ServiceSpec, context: ModeContext): readonly string[] {
  // The service cannot move if it has a volume or directory that ties it to its node (`binds`). The service id `''` and the
  // replica number 1 are placeholders.
  const isHeld =
    spec.mode === 'global' ||
    spec.placement !== undefined ||
    dataOf(resolveServiceSpec(spec).resolved, '', 1).some(({ binds }) => binds)
  if (isHeld || hostsFor(spec, context).length <= 1) return []
  const hint = 'keep it on its node with `deploy.placement.constraints`, or upload the path with `x-skein-send: true`'
  return bindsOf(spec)
    .filter(({ source, shared }) => !shared && !isSystemPath(source))
    .map(({ source }) => `${spec.name} could move to a node without its ${source}; ${hint}`)
}
