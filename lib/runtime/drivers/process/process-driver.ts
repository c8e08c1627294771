/**
 * The driver that runs tasks as child processes, and makes sure that none outlives its peer. Each start of a driver has a mark: a
 * random id that its tasks carry in SKEIN_GUARD, by which leftover processes are found. The guardian is a helper shell that kills
 * the tasks if the peer dies.
 */

import { randomUUID } from 'node:crypto'
import { readdir, readFile, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { abortedError, isSkeinError, messageOf, SkeinError } from '../../../base/errors.js'
import { mkdir, rm, rmdir, writeFile } from '../../../base/storage/queued-files.js'
import { needsWsl } from '../../../base/windows.js'
import { rejectUnknownOptions } from '../../../model/options.js'
import type { Assigned, DriverDescription, KeptLog, RuntimeDriver, Unit } from '../driver.js'
import { hostShare } from '../host-share.js'
import { lineBytesMax } from '../line-splitter.js'
import { LogStore, unitPrefix } from '../log-store.js'
import { readyCommand } from './command.js'
import { Guardian, markVariable } from './guardian.js'
import { ownPidNamespace } from './liveness-socket.js'
import { OutputPipes, openPipes, type PipePaths } from './output-pipes.js'
import { findMarked, isRunning, startTimeOf } from './proc-table.js'
import { ProcessTrees } from './process-trees.js'
import { ProcessUnit, settleMs } from './process-unit.js'
import { findDeadPeers, removeOwnFiles, removeSharedFiles, type TaskFileLayout, TaskFiles } from './task-files.js'

/** Where `processDriver` keeps the files of tasks, and how much of their output. */
export interface ProcessDriverOptions {
  /** The directory for logs and process records, used by one peer at a time. Default: logs in memory, no records. */
  readonly dir?: string | undefined
  /** Bytes of one log file of a task, from 32 KiB. Default 1 MiB. */
  readonly logBytesMax?: number | undefined
  /** Log files kept per task: at most logBytesMax × logFilesMax bytes. Default 2. */
  readonly logFilesMax?: number | undefined
  /** Size limit for the logs of all ended tasks together; the oldest are dropped first. Default 1 GiB, in memory 64 MiB. */
  readonly endedLogsBytesMax?: number | undefined
}

/**
 * Runs each task as a child process in its own process group.
 *
 * Environment: the peer's PATH, HOME, LANG and TMPDIR, then the task's variables, then SKEIN_TASK, SKEIN_SERVICE, SKEIN_SLOT and
 * SKEIN_GUARD (used to find leftover processes). The working directory defaults to the peer's.
 *
 * Secrets are files of mode 0400 in $SKEIN_SECRETS, on tmpfs if /dev/shm is a tmpfs. Configs are files of mode 0444 under
 * $SKEIN_CONFIGS: the target /etc/app.conf becomes $SKEIN_CONFIGS/etc/app.conf. Both exist from the start of the process until
 * its whole group has ended, or until the peer exits for any reason.
 *
 * The stop signal goes to the whole group, followed by SIGKILL after the grace period. When the first process ends, the rest of
 * its group is killed. If process 1 is Node and Perl is installed, a helper reaps the task's orphans: see `reaper`.
 *
 * Output is kept in bounded, rotating files until the task is no longer listed. A task that floods its output blocks on the pipe.
 * On Linux a task may open its output by path (`/dev/stdout`).
 *
 * No task outlives its peer: see `Guardian`. If the guardian is killed too, the next start on the same `dir` kills the leftovers,
 * even after `dir` was moved. A start on a copy of `dir` leaves a running peer's tasks alone. If /dev/shm is a tmpfs or there was
 * no `dir`, the next start of any peer of this user kills the leftovers that it can see. Processes that left their group are
 * found only on Linux and only if they kept their environment, so commands should stay in the foreground.
 *
 * `resources.limit` is NOT enforced. `resources.reserve` counts for placement only.
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION
 * @example
 * import { createPeer, processDriver } from 'skein'
 *
 * const peer = await createPeer({ drivers: [processDriver({ logBytesMax: 10 * 1024 ** 2 })] })
 * await peer.services.create({ name: 'api', task: { command: ['node', 'server.mjs'], workingDir: '/srv/api' } })
 */
export function processDriver(options: ProcessDriverOptions = {}): RuntimeDriver {
  rejectUnknownOptions('processDriver', options, ['dir', 'logBytesMax', 'logFilesMax', 'endedLogsBytesMax'])
  const { dir, logBytesMax = 1024 * 1024, logFilesMax = 2 } = options
  const { endedLogsBytesMax = dir === undefined ? 64 * 1024 * 1024 : 1024 ** 3 } = options
  requireInteger('logBytesMax', logBytesMax, 2 * lineBytesMax)
  requireInteger('logFilesMax', logFilesMax, 1)
  requireInteger('endedLogsBytesMax', endedLogsBytesMax, 0)
  const logOptions = { dir, bytesMax: logBytesMax, filesMax: logFilesMax, endedBytesMax: endedLogsBytesMax }
  // A use after `close` is a new start, with a mark and a guardian of its own.
  let start: ProcessDriver | undefined
  const started = (): ProcessDriver => (start ??= new ProcessDriver(dir, new LogStore(logOptions)))
  return {
    name: 'process',
    abilities: ['exec', 'stats'],
    describe: () => started().describe(),
    prepare: (task, signal) => started().prepare(task, signal),
    recover: () => started().recover(),
    kept: () => started().kept(),
    async close() {
      const ending = start
      start = undefined
      await ending?.close()
    },
  }
}

/** The on-disk record of a running task's first process. The start time guards against pid reuse. */
interface ProcessRecord {
  readonly pid: number
  readonly startedAt: string | undefined
  /** The peer's process: see `ownerHere`. Records of earlier releases have none. */
  readonly owner: string | undefined
}

/** The environment variables that point to a task's secrets and configs. */
const dirVariables = { secrets: 'SKEIN_SECRETS', configs: 'SKEIN_CONFIGS' } as const satisfies Record<
  keyof TaskFileLayout,
  string
>
/** Identifies the directory's owner in three lines: the mark of the last start, the directory's inode, the peer's process. */
const markFile = 'guard'
const recordFile = 'process.json'
/** Other users must not read task output. */
const privateMode = 0o700
/** The maximum number of scans per sweep. One is not enough, because a process may fork during a scan. */
const sweepRoundsMax = 8
/** The time limit for one sweep, including the kills. */
const sweepMaxMs = 15_000
/** The interval for polling whether killed processes have ended. */
const endPollMs = 5

class ProcessDriver {
  readonly #dir: string | undefined
  readonly #logs: LogStore
  readonly #mark = randomUUID()
  readonly #trees = new ProcessTrees()
  readonly #files: TaskFiles
  readonly #guardian: Guardian
  readonly #pipes: OutputPipes
  /** Ids of tasks whose processes run now. */
  readonly #running = new Set<string>()
  #opened: Promise<void> | undefined
  #sweepUnderWay: Promise<void> | undefined
  #sweepNext: Promise<void> | undefined

  constructor(dir: string | undefined, logs: LogStore) {
    this.#dir = dir
    this.#logs = logs
    this.#files = new TaskFiles(this.#mark, dir)
    this.#guardian = new Guardian(this.#mark, this.#files.root)
    this.#pipes = new OutputPipes(this.#files.root)
  }

  async describe(): Promise<DriverDescription> {
    const { cpus, memoryBytes } = hostShare()
    return {
      cpus,
      memoryBytes,
      platform: `${process.platform}/${process.arch}`,
      limits: 'ignored',
    }
  }

  async prepare(task: Assigned, signal: AbortSignal): Promise<Unit> {
    if (process.platform === 'win32') {
      throw new SkeinError('ERR_SKEIN_TASK_REJECTED', needsWsl('the process driver'), { task: task.id })
    }
    const command = await readyCommand(task, process.env)
    await this.#open()
    const log = await this.#logs.open(task.id)
    const dir = this.#logs.dirOf(task.id)
    if (signal.aborted) throw abortedError('prepare', 'stopped while it was prepared')
    const { id, secrets, configs } = task
    let pipes: PipePaths | undefined
    const wipe = (): void => {
      for (const data of secrets.values()) data.fill(0)
    }
    let recorded = Promise.resolve()
    return new ProcessUnit(command, { ...command.env, ...this.#dirsOf(task), [markVariable]: this.#mark }, log, {
      trees: this.#trees,
      preparePipes: async () => {
        this.#files.claim()
        pipes = await this.#pipes.reserve()
      },
      openPipes: () => {
        const opened = pipes && openPipes(pipes)
        pipes = undefined
        return opened
      },
      beforeSpawn: () => {
        // Create the directory first, because the guardian's arguments reveal its name to every user of this host.
        this.#files.claim()
        this.#guardian.ensure()
        if (secrets.size === 0 && configs.size === 0) return
        this.#files.write(id, task)
        wipe()
      },
      notSpawned: () => {
        wipe()
        if (pipes !== undefined) this.#pipes.giveBack(pipes)
        pipes = undefined
        return this.#files.remove(id)
      },
      spawned: (group) => {
        this.#guardian.watch(group)
        this.#running.add(task.id)
        if (dir !== undefined) recorded = recordProcess(dir, group)
        return recorded
      },
      ended: async (group) => {
        this.#running.delete(task.id)
        const swept = this.#sweep()
        try {
          await this.#files.remove(id)
          await recorded
          if (dir !== undefined) await rm(join(dir, recordFile), { force: true })
        } finally {
          await swept
          this.#guardian.forget(group)
        }
      },
      closed: () => this.#logs.ended(id, log),
      removed: () => this.#logs.remove(id),
    })
  }

  /** Adopts nothing, because a process is useless once its pipes are gone. Leftover processes are killed and then replaced. */
  async recover(): Promise<ReadonlyMap<string, Unit>> {
    await this.#open()
    return new Map()
  }

  async kept(): Promise<ReadonlyMap<string, KeptLog>> {
    await this.#open()
    return await this.#logs.kept()
  }

  async close(): Promise<void> {
    await this.#opened
    await this.#guardian.close()
    await this.#files.close()
  }

  /** `SKEIN_SECRETS` and `SKEIN_CONFIGS`, each only if the task has any. */
  #dirsOf(task: Assigned): Readonly<Record<string, string>> {
    const kinds = (['secrets', 'configs'] as const).filter((kind) => task[kind].size > 0)
    return Object.fromEntries(kinds.map((kind) => [dirVariables[kind], this.#files.dirOf(task.id, kind)]))
  }

  #open(): Promise<void> {
    this.#opened ??= this.#takeOver().catch((error: unknown) => {
      this.#opened = undefined
      throw error
    })
    return this.#opened
  }

  /**
   * Cleans up after dead peers, then claims the directory. Kills the processes of an earlier start, keeps only their logs, and
   * writes this start's mark.
   */
  async #takeOver(): Promise<void> {
    const dir = this.#dir
    await cleanUpDeadPeers()
    if (dir === undefined) return
    try {
      // An existing directory keeps its mode, because it may be shared or a volume. The task directories in it are private.
      await mkdir(dir, { recursive: true, mode: privateMode })
      const taskDirs = (await readdir(dir)).filter((name) => name.startsWith(unitPrefix)).map((name) => join(dir, name))
      const dirId = await dirIdOf(dir)
      const [mark = '', markedDirId, owner = ''] = (await readText(join(dir, markFile)))?.split('\n') ?? []
      if (markedDirId === dirId) for (const unit of taskDirs) await rejectLiveTask(dir, unit, owner)
      // In a copy of a running peer's directory, the records refer to that peer's live tasks.
      const belongsToLivePeer = markedDirId !== dirId && mayRun(owner)
      if (mark !== '' && !belongsToLivePeer) {
        for (const unit of taskDirs) await killRecorded(unit)
        await killMarked(mark, () => true)
        await removeSharedFiles(mark)
      }
      await removeOwnFiles(mark, dir)
      for (const unit of taskDirs) {
        await rm(join(unit, recordFile), { force: true })
        await rmdir(unit).catch(() => {}) // not empty: its task has printed something
      }
      // The mark reveals the path of the secrets. Remove the old file, because overwriting would keep its mode.
      await rm(join(dir, markFile), { force: true })
      await writeFile(join(dir, markFile), [this.#mark, dirId, ownerHere()].join('\n'), { mode: 0o600 })
    } catch (error) {
      if (isSkeinError(error, 'ERR_SKEIN_DIR_IN_USE')) throw error
      throw new SkeinError(
        'ERR_SKEIN_DIR_UNUSABLE',
        `process driver: cannot use ${dir}: ${messageOf(error)}`,
        { dir },
        { cause: error },
      )
    }
  }

  /** Kills processes that left the group of an ended task. One sweep serves all calls made before it began. */
  #sweep(): Promise<void> {
    this.#sweepNext ??= (this.#sweepUnderWay ?? Promise.resolve()).then(() => {
      this.#sweepUnderWay = this.#sweepNext
      this.#sweepNext = undefined
      const swept = killMarked(this.#mark, (task) => task === undefined || !this.#running.has(task))
      // Reading /proc can block on a hung process. That must not hold up the end of other tasks.
      return Promise.race([swept, sleep(sweepMaxMs, undefined, { ref: false })])
    })
    return this.#sweepNext
  }
}

