/** A group of members, each a process of its own on this machine. */
import { type ChildProcess, spawn } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { fileURLToPath } from 'node:url'
import { unreachable } from '../../lib/base/assert.js'
import { TestAuthority } from '../../lib/lab/testing/test-authority.js'
import { loopback, type Network } from '../../test/cluster/chaos/network.js'
import { until } from '../raft/cluster.js'
import { codeCacheOf } from './code-cache.js'
import type { MemberCounts, MemberMessage, MemberOrder, MemberSetup } from './member.js'
import { monotonicMs } from './monotonic.js'

const cluster = 'bench0000000'
/** One file with all it needs, as an app is deployed. */
const bundle = fileURLToPath(new URL('./member.bundle.cjs', import.meta.url))
/** Starts a bundle with V8's code cache. @see docs/reference/tuning.md */
export const starter = fileURLToPath(new URL('./start.cjs', import.meta.url))
/**
 * Skips the extra CA certificates that Node would load at startup, since links never use them. Makes malloc request large chunks,
 * which the kernel backs with huge pages. @see docs/reference/tuning.md
 */
export const memberEnv = { ...process.env, NODE_EXTRA_CA_CERTS: '', MALLOC_TOP_PAD_: String(2 ** 24) }
/** A process for each member on a few processors: the helper threads of V8's collector would mostly wait for each other. @see docs/reference/tuning.md */
export const nodeFlags: readonly string[] = ['--single-threaded-gc', '--v8-pool-size=1']
/** Concurrent starts. With more, starts compete for CPU. With fewer, running members gossip about each arrival separately. */
const startsMax = 32
/** Members started first to fill the code cache. With two, the cache also covers the link code. */
const compilers = 2

export interface Member {
  readonly number: number
  readonly node: string
  readonly address: string
  readonly pid: number
}

/** One member's accusation of another. `atMs` uses this machine's monotonic clock. */
export interface AccusationEvent {
  readonly type: 'failed' | 'suspect'
  readonly observer: string
  readonly subject: string
  readonly atMs: number
}

interface Running {
  readonly number: number
  readonly node: string
  readonly epoch: number
  readonly child: ChildProcess
  address: string
  isListening: boolean
  isComplete: boolean
}

export interface GroupOptions {
  readonly members: number
  /** The network that hosts the members, numbered from 0. Default: loopback. */
  readonly network?: Network
  /** Processes that start at the same time. Default 32. */
  readonly startsMax?: number
}

export class MemberGroup {
  readonly size: number
  /** All accusations since the start, in order of arrival. */
  readonly accusations: AccusationEvent[] = []
  /** Time from the first process's start until every member knew all others. */
  formedMs = Number.NaN
  /** By number: certificate and key of each, made before anything is timed. */
  readonly #keys: readonly string[]
  readonly #network: Network
  readonly #running = new Map<number, Running>()
  #completedMs = 0
  /** Rejects when a process exits unexpectedly, which invalidates the measurement. */
  get broken(): Promise<never> {
    return this.#broken.promise
  }
  readonly #broken = Promise.withResolvers<never>()
  /** The error for an unexpected exit. */
  #fault: Error | undefined
  readonly #killed = new Set<ChildProcess>()
  #nextTag = 1
  /** Kills the children on any exit, including paused children that cannot notice the parent is gone. */
  readonly #onExit = (): void => {
    for (const { child } of this.#running.values()) child.kill('SIGKILL')
  }

  private constructor({ members, network = loopback }: GroupOptions, authority: TestAuthority) {
    this.size = members
    this.#network = network
    this.#keys = Array.from({ length: members }, (_, number) => authority.keyString('worker', nodeOf(number)))
    process.once('exit', this.#onExit)
    this.#broken.promise.catch(() => undefined) // callers may attach their handlers later
  }

  /** Starts all from nothing; resolves when every member knows all of them alive. */
  static async form(options: GroupOptions): Promise<MemberGroup> {
    const codeCache = ownCodeCache()
    const isCompiled = (): boolean => existsSync(codeCache)
    const group = new MemberGroup(options, await TestAuthority.make(cluster))
    try {
      const beganMs = monotonicMs()
      const queue = Array.from({ length: options.members }, (_, number) => number)
      // A seed member must be listening before others can join.
      for (const number of queue.splice(0, isCompiled() ? 1 : compilers)) await group.start(number)
      await until('the first have written the code cache', isCompiled)
      const starters = Array.from({ length: options.startsMax ?? startsMax }, async () => {
        for (let number = queue.shift(); number !== undefined; number = queue.shift()) await group.start(number)
      })
      await Promise.all(starters)
      await group.untilComplete()
      group.formedMs = group.#completedMs - beganMs
      return group
    } catch (error) {
      await group.stop()
      throw error
    }
  }

  /** Deletes the code cache, so that the next group starts cold. */
  static async forgetCode(): Promise<void> {
    await rm(ownCodeCache(), { force: true })
  }

  get members(): readonly Member[] {
    return [...this.#running.values()].map(({ number, node, address, child }) => {
      return { number, node, address, pid: child.pid as number }
    })
  }

