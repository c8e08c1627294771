/**
 * Starts, kills and pauses the chaos test's "machines": simulated hosts, each with one peer in a child process and a data
 * directory. A separate janitor process removes them if the test itself dies.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import type { PeerOptions } from '../../../lib/index.js'
import type { Disk, Disks } from './disk.js'
import type { Network } from './network.js'
import type { LogLimits, OwnTables } from './own-tables.js'
import type { PeerProcessCommand, PeerProcessMessage, Ready } from './peer-process.js'
import type { ClockJump } from './shiftable-clock.js'

const peerFile = fileURLToPath(new URL('./peer-process.bundle.js', import.meta.url))
const janitorFile = fileURLToPath(new URL('./janitor.js', import.meta.url))
const firstReadyMs = 60_000
const restartAfterFullDiskMs = 1_000

/** A machine of the cluster: its directory outlives its process. */
export interface Machine {
  readonly number: number
  readonly name: string
  readonly dir: string
  /** The machine's last ready message. Its address does not change. */
  ready: Ready | undefined
  state: 'off' | 'on' | 'paused'
  process: ChildProcess | undefined
  /** A private disk, where supported. Otherwise the directory is on the host's disk. */
  disk: Disk | undefined
  /** The join string, kept until the machine has joined. */
  joinString: string | undefined
  /** The machine has no power or no disk, and must not be started. */
  isAway: boolean
}

export interface MachinesOptions {
  readonly peer: PeerOptions
  /**
   * Limits on the length of the Raft log. If set, the machines also report digests of their tables (the replicated cluster
   * state).
   */
  readonly log?: LogLimits
  /** Gives each machine a disk of its own. @param root An empty directory for them. */
  readonly openDisks?: ((root: string) => Promise<Disks>) | undefined
}

/** Owns the machines of a run and cleans up their resources. */
export class Machines {
  readonly all: readonly Machine[]
  /** Unexpected process exits, each with its last output. */
  readonly crashes: string[] = []
  /** How often a machine installed a Raft snapshot from the leader. */
  restored = 0
  readonly #dir: string
  readonly #network: Network
  readonly #disks: Disks | undefined
  readonly #janitor: ReturnType<typeof spawnJanitor>
  readonly #options: MachinesOptions
  /** Pending requests for a machine's table contents. */
  readonly #tableRequests = new Map<Machine, (tables: OwnTables | undefined) => void>()
  #closing = false

  private constructor(
    count: number,
    dir: string,
    network: Network,
    disks: Disks | undefined,
    janitor: ReturnType<typeof spawnJanitor>,
    options: MachinesOptions,
  ) {
    this.#dir = dir
    this.#network = network
    this.#disks = disks
    this.#janitor = janitor
    this.#options = options
    this.all = Array.from({ length: count }, (_, number) => {
      const name = `m${number + 1}`
      const own = { ready: undefined, process: undefined, disk: undefined, joinString: undefined, isAway: false }
      return { ...own, number, name, dir: join(dir, name, 'data'), state: 'off' }
    })
  }

  /** @param open Makes the network. */
  static async open(count: number, open: () => Promise<Network>, options: MachinesOptions): Promise<Machines> {
    const janitor = spawnJanitor()
    const dir = await mkdtemp(join(tmpdir(), 'skein-chaos-'))
    janitor.stdin.write(`dir ${dir}\n`)
    try {
      const network = await open()
      const disks = await options.openDisks?.(dir)
      const machines = new Machines(count, dir, network, disks, janitor, options)
      for (const machine of machines.all) machine.disk = await disks?.add(machine.name)
      return machines
    } catch (error) {
      janitor.stdin.end()
      throw error
    }
  }

  get network(): Network {
    return this.#network
  }

