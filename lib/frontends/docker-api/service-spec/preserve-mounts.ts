/**
 * Keeps a service's data mounted when a Docker client updates it. `skein stack deploy` turns a relative path in a Compose file
 * into uploaded files, a node's directory or a volume. Docker's client sends the same line as a plain bind mount of an absolute
 * path, which would hide that data. Such mounts are recognised, and either kept as they were or rejected.
 *
 * `isEcho` means that the client is sending back a spec that it read from the server, not one built from a Compose file. Pure.
 */
import { posix } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import type { Mount } from '../../../model/data/mount.js'
import { describeMountSource } from '../../../model/data/storage-locations.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import { type FieldReporter, withValue } from './field.js'

/** @throws {SkeinError} ERR_SKEIN_INVALID_SPEC if the update may hide data by accident */
export function withMountsPreserved(
  was: ServiceSpec,
  spec: ServiceSpec,
  { isEcho, warn, reject }: FieldReporter & { readonly isEcho: boolean },
): ServiceSpec {
  const [old = [], sent = []] = [was.task.mounts, spec.task.mounts]
  const rejectHiddenData = (before: Mount, mount: Mount): never =>
    reject(
      `${mount.target} would show ${describeMountSource(mount)}, and hide what tasks have written to ${describeMountSource(before)}; make this change with \`skein stack deploy\` or \`skein service update\``,
    )
  const omittedMounts = old.filter((before) => sent.every((mount) => mount.type === 'files' || !hasSameTarget(mount, before)))
  const next = sent.map((mount) => {
    if (mount.type === 'files') return mount
    const before = old.find((each) => hasSameTarget(each, mount))
    if (before !== undefined && !isEcho && mayBeSameComposeMount(before, mount))
      return withValue(before, 'readOnly', mount.readOnly || undefined)
    if (before !== undefined && (isCopy(before) || (!isEcho && isOtherCheckout(before, mount))))
      return rejectHiddenData(before, mount)
    const moved = isEcho || before ? undefined : omittedMounts.find((each) => isCopy(each) && mayBeSameComposeMount(each, mount))
    return moved === undefined ? mount : rejectHiddenData(moved, mount)
  })
  for (const mount of isEcho ? [] : next)
    if (mount.type === 'files')
      warn(
        `${mount.target} keeps ${describeMountSource(mount)}; only \`skein stack deploy\` uploads ${mount.source} again, or removes it`,
      )
  // Another order would replace the tasks.
  const isSame = next.length === old.length && next.every((mount) => old.some((each) => isDeepStrictEqual(each, mount)))
  return isSame
    ? { ...spec, task: { ...spec.task, ...(was.task.mounts && { mounts: old }) } }
    : withValue(spec, 'task.mounts', next)
}

/** True if skein's mount `own` and the Docker client's mount `sent` may come from the same line of a Compose file. */
export function mayBeSameComposeMount(own: Mount, sent: Mount): boolean {
  if (sent.type !== 'bind' || (own.type === 'files' && own.copy === undefined && !sent.readOnly)) return false
  const tail = tailOf(own)
  return tail === '' ? hasSameTarget(own, sent) : tail !== undefined && posix.resolve('/', sent.source).endsWith(`/${tail}`)
}

/** Whether the mount is a copy of uploaded files that tasks can write to. */
export function isCopy(mount: Mount): boolean {
  return mount.type === 'files' && mount.copy !== undefined
}

export function hasSameTarget(one: Mount, other: Mount): boolean {
  return posix.resolve('/', one.target) === posix.resolve('/', other.target)
}

/** The end of the path from which skein has made the mount. A namespace keeps `./a/b` in the volume `STACK_dir.a.b`. */
function tailOf(mount: Mount): string | undefined {
  if (mount.type === 'files') return posix.resolve('/', mount.source).slice(1)
  const folder = mount.type === 'volume' ? /_dir\.(.+)$/.exec(mount.source ?? '')?.[1] : undefined
  const path = folder?.replace(/\.\.?/g, (dots) => (dots === '.' ? '/' : '.'))
  return path && posix.resolve('/', path).slice(1)
}

/** The same relative path gives another absolute path in each checkout. */
function isOtherCheckout(own: Mount, sent: Mount): boolean {
  if (own.type !== 'bind' || sent.type !== 'bind' || !own.createSource || own.readOnly || sent.createSource) return false
  return posix.relative(own.source, sent.source) !== '' && posix.basename(own.source) === posix.basename(sent.source)
}
