/**
 * Real Docker engines, a registry and images for tests and benchmarks. They run in a lab: a sandbox of Linux network, mount and
 * PID namespaces that has no route to the outside and needs no teardown. A machine is a network namespace in the lab that acts as
 * a separate host.
 */
import { type ChildProcess, execFileSync, type SpawnOptions, spawn } from 'node:child_process'
import { once } from 'node:events'
import {
  closeSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { dirname, join } from 'node:path'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import type Dockerode from 'dockerode'
import { isolate, labAddress, labBlocker } from './lab.js'

/** An engine runs several short Go programs for each container. These settings save a quarter of their CPU time. */
export const lowCpuGoEnv = { GOGC: 'off', GOMEMLIMIT: '200MiB', GOMAXPROCS: '1' }

/** Where `.ci/run` unpacks the newest engine. scripts/test/engines.mjs looks there too. */
const unpackedDir = '/usr/local/lib/skein-test-engine'

/** Starts the newest engine with containerd's image store. It is undefined until scripts/unpack-engine.sh has finished. */
export const unpackedDockerd = existsSync(join(unpackedDir, 'versions')) ? join(unpackedDir, 'dockerd') : undefined

/** The `dockerd` that tests start, or undefined if they fall back to the installed one. The runner's `--engine` sets the variable. */
export function chosenDockerd(): string | undefined {
  return process.env.SKEIN_TEST_DOCKERD ?? unpackedDockerd
}

let entered: Lab | undefined

/**
 * Call this first in a test file. Outside a lab, it runs the whole file again inside one and exits with its code. If this machine
 * cannot create a lab, the file is skipped with the reason.
 *
 * Benchmarks set `isMeasuring`, which leaves the Go runtime settings of the engines at their defaults. They also default to the
 * installed engine, so that their figures do not change with Debian unstable.
 */
export async function enterLab({ isMeasuring = false } = {}): Promise<Lab> {
  const blocker = labBlocker()
  if (isMeasuring) process.env.SKEIN_TEST_DOCKERD ??= 'dockerd'
  else Object.assign(process.env, lowCpuGoEnv)
  if (blocker === undefined) {
    entered ??= new Lab(isolate())
    return entered
  }
  console.log(`TAP version 14\nok 1 - tests with a Docker engine # SKIP ${blocker}\n1..1`)
  process.exit(0)
}

/** Polls until `probe` returns something truthy. The deadline only turns a hang into a readable failure. */
export async function eventually<T>(
  what: string,
  probe: () => T | Promise<T>,
  timeoutMs = 120_000,
): Promise<NonNullable<Exclude<T, false>>> {
  for (const untilMs = performance.now() + timeoutMs; performance.now() < untilMs; await sleep(100)) {
    const found = await probe()
    if (found) return found as NonNullable<Exclude<T, false>>
  }
  throw new Error(`waited in vain until ${what}`)
}

export interface EngineOptions {
  /** More flags for dockerd, such as `--live-restore`. */
  readonly flags?: readonly string[]
  /** The size of the engine's disk. Default: no limit but memory. */
  readonly diskBytes?: number
}

export class Lab {
  /** The network of the test's own process. */
  readonly here: Machine
  readonly #name: string
  #machines = 0
  #registries = 0
  readonly #shared: { here?: Promise<TestEngine>; far?: Promise<TestEngine> } = {}

  constructor(name: string) {
    this.#name = name
    this.here = new Machine(name, undefined, labAddress)
  }

  /** A new directory that vanishes with the lab. */
  dir(): string {
    return newDir()
  }

  /** An engine whose containers the test's own process can reach. Further engines need machines of their own. */
  startEngine(options?: EngineOptions): Promise<TestEngine> {
    return this.here.startEngine(options)
  }

  /**
   * An engine for the files that share a process (scripts/test/placement.mjs). It has busybox, and no container, volume or
   * network of an earlier file. The `far` engine is on a machine of its own, and has the very same image.
   */
  async sharedEngine(location: 'here' | 'far' = 'here'): Promise<TestEngine> {
    const engine = await this.#sharedAt(location)
    const { docker } = engine
    for (const { Id } of await docker.listContainers({ all: true })) await docker.getContainer(Id).remove({ force: true })
    for (const { Name } of (await docker.listVolumes()).Volumes ?? []) await docker.getVolume(Name).remove()
    await docker.pruneNetworks()
    return engine
  }

  #sharedAt(location: 'here' | 'far'): Promise<TestEngine> {
    this.#shared[location] ??= (location === 'here' ? this.here : this.addMachine()).startEngine().then(async (engine) => {
      if (location === 'here') await engine.importBusybox()
      else await text(await engine.docker.loadImage(await (await this.#sharedAt('here')).docker.getImage('busybox').get()))
      return engine
    })
    return this.#shared[location]
  }

  /** A network namespace on the lab's bridge, with the address 10.99.0.N. */
  addMachine(): Machine {
    const name = `m${++this.#machines}`
    const address = `10.99.0.${this.#machines}`
    const outside = [
      `netns add ${name}`,
      `link add ${name} type veth peer name eth0 netns ${name}`,
      `link set ${name} master lab up`,
    ]
    const inside = ['link set lo up', `addr add ${address}/24 dev eth0`, 'link set eth0 up']
    execFileSync('ip', ['-batch', '-'], { input: outside.join('\n') })
    execFileSync('ip', ['-n', name, '-batch', '-'], { input: inside.join('\n') })
    return new Machine(this.#name, name, address)
  }

  /** A registry over plain HTTP that all engines of the lab accept. `address` is its host:port. */
  async startRegistry(login?: {
    readonly user: string
    readonly password: string
  }): Promise<{ address: string; stop(): Promise<void> }> {
    const dir = newDir()
    const address = `${labAddress}:${5000 + this.#registries++}`
    const auth = login && { htpasswd: { realm: 'lab', path: join(dir, 'htpasswd') } }
    if (login !== undefined) {
      // The registry takes only bcrypt, which Perl gets from the system's crypt(3).
      const hash = execFileSync('perl', [
        '-e',
        'print crypt($ARGV[0], $ARGV[1])',
        '--',
        login.password,
        `$2b$04$${'e'.repeat(22)}`,
      ])
      writeFileSync(join(dir, 'htpasswd'), `${login.user}:${hash}\n`)
    }
    const storage = { filesystem: { rootdirectory: join(dir, 'data') }, delete: { enabled: true } }
    writeFileSync(join(dir, 'config.yml'), JSON.stringify({ version: '0.1', storage, http: { addr: address }, auth }))
    const server = await serve(this.here, dir, ['docker-registry', 'serve', join(dir, 'config.yml')], async () =>
      (await fetch(`http://${address}/v2/`)).text(),
    )
    return { address, stop: () => killAndWait(server, 'SIGKILL') }
  }
}

export class Machine {
  readonly address: string
  readonly #lab: string
  readonly #namespace: string | undefined

  constructor(lab: string, namespace: string | undefined, address: string) {
    this.#lab = lab
    this.#namespace = namespace
    this.address = address
  }

  /** Starts a program in this machine's network. `ip netns exec` would hide the control groups from an engine. */
  spawn(command: string, args: readonly string[], options: SpawnOptions = {}): ChildProcess {
    if (this.#namespace === undefined) return spawn(command, args, options)
    return spawn('nsenter', [`--net=/run/netns/${this.#namespace}`, command, ...args], options)
  }

  async startEngine({ flags = [], diskBytes }: EngineOptions = {}): Promise<TestEngine> {
    const dir = newDir()
    mkdirSync(join(dir, 'data'))
    if (diskBytes !== undefined) execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${diskBytes}`, 'disk', join(dir, 'data')])
    const { default: Client } = await import('dockerode')
    const engine = new TestEngine(this, dir, Client, [`--cgroup-parent=/${this.#lab}`, ...flags])
    await engine.start()
    return engine
  }

  /** Drops all packets to and from this machine. */
  cutOff(): void {
    execFileSync('ip', ['link', 'set', String(this.#namespace), 'nomaster'])
  }

  reconnect(): void {
    execFileSync('ip', ['link', 'set', String(this.#namespace), 'master', 'lab'])
  }
}

export interface ImageOptions {
  /** Executable files to add, by absolute path. */
  readonly files?: Readonly<Record<string, string>>
  /** Dockerfile instructions, such as `CMD ["sleep", "1000"]`. */
  readonly changes?: readonly string[]
  readonly platform?: string
}

export class TestEngine {
  readonly machine: Machine
  /** Holds the engine's `data` and `log`. */
  readonly dir: string
  readonly socket: string
  readonly docker: Dockerode
  readonly #flags: readonly string[]
  #process: ChildProcess | undefined

  constructor(machine: Machine, dir: string, Client: typeof Dockerode, flags: readonly string[]) {
    this.machine = machine
    this.dir = dir
    this.socket = join(dir, 'docker.sock')
    this.docker = new Client({ socketPath: this.socket })
    this.#flags = flags
  }

  /** Starts the engine again after `kill`. @param moreFlags For this start only. */
  async start(...moreFlags: readonly string[]): Promise<void> {
    const { dir } = this
    const pathFlags = [
      `--data-root=${dir}/data`,
      `--exec-root=${dir}/exec`,
      `--pidfile=${dir}/pid`,
      `--host=unix://${this.socket}`,
    ]
    const flags = ['--insecure-registry=10.99.0.0/24', '--exec-opt=native.cgroupdriver=cgroupfs', ...this.#flags, ...moreFlags]
    for (const file of ['pid', 'exec/containerd/containerd.pid']) rmSync(join(dir, file), { force: true })
    this.#process = await serve(this.machine, dir, [chosenDockerd() ?? 'dockerd', ...pathFlags, ...flags], () =>
      this.docker.ping(),
    )
  }

  /** Containers keep running after SIGKILL. SIGTERM stops them. */
  async kill(signal: 'SIGKILL' | 'SIGTERM' = 'SIGKILL'): Promise<void> {
    if (this.#process !== undefined) await killAndWait(this.#process, signal)
  }

  async hasContainerdStore(): Promise<boolean> {
    return JSON.stringify((await this.docker.info()).DriverStatus).includes('containerd')
  }

  /** With containerd's store, the engine fails to list its images while one is being removed. */
  images(filters: Record<string, string[]> = {}): Promise<Dockerode.ImageInfo[]> {
    return eventually('the engine lists its images', () => this.docker.listImages({ filters }).catch(() => undefined))
  }

  /** All containers, volumes and networks, except the engine's predefined networks. */
  async leftovers(): Promise<string[]> {
    const { docker } = this
    const networks = (await docker.listNetworks()).filter(({ Name }) => !['bridge', 'host', 'none'].includes(Name))
    return [
      ...(await docker.listContainers({ all: true })).map(({ Names }) => `container ${Names[0]?.slice(1)}`),
      ...((await docker.listVolumes()).Volumes ?? []).map(({ Name }) => `volume ${Name}`),
      ...networks.map(({ Name }) => `network ${Name}`),
    ]
  }

  /** Imports an image with all of busybox's commands. */
  async importBusybox(name = 'busybox:latest', { files = {}, changes = [], platform = '' }: ImageOptions = {}): Promise<void> {
    const root = newDir()
    const preparePath = (path: string): string => {
      mkdirSync(dirname(join(root, path)), { recursive: true })
      return join(root, path)
    }
    copyFileSync('/bin/busybox', preparePath('/bin/busybox'))
    for (const command of execFileSync('busybox', ['--list'], { encoding: 'utf8' }).trim().split('\n'))
      if (command !== 'busybox') symlinkSync('busybox', join(root, 'bin', command))
    const users = { '/etc/passwd': 'root:x:0:0::/:/bin/sh\nnobody:x:65534:65534::/:/bin/sh\n', '/etc/group': 'root:x:0:\n' }
    for (const [path, content] of Object.entries({ ...users, ...files })) {
      // Writing through a command's link would replace busybox itself.
      rmSync(preparePath(path), { force: true })
      writeFileSync(preparePath(path), content, { mode: 0o755 })
    }
    execFileSync('sh', ['-c', 'chmod 755 . && mkdir -p -m 1777 tmp'], { cwd: root })
    const query = new URLSearchParams([
      ['fromSrc', '-'],
      ['repo', name],
      ['platform', platform],
      ...['CMD ["sh"]', ...changes].map((change): [string, string] => ['changes', change]),
    ])
    const file = spawn('tar', ['-C', root, '-c', '.']).stdout
    const request = { method: 'POST', path: `/images/create?${query}&`, file, isStream: true, statusCodes: { 200: true } }
    const response = await new Promise<string>((resolve, reject) =>
      this.docker.modem.dial(request, (error, stream) =>
        error ? reject(error) : resolve(text(stream as NodeJS.ReadableStream)),
      ),
    )
    rmSync(root, { recursive: true })
    if (response.includes('"error"')) throw new Error(`importing ${name} failed: ${response}`)
  }
}

/** Compose volumes that put the running `node` into a container. An image that holds it takes many seconds to copy and push. */
export function nodeVolumes(): readonly string[] {
  const libraries = execFileSync('ldd', [process.execPath], { encoding: 'utf8' }).match(/\/\S+/g) ?? []
  return [`${process.execPath}:/bin/node:ro`, ...libraries.map((path) => `${path}:${path}:ro`)]
}

function newDir(): string {
  return mkdtempSync('/run/lab/')
}

/** Starts a server that logs to `dir/log`, and waits until `check` succeeds. The server does not keep the test alive. */
async function serve(
  machine: Machine,
  dir: string,
  [command = '', ...args]: readonly string[],
  check: () => Promise<unknown>,
): Promise<ChildProcess> {
  const log = openSync(join(dir, 'log'), 'a')
  const server = machine.spawn(command, args, { stdio: ['ignore', log, log] })
  closeSync(log)
  server.unref()
  await eventually(`${command} answers`, () => {
    if (server.exitCode !== null) throw new Error(`${command} ended: ${readFileSync(join(dir, 'log'), 'utf8').slice(-2000)}`)
    return check().then(
      () => true,
      () => false,
    )
  })
  return server
}

async function killAndWait(server: ChildProcess, signal: NodeJS.Signals): Promise<void> {
  server.ref()
  if (server.kill(signal)) await once(server, 'exit')
}
