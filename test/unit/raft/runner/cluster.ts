/**
 * The harness for tests of `RaftRunner`, which drives the Raft core with a disk, a network and timers. It runs several peers in
 * one process, and can partition them or kill them without a shutdown.
 */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Clock } from '../../../../lib/base/clock.js'
import { seededRandom } from '../../../../lib/base/random.js'
import {
  type ConfState,
  type EntryPosition,
  type RaftEvent,
  type RaftId,
  RaftRunner,
  type RaftRunnerOptions,
  type RaftTransport,
  type StateMachine,
} from '../../../../lib/raft/runner/index.js'
import { nodeFiles, type WalFile, type WalFiles } from '../../../../lib/raft/wal/index.js'
import { isSettled } from '../settled.js'

export const clusterId = 'c1u2s3t4e5r6'

export function voters(...ids: RaftId[]): ConfState {
  return { voters: ids, votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false }
}

/** A state machine that appends each entry to a list of texts. `apply` returns the text's position, counted from 1. */
export class ListMachine implements StateMachine {
  texts: string[] = []
  appliedIndex = 0
  lastPosition: EntryPosition = { index: 0, term: 0 }
  restores = 0
  readonly #changed: () => void

  constructor(changed: () => void = () => {}) {
    this.#changed = changed
  }

  apply(data: Uint8Array, at: EntryPosition): number {
    if (at.index <= this.lastPosition.index) throw new Error(`entry ${at.index} came after ${this.lastPosition.index}`)
    this.lastPosition = at
    this.texts.push(Buffer.from(data).toString())
    return this.texts.length
  }

  applied(): void {
    this.#changed()
  }

  snapshot(): Iterable<Uint8Array> | AsyncIterable<Uint8Array> {
    return this.texts.map((text) => Buffer.from(`${text}\n`))
  }

  async restore(chunks: AsyncIterable<Uint8Array>, at: EntryPosition): Promise<void> {
    let text = ''
    for await (const chunk of chunks) text += Buffer.from(chunk).toString()
    this.texts = text.split('\n').slice(0, -1)
    this.lastPosition = at
    this.restores++
    this.#changed()
  }
}

/** Wraps a disk to simulate a killed process: after `kill`, new file operations except `close` neither run nor resolve. */
export class KillableFiles implements WalFiles {
  readonly #disk: WalFiles
  #dead = false
  #pendingCalls = 0
  readonly #settled = Promise.withResolvers<void>()
  readonly #open = new Set<WalFile>()
  /** Awaited before every sync. */
  beforeSync: () => Promise<void> = async () => {}

  constructor(disk: WalFiles) {
    this.#disk = disk
  }

