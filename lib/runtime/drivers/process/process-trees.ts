/**
 * Measures the CPU, memory and disk I/O of process tasks through Linux's /proc. Other systems have no metrics. A process belongs
 * to a task if it is in the session of the task's first process (the root), or descends from a process of the task.
 */
import { readdirSync } from 'node:fs'
import { totalmem } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import { SkeinError } from '../../../base/errors.js'
import type { UnitStats } from '../../../model/tasks/task-io.js'
import { addKnown, definedFields } from '../../../model/tasks/usage.js'
import type { UnitUsage } from '../driver.js'
import { numberAfter, readSmallFile } from '../small-file.js'
import { type ProcessStat, parseStat } from './proc-table.js'

export interface ProcFiles {
  pids(): readonly number[]
  read(path: string): string | undefined
}

interface Tree {
  readonly pids: number[]
  cpuTicks: number
  residentPages: number
  threads: number
}

/** USER_HZ, which is 100 on every architecture that Node runs on. */
const ticksPerSecond = 100
const statsMs = 1_000

const procFiles: ProcFiles = {
  pids() {
    try {
      return process.platform === 'linux' ? readdirSync('/proc').map(Number).filter(Number.isInteger) : []
    } catch {
      return [] // /proc is not mounted
    }
  },
  read: (path) => readSmallFile(`/proc/${path}`),
}

export class ProcessTrees {
  readonly #files: ProcFiles
  /** The first process of each running task. */
  readonly #roots = new Set<number>()
  /** Each process of the host as it was first seen. Only those of tasks are read again, so a crowded host costs little. */
  #seen = new Map<number, Pick<ProcessStat, 'parent' | 'session'> & { root?: number }>()
  /** Serves all tasks that are measured in the same turn of the event loop. */
  #scan: ReadonlyMap<number, Tree> | undefined
  #pageBytes: number | undefined

  constructor(files = procFiles) {
    this.#files = files
  }

  add(root: number): void {
    this.#roots.add(root)
  }

  delete(root: number): void {
    this.#roots.delete(root)
    // Without tasks there are no scans, so a reused pid would go unnoticed.
    if (this.#roots.size === 0) this.#seen.clear()
  }

  /** Memory is the sum of the resident sets, so pages that processes share count for each of them. */
  usage(root: number): UnitUsage | undefined {
    const tree = this.#treeOf(root)
    return tree && { cpuSeconds: tree.cpuTicks / ticksPerSecond, memoryBytes: tree.residentPages * this.#pageSize() }
  }

  /** The kernel does not count network traffic by process. @throws {SkeinError} ERR_SKEIN_PRECONDITION */
  async stats(root: number, signal: AbortSignal): Promise<UnitStats> {
    const [before, beganMs] = [this.#treeOf(root), performance.now()]
    if (before !== undefined) await sleep(statsMs, undefined, { signal })
    const tree = this.#treeOf(root)
    if (before === undefined || tree === undefined) {
      const reason = process.platform === 'linux' ? '/proc does not show its process' : 'processes are measured on Linux only'
      throw new SkeinError('ERR_SKEIN_PRECONDITION', `the task has no figures: ${reason}`, {
        what: 'driver',
        reason: 'unsupported',
      })
    }
    const counts = tree.pids.map((pid) => this.#files.read(`${pid}/io`))
    const sum = (name: string) => counts.map((text) => numberAfter(name, text)).reduce(addKnown, undefined)
    return {
      cpus: Math.max(0, tree.cpuTicks - before.cpuTicks) / ticksPerSecond / ((performance.now() - beganMs) / 1_000),
      memoryBytes: tree.residentPages * this.#pageSize(),
      memoryLimitBytes: totalmem(),
      pids: tree.threads,
      ...definedFields({ readBytes: sum('read_bytes'), writtenBytes: sum('write_bytes') }),
    }
  }

  #treeOf(root: number): Tree | undefined {
    if (this.#scan === undefined) {
      this.#scan = this.#walk()
      queueMicrotask(() => {
        this.#scan = undefined
      })
    }
    return this.#scan.get(root)
  }

  #walk(): ReadonlyMap<number, Tree> {
    const statOf = (pid: number): ProcessStat | undefined => parseStat(this.#files.read(`${pid}/stat`) ?? '')
    const [before, fresh] = [this.#seen, new Map<number, ProcessStat>()]
    this.#seen = new Map()
    for (const pid of this.#files.pids()) {
      const stat = before.has(pid) ? undefined : statOf(pid)
      if (stat !== undefined) fresh.set(pid, stat)
      const seen = before.get(pid) ?? (stat && { parent: stat.parent, session: stat.session })
      if (seen !== undefined) this.#seen.set(pid, seen)
    }
    const trees = new Map<number, Tree>()
    for (const [pid, seen] of this.#seen) {
      const root = this.#rootOf(pid)
      const stat = root === undefined ? undefined : (fresh.get(pid) ?? statOf(pid))
      if (root === undefined || stat === undefined) continue
      seen.root = root
      const tree = trees.get(root) ?? { pids: [], cpuTicks: 0, residentPages: 0, threads: 0 }
      trees.set(root, tree)
      tree.pids.push(pid)
      tree.cpuTicks += stat.cpuTicks
      tree.residentPages += stat.residentPages
      tree.threads += stat.threads
    }
    return trees
  }

  /**
   * The root of the task that `pid` belongs to. The depth is bounded, because reused pids could make the cached parents form a
   * cycle.
   */
  #rootOf(pid: number, depthLeft = 64): number | undefined {
    if (this.#roots.has(pid)) return pid
    const seen = this.#seen.get(pid)
    if (seen === undefined || depthLeft === 0) return undefined
    if (this.#roots.has(seen.session)) return seen.session
    return seen.root !== undefined && this.#roots.has(seen.root) ? seen.root : this.#rootOf(seen.parent, depthLeft - 1)
  }

  /** Node does not tell the size of a page, which is 4, 16 or 64 KiB. */
  #pageSize(): number {
    this.#pageBytes ??= 1024 * (numberAfter('KernelPageSize', this.#files.read('self/smaps')) ?? 4)
    return this.#pageBytes
  }
}
