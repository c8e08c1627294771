/**
 * The CLI's injected dependencies: process I/O, signals, the clock, and the functions that connect to a cluster or start a peer.
 */
import type { Clock } from '../../base/clock.js'
import type { Random } from '../../base/random.js'
import type { PeerOptions } from '../../peer/options.js'
import type { Cluster } from '../../protocol/contract/cluster.js'
import type { Status } from '../../protocol/contract/status.js'
import type { TypedInput } from './typed-input.js'

export interface TextSink {
  write(text: string | Uint8Array): void
  /** Resolves when its reader has taken most of what was written. */
  ready(): Promise<void>
  readonly isTTY: boolean
  /** Width and height of the terminal; undefined when there is none. */
  readonly columns: number | undefined
  readonly rows: number | undefined
}

/** As much of a peer as `skein up` needs. */
export interface PeerHandle extends Pick<Cluster, 'invite' | 'doctor' | 'rebuild'> {
  readonly id: string
  readonly name: string
  readonly role: 'manager' | 'worker'
  readonly address: string
  readonly monitoring?: { readonly address: string } | undefined
  /** Never rejects: undefined after stop(), the error if the peer failed by itself. */
  readonly ended: Promise<unknown>
  status(): Pick<Status, 'cluster'> & Partial<Pick<Status, 'leaderName'>>
  namespace(name: string): Pick<Cluster, 'watch'>
  on(event: 'leader', listener: (change: { readonly leader: string | undefined; readonly term: number }) => void): unknown
  stop(options?: { readonly drain?: boolean | undefined; readonly shutdownTimeoutMs?: number | undefined }): Promise<void>
}

export interface DemoFlags {
  /** Plays the scenario unattended and checks it; else shows the live table. */
  readonly script: boolean
  readonly format: 'text' | 'json'
  /** Leaves the demo's directory behind. */
  readonly keep: boolean
}

/** SIGPIPE: stdout's reader has gone. `unwritable`: another write error, such as a full disk, already reported on stderr. */
export type CliSignal = 'SIGINT' | 'SIGTERM' | 'SIGPIPE' | 'unwritable'

/** Everything the command line touches, so that a test can hand in its own. */
export interface CliDeps {
  readonly version: string
  readonly pid: number
  readonly cwd: string
  readonly env: Readonly<Record<string, string | undefined>>
  readonly stdout: TextSink
  readonly stderr: TextSink
  /** Replaces the command line shown in the process list. */
  setTitle(title: string): void
  readonly clock: Clock
  readonly random: Random
  /** Whether stdin is a terminal. */
  readonly isTyped: boolean
  /** Whether stdin is a file or a pipe. */
  isRedirected?(): boolean
  /** Reads stdin to its end, or with `line` to the end of the first line. `keepsOpen` allows another question. */
  readStdin(o?: { readonly line: boolean; readonly keepsOpen?: boolean }): Promise<Uint8Array>
  /** Streams stdin. */
  openInput?(mode: 'raw' | 'plain'): TypedInput
  /** Calls the listener with each signal and the number of signals so far. Returns a function that unsubscribes. */
  onSignal(listener: (signal: CliSignal, count: number) => void): () => void
  connect(
    url: string,
    o: { readonly signal: AbortSignal; readonly discover?: boolean; readonly reread?: () => Promise<string> },
  ): Promise<Cluster & AsyncDisposable>
  /** The socket of this host's Docker engine, if there is one. */
  findEngine?(): string | undefined
  /** While the host shuts down, the time after which this process is killed. Otherwise undefined. */
  shutdownTimeoutMs?(): Promise<number | undefined>
  createPeer(options: PeerOptions): Promise<PeerHandle>
  /**
   * Whether a memory file system is available for the control file, which holds the credential for local CLI commands. If not, a
   * peer with a passphrase writes no control file.
   */
  hasMemory(): Promise<boolean>
  /** Resolves with the exit code. */
  runDemo(options: DemoFlags): Promise<number>
}