  /** Resolves when the member listens. A killed member returns at its old address with the next epoch. */
  async start(number: number): Promise<void> {
    const former = this.#running.get(number)
    const node = nodeOf(number)
    // All members join through the same seed, as with a shared join string.
    const seed = [...this.#running.values()].find((one) => one.isListening && one.number !== number)
    const epoch = (former?.epoch ?? 0) + 1
    const setup: MemberSetup = {
      node,
      cluster,
      epoch,
      listen: former?.address ?? this.#network.listen(number),
      key: this.#keys[number] as string,
      seeds: seed === undefined ? [] : [{ node: seed.node, address: seed.address }],
      members: this.size,
    }
    const [file, args] = this.#network.command(number, process.execPath, [...nodeFlags, starter, bundle, JSON.stringify(setup)])
    const child = spawn(file, args, { stdio: ['ignore', 'inherit', 'inherit', 'ipc'], env: memberEnv })
    const running: Running = { number, node, epoch, child, address: setup.listen, isListening: false, isComplete: false }
    this.#running.set(number, running)
    await new Promise<void>((resolve, reject) => {
      child.on('message', (message: MemberMessage) => {
        if (message.type === 'listening') {
          running.address = message.address
          running.isListening = true
          resolve()
        } else this.#onMessage(running, message)
      })
      child.once('exit', (code, signal) => {
        const fault = new Error(`member ${number} ended by itself with ${code ?? signal}`)
        if (!this.#killed.has(child)) {
          this.#fault ??= fault
          this.#broken.reject(fault)
        }
        reject(fault)
      })
    })
  }

  /** Resolves when every running member sees all members alive. */
  async untilComplete(withinMs = 180_000): Promise<void> {
    const isComplete = (): boolean => {
      if (this.#fault !== undefined) throw this.#fault
      return [...this.#running.values()].every((one) => one.isComplete)
    }
    await until(`all ${this.size} members know each other`, isComplete, withinMs)
  }

  signal({ number }: Member, name: 'SIGKILL' | 'SIGSTOP' | 'SIGCONT'): void {
    const child = this.#running.get(number)?.child
    if (child === undefined) return
    if (name === 'SIGKILL') this.#killed.add(child)
    child.kill(name)
  }

  async counts({ number }: Member): Promise<MemberCounts> {
    const { child } = this.#running.get(number) as Running
    const tag = this.#nextTag++
    return new Promise((resolve, reject) => {
      const gone = (): void => reject(new Error(`member ${number} ended`))
      const onMessage = (message: MemberMessage): void => {
        if (message.type !== 'counted' || message.tag !== tag) return
        child.off('message', onMessage)
        child.off('exit', gone)
        resolve(message.counts)
      }
      child.on('message', onMessage)
      child.once('exit', gone)
      child.send({ type: 'count', tag } satisfies MemberOrder)
    })
  }

  async stop(): Promise<void> {
    const ends = [...this.#running.values()]
      .filter(({ child }) => child.exitCode === null && child.signalCode === null)
      .map(({ child }) => {
        const gone = new Promise((resolve) => child.once('exit', resolve))
        this.#killed.add(child)
        child.kill('SIGKILL')
        return gone
      })
    await Promise.all(ends)
    process.off('exit', this.#onExit)
  }

  #onMessage(member: Running, message: MemberMessage): void {
    // A killed process's last messages may arrive after its successor's first.
    if (this.#running.get(member.number) !== member) return
    switch (message.type) {
      case 'complete':
      case 'incomplete':
        member.isComplete = message.type === 'complete'
        this.#completedMs = Math.max(message.atMs, this.#completedMs)
        return
      case 'failed':
      case 'suspect':
        this.accusations.push({ type: message.type, observer: member.node, subject: message.subject, atMs: message.atMs })
        return
      case 'listening':
      case 'counted':
        return // callers wait for these with their own listeners
      default:
        unreachable(message)
    }
  }
}

/** The path of this build's code cache, which may not exist yet. */
function ownCodeCache(): string {
  return codeCacheOf(bundle, readFileSync(bundle))
}

function nodeOf(number: number): string {
  return `member${String(number).padStart(6, '0')}`
}
