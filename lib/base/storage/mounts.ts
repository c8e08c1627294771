/** Tells which file system holds a path. It asks only the kernel's mount table, because a `stat` on a hung mount would block. */
import { readFileSync } from 'node:fs'

/** A mount that is newer than this may still be taken for the one that holds its mount point. */
const tableAgeMsMax = 10_000

interface Mount {
  readonly device: string
  /** The mount point, ending with a slash. */
  readonly prefix: string
}

let table: { readonly mounts: readonly Mount[]; readonly readAtMs: number } | undefined

/** Identifies the device of an absolute path, without following its symbolic links. Undefined if it is unknown. */
export function deviceOf(path: string): string | undefined {
  const nowMs = performance.now()
  if (table === undefined || nowMs - table.readAtMs > tableAgeMsMax)
    table = { mounts: parseMounts(readMountInfo()), readAtMs: nowMs }
  return deviceIn(table.mounts, path)
}

/** @param mountInfo Lines such as `36 35 98:0 / /mount/point rw …`, in the order of mounting: proc_pid_mountinfo(5). */
export function parseMounts(mountInfo: string): readonly Mount[] {
  return mountInfo.split('\n').flatMap((line) => {
    const [, , device = '', , escaped] = line.split(' ', 5)
    const point = escaped?.replace(/\\([0-7]{3})/g, (_, octal: string) => String.fromCharCode(Number.parseInt(octal, 8)))
    return point === undefined ? [] : { device, prefix: point === '/' ? point : `${point}/` }
  })
}

export function deviceIn(mounts: readonly Mount[], path: string): string | undefined {
  const inside = `${path}/`
  let found: Mount | undefined
  for (const mount of mounts)
    if (inside.startsWith(mount.prefix) && mount.prefix.length >= (found?.prefix.length ?? 0)) found = mount
  // macOS has no mount table to read, and mounts its external disks and network shares in this directory.
  return found?.device ?? /^\/Volumes\/[^/]+/.exec(path)?.[0]
}

function readMountInfo(): string {
  try {
    return readFileSync('/proc/self/mountinfo', 'utf8')
  } catch {
    return '' // not Linux, or no /proc
  }
}