/** Removes the tasks and files of peers that died together with their guardians, and may never start again. */
async function cleanUpDeadPeers(): Promise<void> {
  for (const { mark, isSeenHere } of await findDeadPeers()) {
    // `isSeenHere` is false for a peer of another pid namespace, whose tasks cannot be killed from here. Then remove only its
    // tasks' files, and keep the socket that proves its death for a peer that can see them.
    if (isSeenHere) await killMarked(mark, () => true)
    await removeSharedFiles(mark, isSeenHere ? 'all' : 'tasks')
  }
}

/** Identifies a directory by device and inode. A move keeps both, and a copy gets a new inode. */
async function dirIdOf(dir: string): Promise<string> {
  const { dev, ino } = await stat(dir, { bigint: true }) // inode numbers can exceed 2^53
  return `${dev}:${ino}`
}

/** Identifies this process by pid, start time and pid namespace. */
function ownerHere(): string {
  const { pid } = process
  return [pid, startTimeOf(pid) ?? '', ownPidNamespace()].join(' ')
}

/** Whether the owner may still run. An owner in another pid namespace cannot be checked, so it counts as running. */
function mayRun(owner: string): boolean {
  const [pid = '', startedAt = '', pidNamespace = ''] = owner.split(' ')
  if (pidNamespace !== ownPidNamespace()) return true
  return startedAt !== '' && startTimeOf(Number(pid)) === startedAt && isRunning(Number(pid))
}

