/**
 * Runs a command in a running container, as `docker exec` does. A probe is the command of a health check.
 *
 * The engine has no call that kills an exec. A command that may have to be killed is therefore marked with a unique environment
 * variable, which identifies its processes.
 */
import { randomUUID } from 'node:crypto'
import { addAbortSignal, type Duplex } from 'node:stream'
import { setTimeout as sleep } from 'node:timers/promises'
import type Dockerode from 'dockerode'
import { whenAborted } from '../../../base/async/abort.js'
import type { ExecOptions, TerminalSize } from '../../../model/tasks/task-io.js'
import { guardInput } from '../input-guard.js'
import { readAhead } from '../read-ahead.js'
import type { Engine } from './engine.js'
import { type ExecTarget, execKiller, killExec, type MarkedExec, markVariable } from './kill-exec.js'
import { outputFrames } from './output.js'

/** The engine may record the exit code a moment after the output ends. */
const exitPollMs = 50
/** A peer without root kills through a shell in the container, which takes a moment. */
const killWaitMs = 10_000
/** Most probes end before the first poll of their start. A probe that times out before that poll has no result. */
const startPollMs = 100
/** The engine writes its own failure to start a command to that command's output, and gives it the exit code 126. */
const containerdError = /^(?!OCI runtime).*(?:containerd|ttrpc|transport|connection error|: unavailable).*/

/**
 * The engine closes a terminal's streams at Ctrl-P Ctrl-Q, while the command runs on. That cannot be turned off, so the sequence
 * is one that nobody types. The engine holds its first key back until the next one arrives.
 */
export const detachKeys = 'ctrl-^,ctrl-@,ctrl-],ctrl-_,ctrl-@,ctrl-],ctrl-@,ctrl-_'

/** An abort closes the command's input and output. Only a probe, or a command whose piped input is incomplete, is killed too. */
export async function execIn(target: ExecTarget, command: readonly string[], options: ExecOptions): Promise<number> {
  const { engine, container, admitExec } = target
  const { signal, input, terminal, isProbe, env = {}, workingDir, user } = options
  // A backup command's input carries no data, and `execBackup` kills it.
  const isPiped = input !== undefined && terminal === undefined && options.backupKey === undefined
  const markEnv = `${markVariable}=${randomUUID()}`
  const marks = isProbe || isPiped ? [markEnv] : []
  const body = {
    ...ttyOptionsOf(terminal),
    DetachKeys: terminal && detachKeys,
    Cmd: command,
    Env: [...Object.entries(env).map(([name, value]) => `${name}=${value}`), ...marks],
    WorkingDir: workingDir,
    User: user,
    AttachStdin: input !== undefined,
    AttachStdout: true,
    AttachStderr: true,
  }
  using permit = await admitExec(signal)
  // `onDelay` takes the reason to report if the caller times out now. For a probe, undefined clears it once the command has
  // reached the container.
  options.onDelay?.('the Docker engine does not respond in time')
  const { Id } = await engine.call<{ Id: string }>('POST', `/containers/${container}/exec`, { body, signal })
  permit.exec = Id
  const marked = { container, admitExec, exec: Id, setting: markEnv, user, isPiped }
  if (isPiped) return await runPipedExec(engine, marked, options)
  try {
    return await (isProbe ? runProbeExec : startAndWait)(engine, Id, options)
  } catch (error) {
    // The kill may have to wait for a pause, which must not wait for this command in turn.
    permit[Symbol.dispose]()
    // If this fails, the container or its engine has ended, and the command with it.
    if (isProbe) await killExec(engine, marked).catch(() => undefined)
    throw error
  }
}

function ttyOptionsOf(terminal: TerminalSize | undefined) {
  return { Tty: terminal !== undefined, ConsoleSize: terminal && [terminal.rows, terminal.columns] }
}

/**
 * Runs a probe, and reports through `onDelay` whether the engine is holding it up. The engine accepts a start before it calls
 * containerd, so only output, an exit or a process id shows that the command reached the container.
 */
async function runProbeExec(engine: Engine, Id: string, options: ExecOptions): Promise<number> {
  const over = new AbortController()
  const signal = AbortSignal.any([options.signal, over.signal])
  const hasProcess = async () => (await engine.read<Dockerode.ExecInspectInfo>(`/exec/${Id}/json`, { signal })).Pid !== 0
  let firstOutput: string | undefined
  const watchStart = async (): Promise<void> => {
    let polls = 0
    do await sleep(++polls * startPollMs, undefined, { signal })
    while (!(await hasProcess()))
    options.onDelay?.(undefined)
  }
  // `startAndWait` reports the same abort or outage
  watchStart().catch(() => {})
  try {
    const code = await startAndWait(engine, Id, {
      ...options,
      onOutput(stream, data) {
        firstOutput ??= Buffer.from(data.subarray(0, 255)).toString()
        options.onDelay?.(undefined)
        return options.onOutput?.(stream, data)
      },
    })
    const engineError = code === 126 ? containerdError.exec(firstOutput ?? '')?.[0] : undefined
    options.onDelay?.(engineError === undefined || (await hasProcess()) ? undefined : engineError)
    return code
  } finally {
    over.abort()
  }
}

/**
 * Runs a command with piped input. A closed connection reads as end-of-file, so if the input is interrupted, the command is
 * killed first. Otherwise it could mistake half an upload for the whole.
 */