  /** Starts the machine's process unless it runs; resolves once its peer is usable, which in a broken cluster may be never. */
  async start(machine: Machine, joinString?: string): Promise<void> {
    const { number, name, dir } = machine
    if (machine.process !== undefined || machine.isAway || this.#closing) return
    machine.joinString = joinString ?? machine.joinString
    const options: PeerOptions = {
      ...this.#options.peer,
      name,
      dir,
      listen: this.#network.listen(number),
      ...(machine.joinString !== undefined && { join: machine.joinString }),
    }
    const { log } = this.#options
    const argv = [peerFile, JSON.stringify(options), ...(log === undefined ? [] : [JSON.stringify(log)])]
    const placed = this.#network.command(number, process.execPath, argv)
    const [file, args] = this.#disks?.command(...placed) ?? placed
    const child = spawn(file, args, { stdio: ['pipe', 'pipe', 'pipe'], detached: true })
    machine.process = child
    machine.state = 'on'
    this.#janitor.stdin.write(`pid ${child.pid}\n`)
    child.stdin.on('error', () => undefined) // it was killed while a clock jump was on its way
    const last: string[] = []
    const closed = new Promise((resolve) => child.once('close', resolve))
    createInterface({ input: child.stderr }).on('line', (line) => {
      last.push(line)
      if (last.length > 100) last.shift()
    })
    child.once('exit', async (code, signal) => {
      if (machine.process !== child) return
      machine.process = undefined
      machine.state = 'off'
      await closed // the last lines can arrive after the exit
      // A full disk is the only fault that makes a peer exit. Keep restarting the peer, as a service manager would.
      if (last.some((line) => /No space left|ENOSPC/.test(line)))
        setTimeout(() => void this.start(machine), restartAfterFullDiskMs)
      else if (!this.#closing) this.crashes.push(`${name} ended by itself (${signal ?? `code ${code}`}):\n${last.join('\n')}`)
    })
    await new Promise<void>((resolve) => {
      createInterface({ input: child.stdout }).on('line', (line) => {
        const message = JSON.parse(line) as PeerProcessMessage
        if ('restored' in message) this.restored++
        else if ('tables' in message) this.#tableRequests.get(machine)?.(message.tables ?? undefined)
        else {
          machine.ready = message
          machine.joinString = undefined
          resolve()
        }
      })
      child.once('exit', () => {
        this.#tableRequests.get(machine)?.(undefined)
        resolve()
      })
    })
  }

  /** A summary of the manager's replicated state. Undefined if it is not running, or exits before it responds. */
  async tables(machine: Machine): Promise<OwnTables | undefined> {
    if (machine.process === undefined) return undefined
    return await new Promise((resolve) => {
      this.#tableRequests.set(machine, resolve)
      this.#send(machine, { request: 'tables' })
    })
  }

  /** The first start of a machine, when nothing is broken yet. @throws when it is not usable in time */
  async startFirst(machine: Machine, joinString?: string): Promise<Ready> {
    const late = setTimeout(() => machine.process?.kill('SIGKILL'), firstReadyMs)
    await this.start(machine, joinString)
    clearTimeout(late)
    if (machine.ready === undefined) throw new Error(`${machine.name} did not start: ${this.crashes.join('\n')}`)
    return machine.ready
  }

  /** Simulates a crash, or with SIGTERM asks for a clean stop. Resolves when the process has exited. */
  async kill(machine: Machine, signal: 'SIGKILL' | 'SIGTERM' = 'SIGKILL'): Promise<void> {
    const child = machine.process
    if (child === undefined) return
    machine.process = undefined
    machine.state = 'off'
    const gone = once(child, 'exit')
    child.kill(signal)
    await gone
  }

  pause(machine: Machine): void {
    if (machine.process?.kill('SIGSTOP') === true) machine.state = 'paused'
  }

  resume(machine: Machine): void {
    if (machine.state !== 'paused') return
    machine.process?.kill('SIGCONT')
    machine.state = 'on'
  }

  jumpClock(machine: Machine, jump: ClockJump): void {
    this.#send(machine, jump)
  }

  /** Wipes the machine, as if it were replaced. Its process must have exited. */
  async empty(machine: Machine): Promise<void> {
    if (machine.disk === undefined) await rm(machine.dir, { recursive: true, force: true })
    else await machine.disk.format()
  }

  #send(machine: Machine, send: PeerProcessCommand): void {
    machine.process?.stdin?.write(`${JSON.stringify(send)}\n`)
  }

  /** Kills every process, and removes the network and the directory. Idempotent. */
  async close(): Promise<void> {
    this.#closing = true
    await Promise.all(this.all.map((machine) => this.kill(machine)))
    await this.#network.close()
    await this.#disks?.close()
    await rm(this.#dir, { recursive: true, force: true, maxRetries: 5 })
    if (this.#janitor.exitCode !== null) return
    const gone = once(this.#janitor, 'exit')
    this.#janitor.stdin.end()
    await gone
  }
}

function spawnJanitor() {
  const janitor = spawn(process.execPath, [janitorFile], { stdio: ['pipe', 'ignore', 'ignore'], detached: true })
  janitor.stdin.on('error', () => undefined) // the janitor has already exited
  return janitor
}
