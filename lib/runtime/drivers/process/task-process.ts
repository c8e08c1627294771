/**
 * Spawns a process task's first process, and reports how it exits. Where process 1 is not an init, the task runs under the
 * reaper, a Perl helper that reaps its orphans.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync } from 'node:fs'
import { constants as osConstants } from 'node:os'
import { createInterface } from 'node:readline'
import type { Readable, Writable } from 'node:stream'
import type { TerminalSize } from '../../../model/tasks/task-io.js'
import type { ReadyCommand } from './command.js'
import { withoutCapabilities } from './drop-capabilities.js'
import { resetOomScore } from './oom-score.js'
import type { OutputPipe } from './output-pipes.js'
import { exitStatusOf } from './proc-table.js'
import { underReaper } from './reaper.js'
import { onTerminal } from './terminal.js'

/** The bits of a wait status that hold the signal number: wait(2). */
const signalBits = 0x7f

/** How a process ended. */
export interface ProcessExit {
  readonly code: number
  /** The number of the signal that ended the process, or 0. */
  readonly signal: number
}

export interface TaskProcess {
  readonly stdin: Writable | null
  /** Reports the path of the process's terminal, if it has one. */
  readonly terminal: Readable | undefined
  readonly stdout: Readable | null
  readonly stderr: Readable | null
  /** Never rejects. */
  readonly exited: Promise<ProcessExit>
}

export interface TaskStart {
  readonly command: ReadyCommand
  readonly env: Readonly<Record<string, string>>
  /** The variable by which leftovers of the task are found. */
  readonly markVariable: string
  /** The FIFOs for stdout and stderr. Sockets are used if undefined. */
  readonly pipes: readonly [OutputPipe, OutputPipe] | undefined
  /** Called synchronously as soon as the group id is known. */
  readonly spawned: (group: number) => void
}

/** @throws the system's error, with its `code` */
export async function startProcess(start: TaskStart): Promise<TaskProcess> {
  const { markVariable, pipes } = start
  const { attach } = start.command
  const terminal = attach?.terminal
  const command = terminal === undefined ? start.command : commandOnTerminal(start.command, terminal)
  const env = terminal === undefined ? start.env : { TERM: 'xterm', ...start.env }
  const { [markVariable]: mark = '', ...unmarked } = env
  // The helper and the terminal would both report on descriptor 3.
  const reaped = terminal === undefined ? underReaper(command, `${markVariable}=${mark}`) : undefined
  const outputs = pipes?.map(({ taskEnd }) => taskEnd) ?? (['pipe', 'pipe'] as const)
  try {
    // `setpriv` drops the peer's ambient Linux capabilities, if it has any. It searches PATH for the name as `readyCommand` has
    // done, and keeps it as argv[0].
    const wrapped = withoutCapabilities(reaped ? [reaped.file, ...reaped.args] : [command.name, ...command.args]) ?? reaped
    const child = spawn(wrapped?.file ?? command.file, wrapped?.args ?? command.args, {
      ...(wrapped === undefined && { argv0: command.name }),
      cwd: command.workingDir,
      env: reaped === undefined ? env : unmarked,
      detached: true, // its own session and process group, out of reach of the terminal's Ctrl-C
      stdio: [attach ? 'pipe' : 'ignore', ...outputs, ...((reaped ?? terminal) === undefined ? [] : (['pipe'] as const))],
    })
    resetOomScore(child.pid)
    const { started, exited } = reaped === undefined ? followChild(child, start) : followReaper(child, start)
    await started
    // A later error, such as a signal that could not be sent, must not crash the host.
    child.on('error', () => {})
    return {
      stdin: child.stdin,
      terminal: terminal && (child.stdio[3] as Readable),
      stdout: pipes?.[0].source ?? child.stdout,
      stderr: pipes?.[1].source ?? child.stderr,
      exited,
    }
  } catch (error) {
    for (const { source } of pipes ?? []) source.destroy()
    throw error
  } finally {
    for (const { taskEnd } of pipes ?? []) closeSync(taskEnd)
  }
}

function commandOnTerminal(command: ReadyCommand, size: TerminalSize): ReadyCommand {
  const [name = '', ...args] = onTerminal([command.file, ...command.args], size)
  return { ...command, file: `/usr/bin/${name}`, name, args }
}

interface Followed {
  readonly started: Promise<unknown>
  readonly exited: Promise<ProcessExit>
}

/**
 * Node reports exit code 0 for a process killed by a real-time signal. The kernel closes a process's files before it reports the
 * exit, so the true status is read from /proc when an output pipe closes.
 */
function followChild(child: ChildProcess, { pipes, spawned }: TaskStart): Followed {
  // Register the group right after the spawn, so that the driver's helper (the guardian) kills it if the peer dies.
  if (child.pid !== undefined) spawned(child.pid)
  const exited = Promise.withResolvers<ProcessExit>()
  let signalFromProc = 0
  const check = (): void => {
    if (child.exitCode === null && child.pid !== undefined) signalFromProc ||= (exitStatusOf(child.pid) ?? 0) & signalBits
  }
  for (const { source } of pipes ?? []) source.whenEnded(check)
  child.once('exit', (code, signal) =>
    exited.resolve({ code: code ?? 0, signal: signal === null ? signalFromProc : osConstants.signals[signal] }),
  )
  return { started: once(child, 'spawn'), exited: exited.promise }
}

/** Reads the helper's reports on descriptor 3: `started PID` or `failed ERRNO TEXT`, and then `ended STATUS` with a wait status. */
function followReaper(child: ChildProcess, { spawned }: TaskStart): Followed {
  const [started, exited] = [Promise.withResolvers<void>(), Promise.withResolvers<ProcessExit>()]
  const onReportLine = (line: string): void => {
    const [kind, text, ...words] = line.split(' ')
    const number = Number(text)
    if (kind === 'started') {
      spawned(number)
      started.resolve()
    } else if (kind === 'failed') started.reject(Object.assign(new Error(words.join(' ')), { code: errorName(number) }))
    else if (kind === 'ended') exited.resolve({ code: number >> 8, signal: number & signalBits })
  }
  const report = child.stdio[3] as Readable | null | undefined // missing if the spawn failed
  if (report) createInterface({ input: report }).on('line', onReportLine)
  child.once('error', (error) => started.reject(error))
  child.once('close', () => {
    started.reject(new Error('the helper that waits for what a task leaves behind has ended'))
    exited.resolve({ code: 0, signal: osConstants.signals.SIGKILL })
  })
  return { started: started.promise, exited: exited.promise }
}

function errorName(errno: number): string | undefined {
  return Object.entries(osConstants.errno).find(([, number]) => number === errno)?.[0]
}

/** The signal's name, such as SIGTERM, or its number if it has no name. */
export function signalName(signal: number): string {
  const [name] = Object.entries(osConstants.signals).find(([, number]) => number === signal) ?? []
  return name ?? `real-time signal ${signal}`
}
