/**
 * The simulated cluster for the task data tests. It extends `Site` from test/simulation/drill, which has three hosts with simulated Docker
 * engines in virtual time. Tests write a marker file into a container's storage, and later look for it.
 */
import { pause } from '../../../lib/base/pause.js'
import type { Assigned } from '../../../lib/runtime/drivers/driver.js'
import { type Container, isRunning } from '../drill/simulated/engine.js'
import type { Host } from '../drill/simulated/host.js'
import { type Behaviour, type Program, tagOf } from '../drill/simulated/programs.js'
import { Site, type SiteProxy } from '../drill/simulated/site.js'
import { Terminal } from '../drill/simulated/terminal.js'

export const markerFile = 'order-4711'

export class DataSite extends Site {
  /** The operation was refused, and then repeated with `force`. */
  wasForced = false
  /** The operator's CLI and client. */
  readonly terminal: Terminal = new Terminal(this)
  readonly errors: unknown[] = []
  /**
   * Collects unexpected errors (`escaped`). Before a container starts (`mounted`), it checks that no running container uses the
   * same volume, if that is one that skein created for a single replica.
   */
  readonly checker = {
    mounted: ({ containers }: Host['engine'], { source }: Container) => {
      const isOfSlot = source?.includes('skein-') === true
      if (isOfSlot && [...containers].some((other) => other.source === source && isRunning(other)))
        this.errors.push(new Error(`two containers write ${source}`))
    },
    check() {},
    escaped: (error: unknown) => void this.errors.push(error),
  }

  /** Describes what a task's simulated container runs. Only the image `store` declares `VOLUME /data`. */
  programOf({ serviceName = '', spec: { image = '' } }: Assigned): Program {
    return {
      name: serviceName,
      role: 'db',
      version: tagOf(image),
      settings: '',
      ...(image.includes('/store:') && { volumePath: '/data' }),
    }
  }

  /** Every container starts to serve after a short random delay. */
  behaviourOf(): Behaviour {
    return { afterMs: this.time.between(50, 400), outcome: 'serves' }
  }

  /** These tests send no requests, so the proxy does nothing. */
  proxyOf(): SiteProxy {
    return { handle: () => undefined }
  }

  requestsPerSecond(): number {
    return 0
  }

  running(): readonly { readonly host: Host; readonly container: Container }[] {
    return this.hosts.flatMap((host) =>
      [...host.engine.containers].flatMap((container) => (container.state === 'healthy' ? { host, container } : [])),
    )
  }

  /**
   * Sets the files of the volume or path that a container mounts. A simulated volume's content is only a number, under which
   * `files` lists the file names.
   */
  write({ engine }: Host, { source = '' }: Container, files: readonly string[]): void {
    const data = engine.data.get(source)
    if (data !== undefined) this.files.set(data.content, files)
  }

  /** The host of a running container that sees the marker file. */
  seenOn(): Host | undefined {
    return this.running().find(({ host, container }) => this.#hasMarker(host, container.source ?? ''))?.host
  }

  /** The volumes and paths that contain the marker file. */
  holders(): readonly { readonly host: Host; readonly source: string }[] {
    return this.hosts.flatMap((host) =>
      [...host.engine.data.keys()].flatMap((source) => (this.#hasMarker(host, source) ? { host, source } : [])),
    )
  }

  sleep(ms: number): Promise<void> {
    return pause(this.time.clock, ms)
  }

  /** Resolves with false if the condition does not hold in time. */
  async within(ms: number, holds: () => unknown): Promise<boolean> {
    for (const endMs = this.time.nowMs + ms; !(await holds()); await this.sleep(200)) if (this.time.nowMs >= endMs) return false
    return true
  }

  #hasMarker({ engine }: Host, source: string): boolean {
    return this.files.get(engine.data.get(source)?.content ?? -1)?.includes(markerFile) === true
  }
}
