/** Starts, kills and partitions the peers of `skein demo`. Each peer is a child process that runs `skein up`. */
import { type ChildProcess, spawn } from 'node:child_process'
import { on, once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { messageOf } from '../../../base/errors.js'
import type { DemoPeerReport, LinkCommand } from './link-command.js'
import { type LivenessReport, LivenessReports } from './liveness-reports.js'
import { descendantsOf, isRunning, type ProcessId } from './processes.js'

/** The line that `skein up --invite --format json` prints when the peer is ready. */
export interface ReadyLine {
  readonly id: string
  readonly name: string
  readonly address: string
  readonly role: 'manager' | 'worker'
  readonly cluster: string
  readonly pid: number
  readonly invite?: { readonly manager: string; readonly worker: string }
}

/** One peer of the demo: its directory outlives its process. */
export interface DemoPeer {
  readonly name: string
  readonly role: 'manager' | 'worker'
  readonly dir: string
  process: ChildProcess | undefined
  ready: ReadyLine | undefined
}

const peerFile = fileURLToPath(new URL('./peer-process.js', import.meta.url))
const janitorFile = fileURLToPath(new URL('./janitor.js', import.meta.url))
/** A peer that is not ready within this time counts as failed. */
const readyTimeoutMs = 30_000

/**
 * Real peers as processes on loopback, in one temporary directory. A janitor process holds a pipe from this process. When the
 * pipe closes for any reason, the janitor kills the peers and removes the directory. Each peer's guardian kills its tasks.
 */
export class DemoFleet implements AsyncDisposable {
  readonly dir: string
  readonly peers: DemoPeer[] = []
  /** Which peers the running peers' failure detectors consider alive, suspect or dead. */
  readonly livenessReports = new LivenessReports()
  /** Called with a line of text whenever a peer becomes suspect, dead or alive again. */
  onGossip: ((line: string) => void) | undefined
  /** When `kill` last ended a peer, by `performance.now()`. */
  lastKillMs = Number.NEGATIVE_INFINITY
  /** The path of the program that each peer runs. */
  readonly #program: string
  readonly #janitor: ChildProcess
  readonly #keep: boolean
  /** Every process ever seen in this fleet, for the final check that none is left. */
  readonly #seen = new Map<string, ProcessId>()

  private constructor(dir: string, janitor: ChildProcess, keep: 'keep' | 'remove', program: string) {
    this.#program = program
    this.dir = dir
    this.#janitor = janitor
    this.#keep = keep === 'keep'
  }

  static async open(keep: 'keep' | 'remove', program = peerFile): Promise<DemoFleet> {
    const dir = await mkdtemp(join(tmpdir(), 'skein-demo-'))
    const janitor = spawn(process.execPath, [janitorFile, dir, keep], { stdio: ['pipe', 'ignore', 'ignore'], detached: true })
    janitor.stdin?.on('error', () => undefined) // the janitor has already exited
    janitor.unref()
    return new DemoFleet(dir, janitor, keep, program)
  }

  peer(name: string): DemoPeer {
    const found = this.peers.find((each) => each.name === name)
    if (found === undefined) throw new Error(`no peer ${name}`)
    return found
  }

  add(name: string, role: 'manager' | 'worker'): DemoPeer {
    const peer: DemoPeer = { name, role, dir: join(this.dir, name), process: undefined, ready: undefined }
    this.peers.push(peer)
    return peer
  }

  /** Starts the peer and waits until it is ready. Without `joinString` it resumes from its directory or bootstraps a cluster. */
  async start(peer: DemoPeer, joinString?: string, flags: readonly string[] = []): Promise<ReadyLine> {
    const args = [this.#program, 'up', '--dir', peer.dir, '--name', peer.name, '--invite', '--format', 'json', ...flags]
    if (joinString !== undefined) args.push('--join', joinString)
    // A session of its own: Ctrl-C in the terminal reaches only the demo, which then stops the peers in order.
    const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'pipe', 'ipc'], detached: true })
    peer.process = child
    this.#janitor.stdin?.write(`${child.pid}\n`)
    child.on('message', (report: DemoPeerReport) => {
      if (report.type === 'sighting' && this.alive(peer)) this.#recordSighting(peer, report)
    })
    child.once('exit', () => this.livenessReports.forget(peer.name))
    const output: string[] = []
    createInterface({ input: child.stderr as NodeJS.ReadableStream }).on('line', (line) => {
      output.push(line)
      if (output.length > 20) output.shift()
    })
    const ready = await firstLine(peer.name, child, output)
    peer.ready = ready
    return ready
  }

  #recordSighting(observer: DemoPeer, { node, state }: LivenessReport): void {
    const member = this.peers.find(({ ready }) => ready?.id === node)
    const line = member && this.livenessReports.record(observer.name, member.name, state)
    if (line !== undefined) this.onGossip?.(line)
  }

  /** SIGKILL: what a crash of the host looks like. Resolves when the process is gone. */
  async kill(peer: DemoPeer): Promise<void> {
    const child = peer.process
    if (child === undefined || child.exitCode !== null || child.signalCode !== null) return
    this.recordProcesses()
    const gone = once(child, 'exit')
    child.kill('SIGKILL')
    this.lastKillMs = performance.now()
    await gone
    peer.process = undefined
  }

  /** Cuts the host's links and datagrams, like a dead switch. Its process, its tasks and its open tunnels keep running. */
  async silence(peer: DemoPeer): Promise<void> {
    await this.#setLinks(peer, 'silent')
  }

  /** Reconnects the host. Messages that were held back are delivered. */
  async heal(peer: DemoPeer): Promise<void> {
    await this.#setLinks(peer, 'healed')
  }

  /** Sends the command to both ends of each of the peer's connections. */
  async #setLinks(peer: DemoPeer, links: LinkCommand['links']): Promise<void> {
    const names = peer.ready === undefined ? [] : [peer.ready.id, peer.ready.address]
    const live = this.peers.filter((each) => this.alive(each))
    await Promise.all(live.map((each) => sendCommand(each, { links, names: each === peer ? [] : names })))
  }

  alive(peer: DemoPeer): boolean {
    const child = peer.process
    return child !== undefined && child.exitCode === null && child.signalCode === null
  }

  /** Records every descendant process of the running peers. */
  recordProcesses(): void {
    for (const peer of this.peers) {
      const pid = peer.process?.pid
      if (pid === undefined || !this.alive(peer)) continue
      for (const found of descendantsOf(pid)) this.#seen.set(`${found.pid}/${found.startedAt}`, found)
    }
  }

  /** Processes of this fleet that still run. */
  leftOver(): readonly ProcessId[] {
    return [...this.#seen.values()].filter(isRunning)
  }

  /** Stops every peer (which stops its tasks), then removes the directory unless it is to be kept. Safe to call repeatedly. */
  async stop(): Promise<void> {
    this.recordProcesses()
    await Promise.all(this.peers.map((peer) => this.#stopOne(peer)))
    if (!this.#keep) await rm(this.dir, { recursive: true, force: true, maxRetries: 5 })
    this.#janitor.stdin?.end()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop()
  }

  async #stopOne(peer: DemoPeer): Promise<void> {
    const child = peer.process
    if (child === undefined || !this.alive(peer)) return
    const gone = once(child, 'exit')
    child.kill('SIGTERM')
    // A peer that does not exit in time has a bug. Kill it so that the demo can finish.
    const late = setTimeout(() => child.kill('SIGKILL'), 20_000)
    await gone
    clearTimeout(late)
    peer.process = undefined
  }
}

/** Sends the command over IPC and waits until the peer confirms it or exits. */
async function sendCommand({ name, process: child }: DemoPeer, order: LinkCommand): Promise<void> {
  if (child === undefined) throw new Error(`${name} does not run`)
  const reports = on(child, 'message', { close: ['exit'] }) as AsyncIterable<[DemoPeerReport]>
  child.send(order)
  for await (const [{ type }] of reports) if (type === 'done') return
}

async function firstLine(name: string, child: ChildProcess, output: readonly string[]): Promise<ReadyLine> {
  const lines = createInterface({ input: child.stdout as NodeJS.ReadableStream })
  const giveUp = new AbortController()
  const timer = setTimeout(() => giveUp.abort(new Error(`not usable after ${readyTimeoutMs} ms`)), readyTimeoutMs)
  try {
    const line = once(lines, 'line', { signal: giveUp.signal }).then(([text]) => String(text))
    const exit = once(child, 'exit', { signal: giveUp.signal }).then(([code, by]) => {
      throw new Error(`it exited with ${by ?? `code ${code}`}`)
    })
    exit.catch(() => undefined) // the loser of the race
    const message = JSON.parse(await Promise.race([line, exit])) as ReadyLine | { readonly error: { readonly message: string } }
    if ('error' in message) throw new Error(message.error.message)
    return message
  } catch (cause) {
    throw new Error(`${name} did not start: ${messageOf(cause)}\n${output.join('\n')}`, { cause })
  } finally {
    clearTimeout(timer)
    giveUp.abort()
  }
}