/**
 * Best effort: without the record, the mark in the environment still finds the process. A synchronous write would freeze the peer
 * on a hung disk, and so defeat self-fencing.
 */
async function recordProcess(dir: string, pid: number): Promise<void> {
  const record: ProcessRecord = { pid, startedAt: startTimeOf(pid), owner: ownerHere() }
  try {
    await mkdir(dir, { recursive: true, mode: privateMode })
    await writeFile(join(dir, recordFile), JSON.stringify(record), { mode: 0o600 })
  } catch {
    // A full disk must not keep a task from running.
  }
}

/** @throws {SkeinError} ERR_SKEIN_DIR_IN_USE if the task and its peer both run, because it would be killed as a leftover */
async function rejectLiveTask(dir: string, unitDir: string, markedOwner: string): Promise<void> {
  const record = parseRecord(await readText(join(unitDir, recordFile)))
  if (record === undefined || startTimeOf(record.pid) !== record.startedAt || !isRunning(record.pid)) return
  const owner = record.owner ?? markedOwner
  const [pid, , pidNamespace] = owner.split(' ')
  if (pidNamespace !== ownPidNamespace() || !mayRun(owner)) return
  const message = `process driver: ${dir} is in use by the tasks of another peer (pid ${pid}); give each processDriver its own dir`
  throw new SkeinError('ERR_SKEIN_DIR_IN_USE', message, { dir })
}

