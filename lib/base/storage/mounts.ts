/** Tells which file system holds a path. It asks only the kernel's mount table, because a `stat` on a hung mount would block. */
import { readFileSync } from 'node:fs'

/** A mount that is newer than this may still be taken for the one that holds its mount point. */
const tableAgeMsMax = 10_000

let table: { readonly text: string; readonly readAtMs: number } | undefined

/** The device number of an absolute path, without following its symbolic links. Undefined outside Linux. */
export function deviceOf(path: string): string | undefined {
  const nowMs = performance.now()
  if (table === undefined || nowMs - table.readAtMs > tableAgeMsMax) table = { text: readMountInfo(), readAtMs: nowMs }
  return deviceIn(table.text, path)
}

/** @param mountInfo Lines such as `36 35 98:0 / /mount/point rw …`, in the order of mounting: proc_pid_mountinfo(5). */
export function deviceIn(mountInfo: string, path: string): string | undefined {
  let found: { readonly device: string | undefined; readonly point: string } | undefined
  for (const line of mountInfo.trimEnd().split('\n')) {
    const [, , device, , escaped = ''] = line.split(' ', 5)
    const point = escaped.replace(/\\([0-7]{3})/g, (_, octal: string) => String.fromCharCode(Number.parseInt(octal, 8)))
    const holdsPath = point === '/' || `${path}/`.startsWith(`${point}/`)
    if (holdsPath && point.length >= (found?.point.length ?? 0)) found = { device, point }
  }
  return found?.device
}

function readMountInfo(): string {
  try {
    return readFileSync('/proc/self/mountinfo', 'utf8')
  } catch {
    return '' // not Linux, or no /proc
  }
}
