/** Finds out whether the engine can take containers: it responds in time, is recent enough, and has disk space. */
import type { StatsFs } from 'node:fs'
import { statfs } from 'node:fs/promises'
import { messageOf, SkeinError } from '../../../base/errors.js'
import { driverPhrases } from '../../../model/legacy-text/tasks.js'
import type { DriverStatus } from '../../../model/nodes/node.js'
import { type StoreInfo, separateLayersDir } from './containerd-dir.js'
import type { Engine } from './engine.js'

export interface EngineInfo extends StoreInfo {
  readonly ServerVersion: string
  readonly NCPU: number
  readonly MemTotal: number
  /** Set if images and container layers are on another disk than `DockerRootDir`. */
  readonly layersDir?: string | undefined
  readonly LoggingDriver: string
  readonly MemoryLimit: boolean
  readonly CpuCfsQuota: boolean
  readonly PidsLimit: boolean
  readonly OperatingSystem: string
  readonly SecurityOptions?: readonly string[] | null
  readonly LiveRestoreEnabled?: boolean
  readonly FirewallBackend?: { readonly Driver: string }
  readonly isPodman?: boolean
}

/** Why the peer cannot use the engine's bridges, or undefined if it can. */
export function hiddenBridgesReason({ OperatingSystem, SecurityOptions, isPodman }: EngineInfo): string | undefined {
  if (isPodman) return 'Podman has a network stack of its own, on which skein serves no names'
  const isApart =
    process.platform !== 'linux' || OperatingSystem === 'Docker Desktop' || SecurityOptions?.includes('name=rootless')
  return isApart ? 'the bridges of Docker Desktop and of a rootless engine are out of reach' : undefined
}

export function hidesBridges(info: EngineInfo): boolean {
  return hiddenBridgesReason(info) !== undefined
}

/** Running containers notice a lost engine at once, so this period matters only for idle nodes, hangs and disks. */
const healthyPeriodMs = 5_000
const troubledPeriodMs = 1_000
/** A reload of the engine can enable `live-restore`, so its settings are read again about once a minute. */
const checksPerReading = 12
/** With a shorter deadline, an engine that starts many containers on a small host would count as slow. */
export const engineTimeoutMs = 10_000
/** Below this, containers fail in obscure ways. A larger reserve would shut out nodes that can still run small images. */
export const freeBytesMin = 32 * 1024 ** 2

export class EngineWatch {
  /** As the engine last reported it. Unlike `info`, it is known during an outage. */
  hasLiveRestore = false
  readonly #engine: Engine
  readonly #checked: (hasChanged: boolean) => void
  #status: DriverStatus = {}
  #info: EngineInfo | undefined
  #checking: Promise<void> | undefined
  #timer: NodeJS.Timeout | undefined
  #checks = 0

  /** @param checked Called after each check. */
  constructor(engine: Engine, checked: (hasChanged: boolean) => void) {
    this.#engine = engine
    this.#checked = checked
  }

  get status(): DriverStatus {
    return this.#status
  }

  /** Undefined while the engine does not respond. */
  get info(): EngineInfo | undefined {
    return this.#info
  }

  /** Checks now, and periodically from then on. Never rejects. */
  check(): Promise<void> {
    if (this.#checking !== undefined) return this.#checking
    this.stop()
    // Requests have deadlines, but a query of a hung disk has none.
    this.#timer = setTimeout(() => {
      this.#status = { ...this.#status, trouble: "the Docker engine's disk does not respond" }
      this.#checked(true)
    }, 4 * engineTimeoutMs).unref()
    this.#checking = this.#probe().then((status) => {
      this.#checking = undefined
      this.stop()
      if (this.#engine.isClosed) return
      const hasChanged = status.trouble !== this.#status.trouble || status.runtime !== this.#status.runtime
      this.#status = status
      this.#timer = setTimeout(() => void this.check(), status.trouble === undefined ? healthyPeriodMs : troubledPeriodMs).unref()
      this.#checked(hasChanged)
    })
    return this.#checking
  }

  /** @throws {SkeinError} ERR_SKEIN_PRECONDITION with the engine's trouble */
  async ready(): Promise<EngineInfo> {
    if (this.info === undefined || this.status.trouble !== undefined) await this.check()
    const { info, status } = this
    if (info !== undefined && status.trouble === undefined) return info
    throw new SkeinError('ERR_SKEIN_PRECONDITION', status.trouble ?? 'the docker driver is closed', {
      what: 'engine',
      reason: 'engine-failed',
    })
  }

  /** Unlike `ready`, this accepts known information about an engine that has trouble now. */
  async lastInfo(): Promise<EngineInfo> {
    return this.info ?? (await this.ready())
  }

  stop(): void {
    clearTimeout(this.#timer)
  }

  async #probe(): Promise<DriverStatus> {
    const timeoutMs = engineTimeoutMs
    let { runtime = '' } = this.#status
    try {
      // The engine spawns processes to answer /version and /info. The periodic check asks for something cheaper.
      if (this.#info !== undefined) {
        await this.#engine.read('/containers/json', { query: { limit: 1 }, timeoutMs })
        // The check does not wait for this, because a busy engine is slow to answer it.
        if (++this.#checks % checksPerReading === 0) void this.#readLiveRestore()
      } else {
        runtime = await this.#engine.greet(timeoutMs)
        const info = await this.#engine.read<EngineInfo>('/info', { timeoutMs })
        this.#info = { ...info, isPodman: runtime.startsWith('Podman'), layersDir: await separateLayersDir(info) }
        this.hasLiveRestore = this.#info.LiveRestoreEnabled === true
      }
    } catch (error) {
      this.#info = undefined
      return { trouble: messageOf(error) }
    }
    const { DockerRootDir, layersDir } = this.#info
    // A directory is not visible if the engine runs in a virtual machine, or the peer in a container. Only root sees whether the
    // volumes have a disk of their own.
    const dirs = [DockerRootDir, layersDir ?? '', `${DockerRootDir}/volumes`]
    const disks: (StatsFs | undefined)[] = []
    // One at a time, because each query of a hung disk blocks a thread.
    for (const dir of dirs) disks.push(await statfs(dir).catch(() => undefined))
    const trouble = diskProblem(DockerRootDir, disks[0]) ?? (layersDir && diskProblem(layersDir, disks[1]))
    const free = disks.flatMap((disk) => (disk?.blocks ? disk.bavail * disk.bsize : []))
    const health = {
      ...(free.length > 0 && { engineDiskFreeBytes: Math.min(...free) }),
      ...(!hidesBridges(this.#info) && { liveRestore: this.hasLiveRestore }),
    }
    return { runtime, health, ...(trouble !== undefined && { trouble }) }
  }

  async #readLiveRestore(): Promise<void> {
    const info = await this.#engine.read<EngineInfo>('/info', { timeoutMs: engineTimeoutMs }).catch(() => undefined)
    if (info !== undefined) this.hasLiveRestore = info.LiveRestoreEnabled === true
  }
}

function diskProblem(dir: string, disk: StatsFs | undefined): string | undefined {
  if (disk === undefined) return undefined
  const hasInodes = disk.files === 0 || disk.ffree > 0
  if (hasInodes && disk.bavail * disk.bsize >= freeBytesMin) return undefined
  const left = hasInodes ? `less than ${freeBytesMin / 1024 ** 2} MiB` : 'no inodes'
  return `the disk of the ${driverPhrases.engineFull}: ${dir} has ${left} left; free some space`
}