  /** Resolves when nothing of the dead process touches the disk any more. */
  async kill(): Promise<void> {
    this.#dead = true
    if (this.#pendingCalls > 0) await this.#settled.promise
    // The kernel closes what a dead process had open.
    for (const file of this.#open) await file.close()
  }

  makeDir(dir: string): Promise<void> {
    return this.#unlessKilled(() => this.#disk.makeDir(dir))
  }

  list(dir: string): Promise<readonly string[]> {
    return this.#unlessKilled(() => this.#disk.list(dir))
  }

  async create(path: string): Promise<WalFile> {
    return this.#wrapFile(await this.#unlessKilled(() => this.#disk.create(path)))
  }

  async open(path: string): Promise<WalFile> {
    return this.#wrapFile(await this.#unlessKilled(() => this.#disk.open(path)))
  }

  rename(from: string, to: string): Promise<void> {
    return this.#unlessKilled(() => this.#disk.rename(from, to))
  }

  remove(path: string): Promise<void> {
    return this.#unlessKilled(() => this.#disk.remove(path))
  }

  syncDir(dir: string): Promise<void> {
    return this.#unlessKilled(() => this.#disk.syncDir(dir))
  }

  #wrapFile(file: WalFile): WalFile {
    this.#open.add(file)
    return {
      write: (bytes, position) => this.#unlessKilled(() => file.write(bytes, position)),
      read: (position, sizeBytes) => this.#unlessKilled(() => file.read(position, sizeBytes)),
      size: () => this.#unlessKilled(() => file.size()),
      truncate: (sizeBytes) => this.#unlessKilled(() => file.truncate(sizeBytes)),
      sync: () => this.#unlessKilled(() => this.beforeSync().then(() => file.sync())),
      close: () => (this.#open.delete(file) ? file.close() : Promise.resolve()),
    }
  }

  async #unlessKilled<T>(action: () => Promise<T>): Promise<T> {
    if (this.#dead) return new Promise<T>(() => {})
    this.#pendingCalls++
    try {
      return await action()
    } finally {
      this.#pendingCalls--
      if (this.#dead && this.#pendingCalls === 0) this.#settled.resolve()
    }
  }
}

/** A real clock whose timers can all be cancelled at once. */
class KillableClock implements Clock {
  readonly #timers = new Set<NodeJS.Timeout>()

  now(): number {
    return performance.now()
  }

  wallMs(): number {
    return Date.now()
  }

  after(delayMs: number, action: () => void): () => void {
    return this.#keep(setTimeout(action, delayMs))
  }

  every(periodMs: number, action: () => void): () => void {
    return this.#keep(setInterval(action, periodMs))
  }

  kill(): void {
    for (const timer of this.#timers) clearTimeout(timer)
  }

  #keep(timer: NodeJS.Timeout): () => void {
    this.#timers.add(timer)
    return () => {
      this.#timers.delete(timer)
      clearTimeout(timer)
    }
  }
}

export interface Peer {
  readonly id: RaftId
  readonly runner: RaftRunner
  readonly machine: ListMachine
  readonly files: KillableFiles
  readonly events: RaftEvent[]
}

interface LivePeer extends Peer {
  readonly clock: KillableClock
}

/** Peers in one process with real files, real time and a network of function calls that can be cut. */
export class Cluster {
  readonly #root: string
  readonly #diskOf: (id: RaftId) => WalFiles
  readonly #live = new Map<RaftId, LivePeer>()
  readonly #cut = new Set<RaftId>()
  readonly #waiting = new Set<() => void>()
  #starts = 0
  /** The number of snapshot pieces delivered so far. */
  piecesCarried = 0
  /** Intercepts each snapshot piece in transit. It may change the piece, or throw to drop it. */
  onPiece: ((piece: Buffer, to: RaftId) => Buffer) | undefined

  private constructor(root: string, diskOf: (id: RaftId) => WalFiles) {
    this.#root = root
    this.#diskOf = diskOf
  }

  static async create(diskOf: (id: RaftId) => WalFiles = () => nodeFiles): Promise<Cluster> {
    return new Cluster(await mkdtemp(join(tmpdir(), 'skein-runner-')), diskOf)
  }

  get peers(): readonly Peer[] {
    return [...this.#live.values()]
  }

  peer(id: RaftId): Peer {
    const peer = this.#live.get(id)
    if (peer === undefined) throw new Error(`peer ${id} is not alive`)
    return peer
  }

  dir(id: RaftId): string {
    return join(this.#root, String(id))
  }

  /** Starts or restarts a peer on its directory. */
  async start(id: RaftId, options: Partial<RaftRunnerOptions> = {}): Promise<Peer> {
    const changed = () => this.#notify()
    const machine = new ListMachine(changed)
    const clock = new KillableClock()
    const files = new KillableFiles(this.#diskOf(id))
    const runner = await RaftRunner.open({
      id,
      clusterId,
      dir: this.dir(id),
      stateMachine: machine,
      transport: this.#transport(id),
      clock,
      random: seededRandom(id * 1000 + this.#starts++),
      tickMs: 20,
      files,
      ...options,
    })
    const events: RaftEvent[] = []
    runner.observe((event) => {
      events.push(event)
      changed()
    })
    const peer = { id, runner, machine, clock, files, events }
    this.#live.set(id, peer)
    runner.start()
    return peer
  }

  /** Bootstraps a cluster with these voters, and resolves with its leader. */
  async found(ids: readonly RaftId[], options: Partial<RaftRunnerOptions> = {}): Promise<Peer> {
    for (const id of ids) await this.start(id, { bootstrap: voters(...ids), ...options })
    return this.leader()
  }

  /** Simulates kill -9: no shutdown, and pending writes are lost. */
  async kill(id: RaftId): Promise<void> {
    const peer = this.#live.get(id)
    if (peer === undefined) return
    this.#live.delete(id)
    peer.clock.kill()
    await peer.files.kill()
  }

  isolate(id: RaftId): void {
    this.#cut.add(id)
  }

  heal(): void {
    this.#cut.clear()
  }

  /** Resolves with the leader once its election is over for all these peers. */
  async leader(among: readonly Peer[] = this.peers): Promise<Peer> {
    const statuses = () => among.map(({ runner }) => runner.status())
    const leader = await this.announcedLeader(among, (runner) => isSettled(runner.status(), statuses()))
    await new Promise(setImmediate) // delivers the frames that were sent with the last acknowledgement
    return leader
  }

  /** Resolves with the first peer that announces its leadership. A rival may still depose it. */
  async announcedLeader(among: readonly Peer[] = this.peers, fits = (_: RaftRunner) => true): Promise<Peer> {
    let found: Peer | undefined
    await this.until(() => {
      found = among.find(({ events, runner }) => {
        const last = events.findLast((event) => event.type === 'role')
        return last?.role === 'leader' && runner.status().role === 'leader' && fits(runner)
      })
      return found !== undefined
    })
    return found as Peer
  }

  /** Resolves once `condition` holds. Checks whenever a peer receives a frame, applies an entry or emits an event. */
  until(condition: () => boolean): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>()
    const check = () => {
      if (!condition()) return
      this.#waiting.delete(check)
      resolve()
    }
    this.#waiting.add(check)
    check()
    return promise
  }

  async end(): Promise<void> {
    for (const { runner } of this.peers) await runner.stop()
    for (const id of [...this.#live.keys()]) await this.kill(id)
    await rm(this.#root, { recursive: true, force: true })
  }

  #notify(): void {
    for (const check of [...this.#waiting]) check()
  }

  #transport(from: RaftId): RaftTransport {
    const reach = (to: RaftId) => (this.#cut.has(from) || this.#cut.has(to) ? undefined : this.#live.get(to))
    return {
      send: (to, frame) => {
        const bytes = Buffer.from(frame)
        setImmediate(() => {
          if (this.#live.has(from)) reach(to)?.runner.receive(from, bytes)
          this.#notify()
        })
        return true
      },
      sendSnapshotPiece: async (to, piece) => {
        const carry = this.onPiece ?? ((bytes) => bytes)
        // Yield to the event loop, as a real network would.
        await new Promise(setImmediate)
        const peer = reach(to)
        if (peer === undefined || !this.#live.has(from)) throw new Error(`no link from ${from} to ${to}`)
        const response = await peer.runner.receiveSnapshotPiece(from, carry(Buffer.from(piece), to))
        this.piecesCarried++
        return response
      },
    }
  }
}

export function bytes(text: string): Uint8Array {
  return Buffer.from(text)
}