async function killRecorded(unitDir: string): Promise<void> {
  const record = parseRecord(await readText(join(unitDir, recordFile)))
  if (record?.startedAt === undefined || startTimeOf(record.pid) !== record.startedAt) return
  kill(-record.pid)
}

async function killMarked(mark: string, isLeftover: (task: string | undefined) => boolean): Promise<void> {
  const killed = new Set<number>()
  for (let round = 0; round < sweepRoundsMax; round++) {
    const left = (await findMarked(markVariable, mark)).filter(({ task }) => isLeftover(task))
    if (left.length === 0) break
    for (const { pid } of left) {
      kill(pid)
      killed.add(pid)
    }
  }
  // A killed process loses its environment, and so its mark, before it releases its files and ports. Wait for its exit.
  const untilMs = performance.now() + settleMs
  while ([...killed].some(isRunning) && performance.now() < untilMs) await sleep(endPollMs)
}

function kill(pid: number): void {
  try {
    process.kill(pid, 'SIGKILL')
  } catch {
    // The process has already ended, or now belongs to another user.
  }
}

async function readText(file: string): Promise<string | undefined> {
  try {
    return await readFile(file, 'utf8')
  } catch {
    return undefined // not there: nothing was left behind
  }
}

/** Returns undefined for a torn or foreign file. */
function parseRecord(text: string | undefined): ProcessRecord | undefined {
  try {
    const value: unknown = JSON.parse(text ?? 'null')
    if (typeof value !== 'object' || value === null || !('pid' in value) || !('startedAt' in value)) return undefined
    const { pid, startedAt } = value
    if (!Number.isSafeInteger(pid) || (pid as number) <= 1 || typeof startedAt !== 'string') return undefined
    return { pid: pid as number, startedAt, owner: 'owner' in value ? String(value.owner) : undefined }
  } catch {
    return undefined
  }
}

function requireInteger(option: string, got: number, least: number): void {
  if (Number.isSafeInteger(got) && got >= least) return
  throw new SkeinError(
    'ERR_SKEIN_INVALID_OPTION',
    `processDriver: ${option}: expected a whole number from ${least}, got ${got}`,
    {
      option,
      got,
    },
  )
}