async function runPipedExec(engine: Engine, marked: MarkedExec, options: ExecOptions): Promise<number> {
  const { signal, input = [] } = options
  signal.throwIfAborted()
  const closed = new AbortController()
  let isComplete = false
  let closing: Promise<void> | undefined
  const close = async (reason: unknown): Promise<void> => {
    if (!isComplete) {
      const awaited = await killExec(engine, marked).catch(() => marked.exec) // the container has ended, or lacks a shell
      await exitCodeOf(engine, awaited, AbortSignal.timeout(killWaitMs)).catch(() => undefined)
    }
    closed.abort(reason)
  }
  const interrupt = (reason: unknown): Promise<void> => (closing ??= close(reason))
  async function* fullInput() {
    try {
      yield* input
      signal.throwIfAborted()
      isComplete = true
    } catch (error) {
      await interrupt(error)
    }
  }
  const onOutput: ExecOptions['onOutput'] = async (stream, data) => {
    try {
      if (closing === undefined) await options.onOutput?.(stream, data)
    } catch (error) {
      await interrupt(error)
    }
  }
  const unlisten = whenAborted(signal, () => void interrupt(signal.reason))
  const streams = { signal: closed.signal, input: fullInput(), onOutput }
  const code = await startAndWait(engine, marked.exec, streams, execKiller(engine, marked)).finally(unlisten)
  await closing
  closed.signal.throwIfAborted()
  return code
}

/**
 * Starts an exec, relays its input and output, and resolves with its exit code.
 * @param killer A command that runs if the peer crashes before the input is complete.
 */
async function startAndWait(
  engine: Engine,
  Id: string,
  { signal, onOutput, input, terminal }: ExecOptions,
  killer?: readonly string[],
): Promise<number> {
  const socket = await engine.hijack(`/exec/${Id}/start`, { body: ttyOptionsOf(terminal), signal })
  socket.on('error', () => {}) // the loops below see the error
  ignoreWriteErrors(socket)
  if (killer !== undefined) guardInput(socket, killer)
  // A terminal outlives its connection, so an abandoned shell would wait for input for ever.
  const unlisten = whenAborted(signal, () => terminal && input && endTerminalInput(socket))
  addAbortSignal(signal, socket)
  // Resizing fails once the command has ended, and then it no longer matters.
  const resize = ({ rows, columns }: TerminalSize): Promise<unknown> =>
    engine.call('POST', `/exec/${Id}/resize`, { query: { h: rows, w: columns }, signal }).catch(() => {})
  // Engines before API 1.42 ignore ConsoleSize.
  void Promise.resolve(terminal && resize(terminal))
    .then(() => input && feedInput(socket, input, resize, terminal))
    .catch((error: Error) => socket.destroy(error))
  const isRunning = async (signal: AbortSignal): Promise<boolean> =>
    (await engine.read<Dockerode.ExecInspectInfo>(`/exec/${Id}/json`, { signal })).Running
  try {
    await copyOutput(socket, { terminal, onOutput }, isRunning)
  } finally {
    unlisten()
    socket.destroy()
  }
  return await exitCodeOf(engine, Id, signal)
}

export async function copyOutput(
  socket: Duplex,
  { terminal, onOutput }: Pick<ExecOptions, 'terminal' | 'onOutput'>,
  isRunning: (signal: AbortSignal) => Promise<boolean>,
): Promise<void> {
  const chunks = readAhead(outputOf(socket), isRunning)
  if (terminal === undefined) for await (const { stream, data } of outputFrames(chunks)) await onOutput?.(stream, data)
  else for await (const data of chunks) await onOutput?.('stdout', data)
}

async function exitCodeOf(engine: Engine, Id: string, signal: AbortSignal): Promise<number> {
  for (;;) {
    const { Running, ExitCode } = await engine.read<Dockerode.ExecInspectInfo>(`/exec/${Id}/json`, { signal })
    if (!Running && ExitCode !== null) return ExitCode
    await sleep(exitPollMs, undefined, { signal })
  }
}

/** A command may end without reading all its input. A failed write would close the socket before the output has been read. */
export function ignoreWriteErrors(socket: Duplex): void {
  const write = socket._write.bind(socket)
  socket._write = (chunk, encoding, done) => write(chunk, encoding, () => done())
}

/** Unread input makes the connection end with a reset. The output that arrived before the reset is complete. */
async function* outputOf(socket: Duplex): AsyncGenerator<Buffer, void> {
  try {
    yield* socket
  } catch (error) {
    if (!['EPIPE', 'ECONNRESET'].includes((error as NodeJS.ErrnoException).code ?? '')) throw error
    for (let rest = socket.read(); rest !== null; rest = socket.read()) yield rest
  }
}

export async function feedInput(
  socket: Duplex,
  input: NonNullable<ExecOptions['input']>,
  resize: (size: TerminalSize) => Promise<unknown>,
  terminal: TerminalSize | undefined,
): Promise<void> {
  for await (const item of input) {
    if (!socket.writable) return
    if (item instanceof Uint8Array) await new Promise((resolve) => socket.write(item, resolve))
    else await resize(item)
  }
  if (terminal === undefined) socket.end()
  else endTerminalInput(socket)
}

/** The engine drops a terminal's output when its input closes, so a terminal gets Ctrl-D instead. */
function endTerminalInput(socket: Duplex): void {
  if (socket.writable) socket.write('\x04')
}
