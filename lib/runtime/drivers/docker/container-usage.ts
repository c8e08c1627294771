/**
 * Reads a container's CPU and memory usage from its cgroup files. Where the peer cannot read those, it falls back to the engine's
 * stats API, with a rate limit.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { definedFields } from '../../../model/tasks/usage.js'
import type { UnitUsage } from '../driver.js'
import { numberAfter, readSmallFile } from '../small-file.js'
import type { Engine } from './engine.js'
import { type EngineStats, usageOf } from './stats.js'

type Read = (path: string) => string | undefined

const mount = '/sys/fs/cgroup'
/** A call costs the engine several milliseconds. At this pace that is about 1 % of a core, and 100 containers take 50 s. */
const paceMs = 500
/** By engine, a promise that resolves when the next stats call may be made. */
const queueTails = new WeakMap<object, Promise<unknown>>()

/**
 * Returns a function that reads the cgroup of a container, of version 1 or 2. Undefined if the process is not in that container:
 * the peer may run in a container itself, or the engine in a virtual machine. @see cgroups(7)
 */
export function cgroupReader(id: string, pid: number, read: Read = readSmallFile): (() => UnitUsage) | undefined {
  const dirOf = cgroupDirs(id, pid, read)
  const numberIn = (path: string): number | undefined => numberAfter('', ` ${read(path) ?? ''}`)
  const usage = (cpuSeconds: number | undefined, bytes: number | undefined, cacheBytes = 0): UnitUsage =>
    definedFields({ cpuSeconds, memoryBytes: bytes && Math.max(0, bytes - cacheBytes) })
  const [cpu, memory, unified] = [dirOf('cpuacct'), dirOf('memory'), dirOf('')]
  if (cpu !== undefined && memory !== undefined)
    return () => {
      const nanos = numberIn(`${cpu}/cpuacct.usage`)
      const cacheBytes = numberAfter('total_inactive_file', read(`${memory}/memory.stat`))
      return usage(nanos && nanos / 1e9, numberIn(`${memory}/memory.usage_in_bytes`), cacheBytes)
    }
  if (unified === undefined) return undefined
  return () => {
    const micros = numberAfter('usage_usec', read(`${unified}/cpu.stat`))
    const cacheBytes = numberAfter('inactive_file', read(`${unified}/memory.stat`))
    return usage(micros && micros / 1e6, numberIn(`${unified}/memory.current`), cacheBytes)
  }
}

function cgroupDirs(id: string, pid: number, read: Read): (controller: string) => string | undefined {
  const lines = (read(`/proc/${pid}/cgroup`) ?? '').split('\n').map((line) => /^\d+:([^:]*):(\/.*)/.exec(line) ?? [])
  return (controller) => {
    const [, controllers, path = ''] = lines.find(([, each]) => each?.split(',').includes(controller)) ?? []
    // An init inside the container moves itself into a cgroup below the container's.
    const parts = path.split('/')
    const own = parts.findIndex((part) => part.includes(id))
    return own < 0 || parts.includes('..')
      ? undefined
      : `${mount}${controllers && `/${controllers}`}${parts.slice(0, own + 1).join('/')}`
  }
}

/**
 * A metric that rises by about what a container writes to files. It needs no root. Version 1 does not count buffered writes, so
 * the page cache stands for them there.
 */
export function writtenBytesOf(id: string, pid: number, read: Read = readSmallFile): number | undefined {
  const dirOf = cgroupDirs(id, pid, read)
  const [memory, unified] = [dirOf('memory'), dirOf('')]
  if (memory !== undefined) return numberAfter('total_cache', read(`${memory}/memory.stat`))
  const [io, stat] = ['io', 'memory'].map((name) => unified && read(`${unified}/${name}.stat`))
  if (io === undefined || stat === undefined) return undefined
  // Stacked devices each count the same write.
  const flushedBytes = Math.max(0, ...Array.from(io.matchAll(/ wbytes=(\d+)/g), ([, digits]) => Number(digits)))
  return flushedBytes + (numberAfter('file_dirty', stat) ?? 0) + (numberAfter('shmem', stat) ?? 0)
}

export function processesOf(id: string, pid: number): readonly string[] {
  const dirOf = cgroupDirs(id, pid, readSmallFile)
  const dir = dirOf('memory') ?? dirOf('')
  return (dir && readSmallFile(`${dir}/cgroup.procs`))?.match(/^\d+(?=\n)/gm) ?? []
}

/** Returns the `usage` of one running container. */
export function containerUsage(
  engine: Pick<Engine, 'read'>,
  { id, pid }: { readonly id: string; readonly pid: number },
  hasExited: () => boolean,
): () => Promise<UnitUsage | undefined> {
  const fromFiles = cgroupReader(id, pid)
  return async () => {
    const usage = fromFiles?.()
    if (usage?.cpuSeconds !== undefined) return usage
    const query = { stream: false, 'one-shot': true }
    const pending = (queueTails.get(engine) ?? Promise.resolve()).then(() =>
      hasExited() ? undefined : engine.read<EngineStats>(`/containers/${id}/stats`, { query, timeoutMs: 5_000 }),
    )
    const rest = (): Promise<void> | undefined => (hasExited() ? undefined : sleep(paceMs, undefined, { ref: false }))
    queueTails.set(engine, pending.then(rest, rest))
    const stats = await pending
    return stats && usageOf(stats)
  }
}
