/** `skein service run`: one command in a fresh task with a service's image, environment, secrets and networks. */
import type { Command } from 'commander'
import { abortable } from '../../../../base/async/abort.js'
import type { JobRun, JobStreams } from '../../../../protocol/contract/jobs.js'
import { addSharedOptions, type WithSession } from '../../command.js'
import { addCommandRunner } from '../../command-runner.js'
import { type ExitCode, exitCodeOf, exitCodes } from '../../exit-codes.js'
import { collectPairs } from '../../flags.js'
import { LogPrinter } from '../../print/log-printer.js'
import type { CliSession } from '../../session.js'
import { withStreams } from './command-streams.js'

interface RunFlags {
  readonly env?: Readonly<Record<string, string>>
  readonly interactive?: boolean
  readonly tty?: boolean
}

/** If the task has not started after this long, the reason is printed on stderr. */
const explainAfterMs = 3_000

export function addServiceRun(service: Command, withSession: WithSession): void {
  const command = addCommandRunner(service, 'run', '<service> <command...>')
    .usage('[flags] <service> -- <command...>')
    .description('run a one-off command in a new task of a service, and exit with its exit code')
    .option('-e, --env <KEY=VALUE>', 'set an environment variable for this command; may be repeated', collectPairs)
    .option('-i, --interactive', 'pass stdin to the command, and print its output byte for byte')
    .option('-t, --tty', 'allocate a TTY; on a terminal, also pass stdin')
  addSharedOptions(command).action(withSession(runOnce))
}

async function runOnce(session: CliSession, ref: string, command: readonly string[], flags: RunFlags): Promise<ExitCode> {
  const { output, deps } = session
  const { env, interactive = false, tty: hasTerminal = false } = flags
  const hasInput = interactive || (hasTerminal && deps.isTyped)
  const { services } = await session.cluster()
  const service = await services.get(ref, session.call)
  if (!hasInput && deps.isRedirected?.()) output.print('warning: stdin is not passed to the command; add -i to pass it')
  const onWarning = output.warn
  if (hasInput || hasTerminal) {
    const runAttached = async (streams: JobStreams) =>
      await printRun(session, await services.run(service, command, { ...session.call, ...streams, env, onWarning }))
    return await withStreams(session, { hasInput, hasTerminal }, runAttached)
  }
  const run = await services.run(service, command, { ...session.call, env, onWarning }).catch((error: unknown) => {
    if (session.signal.aborted || exitCodeOf(error) === exitCodes.timedOut)
      output.print(
        'the command may have started, in which case it keeps running: skein job ls lists it, and skein service rm stops it',
      )
    throw error
  })
  return await printRun(session, run)
}

/** Prints the output of a one-off command, and resolves with its exit code. */
export async function printRun(session: CliSession, run: JobRun): Promise<ExitCode> {
  const { output, deps, signal } = session
  // The explanation is optional. The loop below reports a lost cluster.
  const cancel = deps.clock.after(explainAfterMs, () => void explainWait(session, run).catch(() => {}))
  const printStopped = (): void => output.print(`${run.name} is being stopped and removed`)
  signal.addEventListener('abort', printStopped)
  const printer = new LogPrinter(deps)
  try {
    for await (const event of run) {
      if (output.options.format !== 'table') output.line(event, '')
      else if (event.type === 'output') printer.print('', event)
      await abortable(output.ready(), signal, 'run')
    }
  } finally {
    signal.removeEventListener('abort', printStopped)
    cancel()
    printer.end()
  }
  const { exitCode, why } = await run.wait()
  if (exitCode !== 0) output.print(`✖ ${run.name}: ${why}`)
  return exitCode as ExitCode // the command's own code, as with `docker run`
}

/**
 * Prints why the command has not started. A one-off command runs as a temporary service, whose `gate` is set while a dependency
 * or a pre-deploy task blocks it.
 */
async function explainWait(session: CliSession, { id }: JobRun): Promise<void> {
  const { services, tasks } = await session.cluster()
  const { name, gate, why } = await services.get(id, session.call)
  if (gate !== undefined) session.output.print(`${name} ${why}`)
  const { items } = await tasks.list({ service: id }, session.call)
  const task = items.find(({ observed }) => observed === 'pending' || observed === 'preparing')
  if (task !== undefined) session.output.print(`${task.name} is ${task.observed}: ${task.why}`)
}
