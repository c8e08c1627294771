import { readFileSync, readFile as readFileThen } from 'node:fs'
import { readdir, readFile } from 'node:fs/promises'
import { codeOf } from '../../../base/errors.js'
import { realTimers } from '../../../base/timers.js'

/**
 * Reads process information from Linux's /proc. On other systems the results are empty, and callers skip the work that depends on
 * them.
 */

/** A process whose environment has the variable that marks it as part of one of a peer's tasks. */
export interface MarkedProcess {
  readonly pid: number
  /** Value of SKEIN_TASK. */
  readonly task: string | undefined
}

export interface ProcessStat {
  readonly state: string
  readonly parent: number
  readonly session: number
  /** Includes the children that the process has waited for. */
  readonly cpuTicks: number
  readonly threads: number
  readonly residentPages: number
  readonly group: number
  /** The start time in clock ticks since boot. Pids are reused, but a pid and a start time identify one process. */
  readonly startedAt: string
  readonly exitStatus: number
}

/** The process's start time as an opaque string, or undefined if there is no such process. */
export function startTimeOf(pid: number): string | undefined {
  return readStatSync(pid)?.startedAt
}

/** The wait status of an exiting process that is not reaped yet. 0 while it runs, undefined if unknown. */
export function exitStatusOf(pid: number): number | undefined {
  return readStatSync(pid)?.exitStatus
}

/** Whether the process runs. A zombie does not count, except on systems without /proc. */
export function isRunning(pid: number): boolean {
  try {
    process.kill(pid, 0)
  } catch (error) {
    return !isNoSuchProcess(error)
  }
  if (process.platform !== 'linux') return true
  const stat = readStatSync(pid)
  return stat !== undefined && !isZombieOrDead(stat)
}

/** Polls whether any process of a group runs. Zombies do not count. */
export class GroupWatch {
  readonly #group: number
  /** The pid found alive last time. Checking it first usually avoids a scan of /proc. */
  #last: number | undefined

  constructor(group: number) {
    this.#group = group
  }

  async isAlive(): Promise<boolean> {
    try {
      process.kill(-this.#group, 0)
    } catch (error) {
      return !isNoSuchProcess(error)
    }
    if (process.platform !== 'linux') return true
    if (this.#last !== undefined && (await this.#isLiveMember(this.#last))) return true
    for (const pid of await pids()) {
      if (!(await this.#isLiveMember(pid))) continue
      this.#last = pid
      return true
    }
    return false
  }

  async #isLiveMember(pid: number): Promise<boolean> {
    const stat = await readStat(pid)
    return stat?.group === this.#group && !isZombieOrDead(stat)
  }
}

/** Every process whose environment has `variable` set to `value`. */
export async function findMarked(variable: string, value: string): Promise<MarkedProcess[]> {
  const mark = `\0${variable}=${value}\0`
  const found: MarkedProcess[] = []
  for (const pid of await pids()) {
    const environment = await readEnvironment(pid)
    if (!environment.includes(mark)) continue
    found.push({ pid, task: /\0SKEIN_TASK=([^\0]*)\0/.exec(environment)?.[1] })
  }
  return found
}

async function pids(): Promise<number[]> {
  try {
    return (await readdir('/proc')).map(Number).filter(Number.isInteger)
  } catch {
    return [] // no /proc
  }
}

function isNoSuchProcess(error: unknown): boolean {
  return codeOf(error) === 'ESRCH'
}

/** A zombie or dead process holds no resources except its pid. */
function isZombieOrDead(stat: ProcessStat): boolean {
  return stat.state === 'Z' || stat.state === 'X'
}

function readStatSync(pid: number): ProcessStat | undefined {
  try {
    return parseStat(readFileSync(`/proc/${pid}/stat`, 'latin1'))
  } catch {
    return undefined // no such process, or no /proc
  }
}

async function readStat(pid: number): Promise<ProcessStat | undefined> {
  try {
    return parseStat(await readFile(`/proc/${pid}/stat`, 'latin1'))
  } catch {
    return undefined // it ended while we looked
  }
}

const readMaxMs = 1_000
/** Pending reads by pid. Each blocks one of the few pool threads, so concurrent callers share a read. */
const reading = new Map<number, Promise<string>>()

/** Returns '' if the process has ended, belongs to another user, or cannot be read within `readMaxMs`. */
function readEnvironment(pid: number): Promise<string> {
  // Each start of the driver reads all processes of the host. Callbacks cost a third of what file handles and abortable timers
  // do.
  const text =
    reading.get(pid) ??
    new Promise<string>((resolve) => {
      readFileThen(`/proc/${pid}/environ`, 'latin1', (error, read) => {
        reading.delete(pid)
        resolve(error === null ? `\0${read}\0` : '')
      })
    })
  reading.set(pid, text)
  return new Promise((resolve) => {
    const timer = realTimers.setTimeout(resolve, readMaxMs, '').unref()
    void text.then(resolve).then(() => realTimers.clearTimeout(timer))
  })
}

/** `pid (name) state parent group …`: the name may hold anything, so read from its last bracket. Field numbers: proc(5). */
export function parseStat(text: string): ProcessStat | undefined {
  const fields = text.slice(text.lastIndexOf(')') + 2).split(' ')
  const [state, , group] = fields
  const startedAt = fields[22 - 3]
  if (state === undefined || group === undefined || startedAt === undefined) return undefined
  const field = (number: number): number => Number(fields[number - 3]) || 0
  return {
    state,
    parent: field(4),
    group: Number(group),
    session: field(6),
    cpuTicks: field(14) + field(15) + field(16) + field(17),
    threads: field(20),
    startedAt,
    residentPages: field(24),
    exitStatus: field(52),
  }
}
