/**
 * The three hosts and the image registry of the drill (the chaos test). They run inside a "lab": isolated Linux namespaces on
 * this machine.
 */
import { spawn } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { eventually } from '../../../support/engine.js'
import { labAddress } from '../../../support/lab.js'
import { publishImages, type ShopImages } from '../images/index.js'
import { type HostName, hostNames } from '../steps.js'
import { Daemon } from './daemon.js'
import { Host } from './host.js'
import { serveNoNames } from './name-server.js'
import { Outages } from './outages.js'
import { installSoftware } from './software.js'

export interface SiteOptions {
  /** The name of the lab. */
  readonly lab: string
  /** A directory whose `dockerd` keeps its images in containerd's store. */
  readonly engineDir: string
  readonly archive: string | undefined
  readonly asRoot: boolean
}

export const logDir = '/run/lab/logs'
const registryAddress = `${labAddress}:5000`

export class Site {
  readonly hosts: readonly Host[]
  readonly registryOutages = new Outages({ start: () => this.#startRegistry(), stop: () => this.#registry.stop() })
  readonly #registry: Daemon

  constructor({ lab, engineDir, archive, asRoot }: SiteOptions) {
    const software = '/run/lab/software'
    installSoftware(software, archive)
    mkdirSync(logDir)
    // The registry also stands in for Docker Hub.
    const flags = [`--registry-mirror=http://${registryAddress}`, '--insecure-registry=10.99.0.0/24']
    flags.push('--exec-opt=native.cgroupdriver=cgroupfs', `--cgroup-parent=/${lab}`)
    this.hosts = hostNames.map((name, at) => {
      const dockerd = [name === 'h3' ? join(engineDir, 'dockerd') : 'dockerd', ...flags]
      return new Host({ name, number: at + 1, dir: `/run/lab/${name}`, logDir, software, dockerd, asRoot })
    })
    const storage = { filesystem: { rootdirectory: '/run/lab/registry' } }
    writeFileSync(
      '/run/lab/registry.yml',
      JSON.stringify({ version: '0.1', log: { level: 'error' }, storage, http: { addr: registryAddress } }),
    )
    this.#registry = new Daemon({
      logFile: join(logDir, 'registry.log'),
      restartMs: 1_000,
      stopMs: 1_000,
      finalCodes: [],
      // The shell must remain as the parent, because `Daemon` signals the children of the process that it is given.
      spawn: () => spawn('sh', ['-c', 'docker-registry serve /run/lab/registry.yml; exit $?']),
    })
  }

  /** Starts the registry and the engines, but no peer. */
  async open(): Promise<ShopImages> {
    serveNoNames()
    mkdirSync('/run/lab/images')
    const images = this.#startRegistry().then(() => publishImages(registryAddress, '/run/lab/images'))
    await Promise.all([images, ...this.hosts.map((host) => host.switchOn())])
    const { release } = await images
    return { release: (name, behaviour) => this.registryOutages.between(() => release(name, behaviour)) }
  }

  host(name: HostName): Host {
    return this.hosts[hostNames.indexOf(name)] as Host
  }

  async #startRegistry(): Promise<void> {
    this.#registry.start()
    await eventually('the registry answers', () =>
      fetch(`http://${registryAddress}/v2/`).then(
        (response) => response.text(),
        () => undefined,
      ),
    )
  }
}
