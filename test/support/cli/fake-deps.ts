/** Runs the CLI inside a test's process, with a fake cluster, a manual clock, simulated signals and captured output. */
import type { Clock } from '../../../lib/base/clock.js'
import { seededRandom } from '../../../lib/base/random.js'
import type { CliSignal } from '../../../lib/frontends/cli/deps.js'
import { type CliDeps, runCli } from '../../../lib/frontends/cli/index.js'
import { epochMs, type FakeState, fakeCluster, fakeState } from './fake-cluster.js'

/** In-memory dependencies for the CLI. */
export interface FakeDeps extends CliDeps {
  readonly state: FakeState
  readonly out: () => string
  readonly err: () => string
  /** The URLs passed to `connect`. */
  readonly urls: string[]
  /** How many connections are still open. */
  readonly open: () => number
  readonly signal: (signal: CliSignal) => void
  readonly clock: FakeClock
}

export interface FakeClock extends Clock {
  /** Lets time pass and runs what is due, in order. */
  advance(byMs: number): void
  /** The number of pending timers. */
  readonly waiting: () => number
}

export function fakeClock(): FakeClock {
  let nowMs = 0
  let timers: { readonly atMs: number; readonly callback: () => void }[] = []
  return {
    now: () => nowMs,
    wallMs: () => epochMs + nowMs,
    after(delayMs, callback) {
      const timer = { atMs: nowMs + delayMs, callback }
      timers.push(timer)
      return () => {
        timers = timers.filter((each) => each !== timer)
      }
    },
    every: () => () => undefined,
    advance(byMs) {
      nowMs += byMs
      const due = timers.filter(({ atMs }) => atMs <= nowMs).sort((a, b) => a.atMs - b.atMs)
      timers = timers.filter(({ atMs }) => atMs > nowMs)
      for (const { callback } of due) callback()
    },
    waiting: () => timers.length,
  }
}

export function fakeDeps(more: Partial<CliDeps> & { readonly tty?: boolean; readonly columns?: number } = {}): FakeDeps {
  const state = fakeState()
  const listeners = new Set<Parameters<CliDeps['onSignal']>[0]>()
  const urls: string[] = []
  const out: string[] = []
  const err: string[] = []
  const clock = more.clock ?? fakeClock()
  let signals = 0
  let open = 0
  const sink = (into: string[]) => ({
    write: (text: string | Uint8Array) => void into.push(typeof text === 'string' ? text : new TextDecoder().decode(text)),
    ready: async () => undefined,
    isTTY: more.tty ?? false,
    columns: more.columns,
    rows: undefined,
  })
  return {
    version: '1.2.3',
    pid: 4711,
    cwd: '/nowhere',
    env: { SKEIN_CONNECT: 'skein://token@127.0.0.1:7946' },
    stdout: sink(out),
    stderr: sink(err),
    setTitle: () => undefined,
    random: seededRandom(1),
    isTyped: false,
    readStdin: async () => new TextEncoder().encode('from stdin'),
    onSignal(listener) {
      listeners.add(listener)
      return () => void listeners.delete(listener)
    },
    async connect(url) {
      urls.push(url)
      open += 1
      return Object.assign(fakeCluster(state, clock), {
        async [Symbol.asyncDispose]() {
          open -= 1
        },
      })
    },
    createPeer: () => Promise.reject(new Error('no peer in this test')),
    hasMemory: async () => true,
    runDemo: () => Promise.reject(new Error('no demo in this test')),
    clock,
    ...more,
    state,
    urls,
    out: () => out.join(''),
    err: () => err.join(''),
    open: () => open,
    signal(signal) {
      signals += 1
      for (const listener of [...listeners]) listener(signal, signals)
    },
  } as FakeDeps
}

/**
 * Runs the CLI and returns its exit code. `line` is split at spaces, without quoting, so pass arguments that contain spaces in
 * `args`.
 */
export async function run(deps: FakeDeps, line: string, ...args: readonly string[]): Promise<number> {
  return runCli([...line.split(' ').filter((word) => word !== ''), ...args], deps)
}
