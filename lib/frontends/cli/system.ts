/** Connects the CLI to the real process: its signals, standard streams and exit. Tests supply their own `CliDeps` instead. */
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { isatty, type WriteStream } from 'node:tty'
import { readStreamAtMost } from '../../base/async/read-stream.js'
import { systemClock, systemRandom } from '../../base/system.js'
import { isHostStopping, ownStopTimeoutMs } from '../../base/systemd.js'
import { findEngineSocket } from '../../runtime/drivers/docker/socket.js'
import type { CliDeps, CliSignal, TextSink } from './deps.js'
import { exitCodes } from './exit-codes.js'
import { outlivesTerminal, readHangupEvidence } from './hangup.js'
import { packageFile } from './package-files.js'
import { isRedirected, openInput } from './typed-input.js'

type SignalListener = Parameters<CliDeps['onSignal']>[0]

/** Signals within this time count as one, because npm forwards a Ctrl-C that the terminal has already delivered. */
const sameSignalMs = 250
/** Bounds the read of an endless stdin. No command needs nearly this much. */
const stdinMaxBytes = 16 * 1024 * 1024

/** The real `CliDeps`. Heavy modules are imported when a command first needs them. */
export function systemCliDeps(): CliDeps {
  const listeners = new Set<SignalListener>()
  let count = 0
  let lastMs = Number.NEGATIVE_INFINITY
  const dispatchSignal = (signal: CliSignal): void => {
    const nowMs = systemClock.now()
    if (nowMs - lastMs < sameSignalMs) return
    lastMs = nowMs
    count += 1
    for (const listener of [...listeners]) listener(signal, count)
  }
  process.on('SIGINT', () => dispatchSignal('SIGINT'))
  process.on('SIGTERM', () => dispatchSignal('SIGTERM'))
  // By default SIGHUP would kill this process and its tasks at once. Stop gracefully instead, or ignore it under `nohup`.
  const shouldIgnoreHangup = outlivesTerminal(readHangupEvidence())
  process.on('SIGHUP', () => (shouldIgnoreHangup ? undefined : dispatchSignal('SIGTERM')))
  process.stdout.on('error', (error: NodeJS.ErrnoException) => {
    // The reader has gone (`| head`). Stop as for a signal, instead of crashing in the middle of a write.
    if (error.code === 'EPIPE') {
      dispatchSignal('SIGPIPE')
      return
    }
    if (process.exitCode !== undefined) return // already reported
    process.exitCode = exitCodes.failed
    process.stderr.write(`✖ the output could not be written: ${error.message}\n`)
    for (const listener of [...listeners]) listener('unwritable', count)
  })
  process.stderr.on('error', () => undefined) // a broken stderr must not stop the command
  return {
    version: packageVersion(),
    pid: process.pid,
    cwd: process.cwd(),
    env: process.env,
    stdout: sinkOf(process.stdout),
    stderr: sinkOf(process.stderr),
    setTitle(title) {
      process.title = title
    },
    clock: systemClock,
    random: systemRandom,
    isTyped: isatty(0), // `process.stdin.isTTY` would open the stream, which affects its other readers
    readStdin: ({ line, keepsOpen = false } = { line: false }) =>
      readStreamAtMost(process.stdin, stdinMaxBytes, { isLine: line, keepsOpen }),
    isRedirected,
    openInput,
    onSignal(listener) {
      listeners.add(listener)
      return () => void listeners.delete(listener)
    },
    connect: async (url, o) => (await import('../../peer/client/connect.js')).connect(url, o),
    findEngine: findEngineSocket,
    shutdownTimeoutMs: async () => ((await isHostStopping()) ? await ownStopTimeoutMs() : undefined),
    createPeer: async (options) => (await import('../../peer/create-peer.js')).createPeer(options),
    hasMemory: async () => (await import('../../peer/directory/control-file-location.js')).hasTmpfs(),
    runDemo: async (options) => (await import('./demo.js')).runDemo(options),
  }
}

/** Flushes stdout and stderr, then exits. A further signal exits at once, without waiting for a slow reader. */
export async function exitWith(code: number): Promise<never> {
  const beganMs = systemClock.now()
  const atOnce = (): void => {
    if (systemClock.now() - beganMs >= sameSignalMs) process.exit(code)
  }
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, atOnce)
  for (const stream of [process.stdout, process.stderr]) await new Promise((resolve) => stream.write('', resolve))
  // `process.exitCode` is set if output could not be written.
  process.exit(code === exitCodes.done ? process.exitCode : code)
}

function sinkOf(stream: NodeJS.WriteStream | WriteStream): TextSink {
  return {
    write: (text) => void stream.write(text),
    async ready() {
      if (stream.writableNeedDrain) await once(stream, 'drain').catch(() => undefined) // the error listeners above handle it
    },
    get isTTY() {
      return stream.isTTY === true // undefined when it is a file or a pipe, whatever its type says
    },
    get columns() {
      return stream.columns as number | undefined
    },
    get rows() {
      return stream.rows as number | undefined
    },
  }
}

function packageVersion(): string {
  const content: unknown = JSON.parse(readFileSync(packageFile('package.json'), 'utf8'))
  return typeof content === 'object' && content !== null && 'version' in content ? String(content.version) : 'unknown'
}
