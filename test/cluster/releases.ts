/**
 * The harness of the upgrade tests. Runs peers as processes of an earlier release or of this build (`this`), on the same data
 * directories.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { SkeinError } from '../../lib/base/errors.js'
import { pause } from '../../lib/base/pause.js'
import { systemClock } from '../../lib/base/system.js'
import { connect, type createPeer } from '../../lib/index.js'
import { type EarlierRelease, installRelease, unpack } from '../support/earlier-releases.js'
import { freePort } from '../support/ports.js'

const root = fileURLToPath(new URL('../../..', import.meta.url))

/** Extracts a manager's directory `m1` and the backups that this release wrote. Each release continued the previous one's cluster. */
export function unpackDataOf(release: Exclude<EarlierRelease, '0.1.0'>, dir: string): void {
  unpack(join(root, 'test', 'data', `written-by-${release}.tgz`), dir)
}

export type Release = EarlierRelease | 'this'

interface Ready {
  readonly id: string
  readonly address: string
  readonly invite?: { readonly manager: string; readonly worker: string }
}

export interface ReleasePeer {
  readonly name: string
  readonly release: Release
  readonly ready: Ready
  readonly pid: number
  /** What it has written to stderr. */
  stderr(): string
  end(signal: NodeJS.Signals): Promise<void>
}

/**
 * A temporary directory with an unpacked earlier release and the peers' data directories. `close` kills the peers and removes it.
 */
export class ReleaseYard {
  readonly dir = mkdtempSync(join(tmpdir(), 'skein-releases-'))
  readonly #running = new Set<ChildProcess>()

  constructor(earlier: EarlierRelease) {
    installRelease(earlier, join(this.dir, earlier))
  }

  /** The path of a release's CLI script. */
  cli(release: Release): string {
    return join(release === 'this' ? root : join(this.dir, release), 'dist', 'npm', 'cli.js')
  }

  /** The release's main entry. */
  library(release: Release): Promise<{ connect: typeof connect; createPeer: typeof createPeer }> {
    return import(pathToFileURL(join(this.cli(release), '..', 'index.js')).href)
  }

  peerDir(name: string): string {
    return join(this.dir, name)
  }

  /** Resolves when the peer is ready. @throws with the peer's stderr if it exits first */
  async start(release: Release, name: string, ...flags: readonly string[]): Promise<ReleasePeer> {
    // A restarted peer returns to its first port, so no other process may get that port meanwhile.
    const needsPort = !flags.includes('--listen') && !existsSync(this.peerDir(name))
    const listen = needsPort ? ['--listen', `127.0.0.1:${await freePort()}`] : []
    const { child, stderr } = this.spawn(release, name, ...listen, ...flags)
    const ended = once(child, 'exit')
    const lines = createInterface({ input: child.stdout as NodeJS.ReadableStream })
    const first = await Promise.race([once(lines, 'line'), ended.then(() => undefined)])
    const ready = first === undefined ? undefined : JSON.parse(String(first[0]))
    if (ready === undefined || 'error' in ready) {
      await ended
      throw new Error(`${name} (${release}) ended: ${ready?.error.message ?? stderr()}`)
    }
    const end = async (signal: NodeJS.Signals): Promise<void> => {
      child.kill(signal)
      await ended
    }
    return { name, release, ready, pid: child.pid as number, stderr, end }
  }

  /** Starts the process without waiting for it to be ready. */
  spawn(release: Release, name: string, ...flags: readonly string[]) {
    const args = [this.cli(release), 'up', '--dir', this.peerDir(name), '--name', name, '--format', 'json', ...flags]
    const child = spawn(process.execPath, args, { cwd: this.dir, stdio: ['ignore', 'pipe', 'pipe'] })
    this.#running.add(child)
    child.once('exit', () => this.#running.delete(child))
    let output = ''
    child.stderr.setEncoding('utf8').on('data', (text: string) => {
      output += text
    })
    return { child, stderr: () => output }
  }

  async close(): Promise<void> {
    const ends = [...this.#running].map((child) => once(child, 'exit'))
    for (const child of this.#running) child.kill('SIGKILL')
    await Promise.all(ends)
    rmSync(this.dir, { recursive: true, force: true })
  }
}

export interface Writer {
  /** Keys whose write was acknowledged. */
  readonly acknowledged: readonly string[]
  readonly longestGapMs: () => number
  stop(): Promise<void>
  /** The acknowledged keys that the cluster does not have. */
  missing(): Promise<readonly string[]>
}

/** Without a pause, the writes would starve the restarting peers of CPU time. */
const writeEveryMs = 25

/** Writes keys one after another in the background, retrying each until it is acknowledged. */
export async function startWriter(url: string): Promise<Writer> {
  const client = await connect(url)
  const acknowledged: string[] = []
  let [isRunning, longestGapMs, lastMs] = [true, 0, performance.now()]
  const work = (async () => {
    for (let count = 0; isRunning; count++) {
      const key = `written-${count}`
      const requestId = `upgrade-${count}`
      while (isRunning) {
        try {
          await client.kv.put(key, String(count), { requestId, deadlineMs: 2_000 })
          acknowledged.push(key)
          longestGapMs = Math.max(longestGapMs, performance.now() - lastMs)
          lastMs = performance.now()
          break
        } catch (error) {
          if (!(error instanceof SkeinError)) throw error
        }
      }
      await pause(systemClock, writeEveryMs)
    }
  })()
  return {
    acknowledged,
    longestGapMs: () => longestGapMs,
    async stop() {
      isRunning = false
      await work
      await client.stop()
    },
    async missing() {
      const reader = await connect(url)
      const found = new Set<string>()
      for await (const { key } of reader.kv.list('written-')) found.add(key)
      await reader.stop()
      return acknowledged.filter((key) => !found.has(key))
    },
  }
}
