/** `skein task exec`, `cp` and `skein task stats`. */
import type { Command } from 'commander'
import { limitConcurrency } from '../../../../base/async/limit-concurrency.js'
import { isSkeinError, messageOf } from '../../../../base/errors.js'
import { formatMemory } from '../../../../base/text/size-text.js'
import { isContainer } from '../../../../model/nodes/driver-abilities.js'
import type { UnitStats } from '../../../../model/tasks/task-io.js'
import type { Cluster } from '../../../../protocol/contract/cluster.js'
import type { Task } from '../../../../protocol/contract/tasks.js'
import { addSharedOptions, type WithSession } from '../../command.js'
import { addCommandRunner } from '../../command-runner.js'
import { type ExitCode, exitCodes } from '../../exit-codes.js'
import { collectPairs as variable } from '../../flags.js'
import { type Column, printable } from '../../print/print.js'
import type { CliSession } from '../../session.js'
import { withStreams } from './command-streams.js'
import { addCopyOptions, copyOfTask } from './task-copy.js'

interface ExecFlags {
  readonly user?: string
  readonly env?: Readonly<Record<string, string>>
  readonly workdir?: string
  readonly interactive?: boolean
  readonly tty?: boolean
}

type Row = UnitStats & Pick<Task, 'id' | 'name' | 'nodeName'>

/**
 * The limit on concurrent measurements. Each takes two seconds, and more at once would reach the connection's limit on open
 * streams.
 */
const measurementsMax = 32

export function addTaskAccessCommands(task: Command, withSession: WithSession): void {
  addSharedOptions(addCommandRunner(task, 'exec', '<task> <command...>'))
    .description('run a command in a running task and exit with its exit code; put skein options before the command')
    .option('-i, --interactive', 'pass stdin to the command (default: on if a TTY is allocated)')
    .option('-t, --tty', 'allocate a TTY (default: on for containers when run from a terminal)')
    .option('-T, --no-tty', 'do not allocate a TTY')
    .option('-u, --user <user>', "run as this user or UID, optionally with :GROUP (default: the task's user; containers only)")
    .option('-e, --env <KEY=VALUE>', 'set an environment variable for this command; may be repeated', variable)
    .option('-w, --workdir <dir>', "absolute working directory of the command (default: the task's)")
    .action(withSession(exec))
  addCopyOptions(addSharedOptions(task.command('cp <source> <destination>')))
    .description('copy files to or from TASK:PATH in a running container; - is a tar archive on stdin or stdout')
    .action(withSession(copyOfTask))
  addSharedOptions(task.command('stats [task...]'))
    .description('show CPU, memory, network and disk usage of tasks or services (default: all)')
    .action(withSession(stats))
}

async function exec(session: CliSession, ref: string, command: readonly string[], flags: ExecFlags): Promise<ExitCode> {
  const { deps, signal } = session
  const cluster = await session.cluster()
  const hasTerminal = flags.tty ?? (deps.isTyped && deps.stdout.isTTY && (await runsContainers(session, cluster, ref)))
  const hasInput = flags.interactive || (hasTerminal && deps.isTyped)
  // Stdin is not passed by default, because that would consume the input of a script that runs this command in a loop.
  if (!hasInput && deps.isRedirected?.()) session.output.print('warning: stdin is not passed to the command; add -i to pass it')
  const { user, env, workdir: workingDir } = flags
  return (await withStreams(session, { hasInput, hasTerminal }, (streams) =>
    cluster.tasks.exec(ref, command, { ...streams, user, env, workingDir, signal }),
  )) as ExitCode
}

async function runsContainers(session: CliSession, { services }: Cluster, ref: string): Promise<boolean> {
  // Names and ids of tasks begin with those of their service.
  return isContainer((await services.get(ref.split('.')[0] as string, session.call)).spec.task)
}

const columns: readonly Column<Row>[] = [
  { head: 'NAME', text: ({ name }) => name },
  { head: 'NODE', text: ({ nodeName }) => nodeName ?? '-' },
  { head: 'CPU', text: ({ cpus }) => `${(cpus * 100).toFixed(1)}%` },
  { head: 'MEMORY', text: (row) => `${formatMemory(row.memoryBytes)} / ${formatMemory(row.memoryLimitBytes)}` },
  { head: 'PIDS', text: ({ pids }) => String(pids) },
  { head: 'NET IN / OUT', text: (row) => pair(row.receivedBytes, row.sentBytes) },
  { head: 'DISK READ / WRITTEN', text: (row) => pair(row.readBytes, row.writtenBytes) },
]

function pair(a: number | undefined, b: number | undefined): string {
  return a === undefined || b === undefined ? '-' : `${formatMemory(a)} / ${formatMemory(b)}`
}

async function stats(session: CliSession, refs: readonly string[]): Promise<ExitCode> {
  const { tasks, services } = await session.cluster()
  const running = async (filter: { service?: string }): Promise<readonly Task[]> =>
    (await tasks.list(filter, session.call)).items.filter(isMeasurable)
  const named = async (ref: string): Promise<readonly Task[]> =>
    ref.includes('.')
      ? [await tasks.get(ref, session.call)]
      : await running({ service: (await services.get(ref, session.call)).id })
  const chosen = refs.length === 0 ? await running({}) : (await Promise.all(refs.map(named))).flat()
  return await printStats(session, chosen, { skipsEnded: refs.length === 0 })
}

/** `away` means that the task's node is down, so `observed` is only its last reported state. */
export function isMeasurable({ observed, away }: Task): boolean {
  return observed === 'running' && !away
}

export async function printStats(
  session: CliSession,
  chosen: readonly Task[],
  { skipsEnded }: { readonly skipsEnded: boolean },
): Promise<ExitCode> {
  const { tasks } = await session.cluster()
  const limit = limitConcurrency(measurementsMax)
  let code: ExitCode = exitCodes.done
  const measure = async ({ id, name, nodeName }: Task): Promise<readonly Row[]> => {
    try {
      return [{ id, name, nodeName, ...(await limit(() => tasks.stats(id, { signal: session.signal }))) }]
    } catch (error) {
      // A list of everything leaves out tasks that cannot be measured, and tasks that have just ended.
      if (skipsEnded && isSkeinError(error, 'ERR_SKEIN_PRECONDITION') && error.detail.what !== 'stats') return []
      if (chosen.length === 1 || session.signal.aborted) throw error
      session.output.print(`✖ ${name}: ${printable(messageOf(error))}`)
      code = exitCodes.failed
      return []
    }
  }
  const items = (await Promise.all(chosen.map(measure)))
    .flat()
    .sort((a, b) => a.name.localeCompare(b.name, 'en', { numeric: true }))
  const version = chosen.reduce((newest, task) => Math.max(newest, task.version), 0)
  session.output.list({ items, version, stale: false }, columns, ({ id }) => id)
  return code
}
