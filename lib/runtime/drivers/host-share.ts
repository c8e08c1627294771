/**
 * The CPUs and memory available to this process. In a container the limits come from cgroups v1 or v2, not from the host.
 * Node's own numbers are not enough: before version 22 they ignore the CPU limit.
 * Source: docs.kernel.org, admin-guide/cgroup-v2, admin-guide/cgroup-v1/memory, scheduler/sched-bwc.
 */
import { readFileSync } from 'node:fs'
import { availableParallelism, freemem, totalmem } from 'node:os'
import { posix } from 'node:path'

export interface HostShare {
  /** May be a fraction. */
  readonly cpus: number
  readonly memoryBytes: number
  readonly memoryFreeBytes: number
}

/** Reads a kernel file. Returns undefined if the file does not exist. */
export type ReadText = (path: string) => string | undefined

/** Reads the current values on every call. */
export function hostShare(): HostShare {
  const host = { cpus: availableParallelism(), memoryBytes: totalmem(), memoryFreeBytes: freemem() }
  return process.platform === 'linux' ? limitedShare(host, readText) : host
}

/** Readings between two searches for limits. A search opens dozens of files, and limits rarely change. */
const readingsPerSearch = 60

/** Returns a cheap function for repeated readings of `memoryFreeBytes`. It reads only the cgroups that limit memory. */
export function freeMemoryGauge(host = { totalmem, freemem }, read: ReadText = readText): () => number {
  let limiting: readonly string[] = []
  let readings = 0
  const isLimiting = (dir: string): boolean => (memoryLimit(dir, read).memoryBytes ?? Number.POSITIVE_INFINITY) < host.totalmem()
  return () => {
    if (readings++ % readingsPerSearch === 0) limiting = groupDirs(read).filter(isLimiting)
    return Math.max(0, Math.min(host.freemem(), ...limiting.flatMap((dir) => memoryLimit(dir, read).memoryFreeBytes ?? [])))
  }
}

/** The minimum of the host's resources and the limits of all cgroups that contain this process. */
export function limitedShare(host: HostShare, read: ReadText): HostShare {
  const limits = groupDirs(read).flatMap((dir) => [memoryLimit(dir, read), cpuLimit(dir, read)])
  const least = (name: keyof HostShare, first: number): number =>
    limits.reduce((found, limit) => Math.min(found, limit[name] ?? first), first)
  return {
    cpus: least('cpus', cpusAllowed(read) ?? host.cpus),
    memoryBytes: least('memoryBytes', host.memoryBytes),
    memoryFreeBytes: Math.max(0, least('memoryFreeBytes', host.memoryFreeBytes)),
  }
}

/** The directories of this process's cgroups and of their visible ancestors. */
function groupDirs(read: ReadText): readonly string[] {
  const mounts = mountsOf(read('/proc/self/mountinfo') ?? '')
  const dirs = new Set<string>()
  for (const line of (read('/proc/self/cgroup') ?? '').split('\n')) {
    const [, controllers, path] = /^\d+:([^:]*):(.*)$/.exec(line) ?? []
    if (controllers === undefined || path === undefined) continue
    const mount = mounts.find(({ names }) => (controllers === '' ? names === undefined : names?.includes(controllers)))
    if (mount === undefined) continue
    // A container sees its own cgroup as the root of the mount, but `path` may be the path on the host.
    let below = isWithin(path, mount.root) ? posix.relative(mount.root, path) : ''
    for (; below !== '' && below !== '.'; below = posix.dirname(below)) dirs.add(posix.join(mount.at, below))
    dirs.add(mount.at)
  }
  return [...dirs]
}

interface Mount {
  readonly at: string
  /** The cgroup that is mounted at `at`. */
  readonly root: string
  /** The controller names, both joined (`cpu,cpuacct`) and single. Undefined for cgroup v2. */
  readonly names: readonly string[] | undefined
}

/** `36 35 98:0 /root /mount/point rw … - cgroup cgroup rw,cpu,cpuacct`: proc_pid_mountinfo(5). */
function mountsOf(mountinfo: string): readonly Mount[] {
  return mountinfo.split('\n').flatMap((line): Mount[] => {
    const [before = '', after = ''] = line.split(' - ')
    const [, , , root, at] = before.split(' ')
    const [type, , options = ''] = after.split(' ')
    if (root === undefined || at === undefined) return []
    if (type === 'cgroup2') return [{ at, root, names: undefined }]
    if (type !== 'cgroup') return []
    const controllers = options.split(',').filter((option) => option !== 'rw' && option !== 'ro')
    return [{ at, root, names: [controllers.join(','), ...controllers] }]
  })
}

function isWithin(path: string, root: string): boolean {
  return root === '/' || path === root || path.startsWith(`${root}/`)
}

type Limit = Partial<HostShare>

function memoryLimit(dir: string, read: ReadText): Limit {
  const numberIn = (name: string): number | undefined => number(read(posix.join(dir, name)))
  // Above `memory.high` a group is slowed down until it has given memory back.
  const limits = ['memory.max', 'memory.high', 'memory.limit_in_bytes'].flatMap((name) => numberIn(name) ?? [])
  if (limits.length === 0) return {}
  const memoryBytes = Math.min(...limits)
  const used = numberIn('memory.current') ?? numberIn('memory.usage_in_bytes') ?? 0
  // Inactive file cache counts as free, because the kernel reclaims it on demand.
  const stat = read(posix.join(dir, 'memory.stat')) ?? ''
  const [, cached = '0'] = /^total_inactive_file (\d+)$/m.exec(stat) ?? /^inactive_file (\d+)$/m.exec(stat) ?? []
  return { memoryBytes, memoryFreeBytes: memoryBytes - used + Number(cached) }
}

/** cgroup v2 has `QUOTA PERIOD` in one file, in microseconds. cgroup v1 has a file for each. */
function cpuLimit(dir: string, read: ReadText): Limit {
  const both = read(posix.join(dir, 'cpu.max'))?.split(' ')
  const quota = number(both?.[0] ?? read(posix.join(dir, 'cpu.cfs_quota_us')))
  const period = number(both?.[1] ?? read(posix.join(dir, 'cpu.cfs_period_us')))
  return quota === undefined || period === undefined ? {} : { cpus: quota / period }
}

/** Undefined for `max` and `-1`: no limit. */
function number(text: string | undefined): number | undefined {
  const found = Number(text?.trim() || undefined)
  return found > 0 ? found : undefined
}

/** `Cpus_allowed_list:	0-3,8` */
function cpusAllowed(read: ReadText): number | undefined {
  const [, list] = /^Cpus_allowed_list:\s*([\d,-]+)$/m.exec(read('/proc/self/status') ?? '') ?? []
  return list?.split(',').reduce((sum, range) => {
    const [first, last = first] = range.split('-').map(Number)
    return sum + (last ?? 0) - (first ?? 0) + 1
  }, 0)
}

function readText(path: string): string | undefined {
  try {
    return readFileSync(path, 'utf8')
  } catch {
    return undefined // another version of control groups, or none
  }
}
