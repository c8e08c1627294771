/**
 * Measures the disk usage of volumes, paths and container layers, with `du`, the engine's API or /proc. Each function leaves out
 * what it cannot measure, and never rejects.
 */
import { spawn } from 'node:child_process'
import { access, readdir, readlink, stat, statfs } from 'node:fs/promises'
import { sum } from '../../../../base/values/sum.js'
import type { Engine } from '../engine.js'

export type DataSizes = ReadonlyMap<string, number>

/** A volume's name or a path, and the directory that has its data. */
export interface DataTree {
  readonly source: string
  readonly path: string
}

/** A dead network mount must not hold up the other measurements for ever. */
const measureWithinMs = 600_000

/** Only root can read all of a volume, and only if it sees the engine's files. */
export async function canWalk({ path }: DataTree): Promise<boolean> {
  return (
    process.getuid?.() === 0 &&
    (await access(path).then(
      () => true,
      () => false,
    ))
  )
}

/**
 * Uses `du`, which keeps the walk off the libuv threads that write the Raft log. It counts hard links once, and does not count
 * the holes of sparse files.
 */
export function sizeOfTree(
  { source, path }: DataTree,
  signal: AbortSignal,
  unit = { flag: '-k', bytes: 1_024 },
): Promise<DataSizes> {
  return new Promise<DataSizes>((resolve, reject) => {
    const env = { PATH: '/usr/bin:/bin:/run/current-system/sw/bin', LC_ALL: 'C' }
    const du = spawn('du', ['-sxH', unit.flag, path], {
      env,
      signal,
      timeout: measureWithinMs,
      stdio: ['ignore', 'pipe', 'pipe'],
    })
    let [output, isDenied] = ['', false]
    du.on('error', reject)
    du.stdout.on('data', (chunk: Buffer) => {
      output += chunk
    })
    // Files that vanish during the walk are errors too, but leave the sum right.
    du.stderr.on('data', (chunk: Buffer) => {
      isDenied ||= chunk.includes(': Permission denied\n')
    })
    du.on('close', () =>
      resolve(new Map(isDenied || !/^\d/.test(output) ? [] : [[source, Number.parseInt(output, 10) * unit.bytes]])),
    )
  }).catch(() => new Map())
}

/** The engine measures all its volumes at once, and counts holes as data. */
export async function sizesByEngine(engine: Engine, signal: AbortSignal): Promise<DataSizes> {
  type Usage = { readonly Volumes?: readonly { Name: string; UsageData?: { Size: number } }[] | null }
  const request = { query: { type: 'volume' }, signal, timeoutMs: measureWithinMs }
  const { Volumes } = await engine.read<Usage>('/system/df', request).catch((): Usage => ({}))
  return new Map(Volumes?.flatMap(({ Name, UsageData }) => (UsageData && UsageData.Size >= 0 ? [[Name, UsageData.Size]] : [])))
}

/** What a container has written outside its mounts. */
export async function sizeOfLayer(engine: Engine, container: string, signal: AbortSignal): Promise<number | undefined> {
  const request = { query: { size: true }, signal }
  const found = await engine.read<{ SizeRw?: number }>(`/containers/${container}/json`, request).catch(() => undefined)
  return found?.SizeRw === undefined || found.SizeRw < 0 ? undefined : found.SizeRw
}

/** The deleted files that these processes hold open on the disk of `dir`. Servers such as nginx buffer uploads in those. */
export async function deletedBytesOf(pids: readonly string[], dir: string): Promise<number> {
  const byFile = new Map<string, number>()
  for (const pid of pids)
    for (const fd of await readdir(`/proc/${pid}/fd`).catch(() => [])) {
      const path = `/proc/${pid}/fd/${fd}`
      if (!/^\/(?!memfd:).* \(deleted\)$/s.test(await readlink(path).catch(() => '')) || (await isOnOtherDisk(path, dir)))
        continue
      const file = await stat(path).catch(() => undefined)
      if (file !== undefined) byFile.set(`${file.dev} ${file.ino}`, file.blocks * 512)
    }
  return sum(byFile.values())
}

/**
 * True if `path` is on another disk than `dir`; false if the peer cannot tell. It compares size and free space, because overlays,
 * subvolumes and datasets on one disk have different device numbers.
 */
export async function isOnOtherDisk(path: string, dir: string): Promise<boolean> {
  const [a, b] = await Promise.all([path, dir].map((each) => statfs(each).catch(() => undefined)))
  return a !== undefined && b !== undefined && a.blocks !== b.blocks && Math.abs(a.bavail - b.bavail) > b.bavail / 100
}
