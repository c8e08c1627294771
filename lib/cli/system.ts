import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { isatty, type WriteStream } from 'node:tty'
import { readStreamAtMost } from '../compose/read-at-most.js'
import { systemClock, systemRandom } from '../peer/machine/system-world.js'
import { exitCodes } from './exit-codes.js'
import { outlivesTerminal, tracesOfThisProcess } from './hangup.js'
import { packageFile } from './package-files.js'
import type { CliSignal, CliWorld, TextSink } from './world.js'

type Heard = Parameters<CliWorld['onSignal']>[0]

/** npm passes a Ctrl-C on that the terminal has sent to everybody already: within this time it is the same one. */
const sameSignalMs = 250
/** Far more than any command takes: a flood on stdin is not read for ever. */
const stdinMaxBytes = 16 * 1024 * 1024

/** The command line's real world. What is heavy is imported when a command first asks for it. */
export function systemCliWorld(): CliWorld {
  const listeners = new Set<Heard>()
  let count = 0
  let lastMs = Number.NEGATIVE_INFINITY
  const hear = (signal: CliSignal): void => {
    const nowMs = systemClock.now()
    if (nowMs - lastMs < sameSignalMs) return
    lastMs = nowMs
    count += 1
    for (const heard of [...listeners]) heard(signal, count)
  }
  process.on('SIGINT', () => hear('SIGINT'))
  process.on('SIGTERM', () => hear('SIGTERM'))
  // The terminal was closed: left alone it would end this process at once, and its tasks with it. What `nohup` started goes on.
  const goesOn = outlivesTerminal(tracesOfThisProcess())
  process.on('SIGHUP', () => (goesOn ? undefined : hear('SIGTERM')))
  process.stdout.on('error', (error: NodeJS.ErrnoException) => {
    // Nobody reads any more (`| head`): end as if told to, rather than die in the middle of a write.
    if (error.code === 'EPIPE') {
      hear('SIGPIPE')
      return
    }
    if (process.exitCode !== undefined) return // said already
    process.exitCode = exitCodes.failed
    process.stderr.write(`✖ the output could not be written: ${error.message}\n`)
    for (const heard of [...listeners]) heard('unwritable', count)
  })
  process.stderr.on('error', () => undefined) // words nobody reads keep nothing from going on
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
    isTyped: isatty(0), // asked of the stream, it would be opened, and others that read it hear of that
    readStdin: ({ line } = { line: false }) => readStreamAtMost(process.stdin, stdinMaxBytes, { isLine: line }),
    onSignal(heard) {
      listeners.add(heard)
      return () => void listeners.delete(heard)
    },
    connect: async (url, o) => (await import('../peer/client/client.js')).connect(url, o),
    createPeer: async (options) => (await import('../peer/peer.js')).createPeer(options),
    hasMemory: async () => (await import('../peer/directory/control-file-location.js')).hasMemory(),
    runDemo: async (options) => (await import('./demo.js')).runDemo(options),
  }
}

/** Ends this process. What was written must be out before: pipes may still hold it. Who does not want to wait for their reader says so again. */
export async function exitWith(code: number): Promise<never> {
  const beganMs = systemClock.now()
  const atOnce = (): void => {
    if (systemClock.now() - beganMs >= sameSignalMs) process.exit(code)
  }
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, atOnce)
  for (const stream of [process.stdout, process.stderr]) await new Promise((resolve) => stream.write('', resolve))
  // Set where output was lost.
  process.exit(code === exitCodes.done ? process.exitCode : code)
}

function sinkOf(stream: NodeJS.WriteStream | WriteStream): TextSink {
  return {
    write: (text) => void stream.write(text),
    async ready() {
      if (stream.writableNeedDrain) await once(stream, 'drain').catch(() => undefined) // nobody reads: told above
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
