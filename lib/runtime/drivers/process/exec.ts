/** The process driver's equivalent of `docker exec`: runs another command with a task's environment and working directory. */
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import { once } from 'node:events'
import { constants } from 'node:os'
import type { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { abortable } from '../../../base/async/abort.js'
import { messageOf, SkeinError } from '../../../base/errors.js'
import type { ExecOptions, TerminalSize } from '../../../model/tasks/task-io.js'
import { groupKiller, guardInput } from '../input-guard.js'
import { withoutCapabilities } from './drop-capabilities.js'
import { resetOomScore } from './oom-score.js'
import { offersTerminals, onTerminal, resizerOf } from './terminal.js'

/**
 * Resolves with the exit code. The command gets a process group of its own, which is killed when the command exits or is aborted.
 * `env` includes the variable that marks the task's processes, so the command is also killed when the task or its peer ends.
 * @throws {SkeinError} ERR_SKEIN_PRECONDITION, ERR_SKEIN_ABORTED
 */
export async function execInTaskEnvironment(
  { cwd, env }: { readonly cwd: string; readonly env: Readonly<Record<string, string>> },
  command: readonly string[],
  { signal, onOutput, input, terminal, user, workingDir = cwd, env: added }: ExecOptions,
): Promise<number> {
  if (terminal !== undefined && !offersTerminals())
    throw execRejection('a terminal for a process needs Linux and the program script on its node; run the command without one')
  if (user !== undefined) throw execRejection('only a container offers another user; run the command without one')
  const [file = '', ...args] = terminal === undefined ? command : onTerminal(command, terminal)
  // The command must not inherit the peer's ambient Linux capabilities. `wrapped` is undefined if the peer has none.
  const wrapped = withoutCapabilities([file, ...args])
  const child = spawn(wrapped?.file ?? file, wrapped?.args ?? args, {
    cwd: workingDir,
    env: { ...(terminal && { TERM: 'xterm' }), ...env, ...added },
    detached: true,
    stdio: terminal ? ['pipe', 'pipe', 'pipe', 'pipe'] : 'pipe',
  }) as ChildProcessWithoutNullStreams
  resetOomScore(child.pid)
  await once(child, 'spawn').catch((error: unknown) => {
    throw execRejection(`cannot run ${file}: ${messageOf(error)}`, { cause: error })
  })
  const exited = once(child, 'exit').then(() => killGroup(child.pid as number))
  const copy = async (stream: 'stdout' | 'stderr'): Promise<void> => {
    for await (const data of child[stream]) await onOutput?.(stream, data as Uint8Array)
  }
  // The terminal wrapper writes the terminal's device path to descriptor 3.
  const resize = terminal && resizerOf(child.stdio[3] as Readable)
  // If the peer crashes, a helper kills the group, so that the command cannot mistake truncated input for the whole.
  if (input !== undefined && terminal === undefined) guardInput(child.stdin, groupKiller(child.pid as number))
  pipeline(bytesOf(input, resize), child.stdin).catch(() => {}) // a command need not read its input
  try {
    await abortable(Promise.all([exited, copy('stdout'), copy('stderr')]), signal, 'exec')
    return child.exitCode ?? 128 + constants.signals[child.signalCode ?? 'SIGKILL']
  } finally {
    if (child.exitCode === null && child.signalCode === null) killGroup(child.pid as number)
    for (const pipe of child.stdio) pipe?.destroy()
  }
}

export function execRejection(message: string, options?: ErrorOptions): SkeinError<'ERR_SKEIN_PRECONDITION'> {
  return new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'exec', reason: 'task-access-failed' }, options)
}

export async function* bytesOf(
  input: ExecOptions['input'],
  resize?: (size: TerminalSize) => Promise<void>,
): AsyncGenerator<Uint8Array> {
  for await (const item of input ?? []) {
    if (item instanceof Uint8Array) yield item
    else await resize?.(item)
  }
}

function killGroup(group: number): void {
  try {
    process.kill(-group, 'SIGKILL')
  } catch {
    // The group is already empty.
  }
}
