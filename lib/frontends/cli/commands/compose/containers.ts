/** `skein compose exec` and `cp`, which reach a running container of the project. */
import { type Command, Option } from 'commander'
import { SkeinError } from '../../../../base/errors.js'
import { membersNamed } from '../../../../model/stacks/members.js'
import type { Task } from '../../../../protocol/contract/tasks.js'
import { addSharedOptions, type WithSession } from '../../command.js'
import type { ExitCode } from '../../exit-codes.js'
import { collectValues, count, pairOf } from '../../flags.js'
import type { CliSession } from '../../session.js'
import { withStreams } from '../services/command-streams.js'
import { copyRequestOf } from '../services/copy-rules.js'
import { addCopyOptions, type CopyFlags, copyTaskFiles, requireSingleReplica, runningTasksOf } from '../services/task-copy.js'
import { servicesOf } from '../stacks/stack-services.js'
import { projectName } from './project.js'

/** The flags that `exec` and `run` share. */
export interface CommandFlags {
  readonly tty?: boolean
  readonly user?: string
  readonly env?: readonly string[]
  readonly workdir?: string
}

interface IndexFlag {
  readonly index?: number
}

export function addContainerCommands(compose: Command, withSession: WithSession): void {
  addCommandOptions(addSharedOptions(compose.command('exec <service> <command...>')), 'has no effect')
    .description('run a command in a running container of a service, and exit with its exit code')
    .option('--index <n>', 'the replica to use (default: the first)', count)
    .action(withSession(exec))
  addCopyOptions(addSharedOptions(compose.command('cp <source> <destination>')))
    .description('copy files to or from SERVICE:PATH; - is a tar archive on stdin or stdout')
    .option('--index <n>', 'the replica to use, if the service has several', count)
    .action(withSession(copyOfService))
}

/** As in Compose, every word after the service belongs to the command. @param ttyHelp What `-t` does. */
export function addCommandOptions(command: Command, ttyHelp: string): Command {
  return command
    .passThroughOptions()
    .option('-i, --interactive', 'pass stdin to the command, which is the default')
    .option('-t, --tty', ttyHelp)
    .option('-T, --no-tty', 'do not allocate a TTY (default: allocate one if stdin and stdout are terminals)')
    .addOption(new Option('--no-TTY').implies({ tty: false }).hideHelp())
    .option('-u, --user <user>', 'run as this user or UID, optionally with :GROUP')
    .option(
      '-e, --env <KEY[=VALUE]>',
      "set an environment variable, by default to this shell's value; may be repeated",
      collectValues,
    )
    .option('-w, --workdir <dir>', 'working directory of the command')
}

export function commandIn(args: readonly string[]): readonly string[] {
  return args[0] === '--' ? args.slice(1) : args
}

export function settingsOf({ deps }: CliSession, { env, user, workdir }: CommandFlags) {
  const pairs = env?.flatMap((text) => {
    if (text.indexOf('=') > 0) return [pairOf(text)]
    const value = Object.hasOwn(deps.env, text) ? deps.env[text] : undefined
    return value === undefined ? [] : [[text, value] as const]
  })
  return { env: pairs && Object.fromEntries(pairs), user, workingDir: workdir }
}

async function exec(
  session: CliSession,
  ref: string,
  command: readonly string[],
  flags: CommandFlags & IndexFlag,
): Promise<ExitCode> {
  const { deps, signal } = session
  const running = await runningIn(session, ref)
  const { id } = flags.index === undefined ? running[0] : replicaOf(ref, running, flags.index)
  const { tasks } = await session.cluster()
  // As in Compose, `exec -it … >dump` gets no terminal, which would change the bytes. `isTyped` means that stdin is a terminal.
  const hasTerminal = flags.tty !== false && deps.isTyped && deps.stdout.isTTY
  return (await withStreams(session, { hasInput: true, hasTerminal }, (streams) =>
    tasks.exec(id, commandIn(command), { ...streams, ...settingsOf(session, flags), signal }),
  )) as ExitCode
}

async function copyOfService(
  session: CliSession,
  source: string,
  destination: string,
  flags: CopyFlags & IndexFlag,
): Promise<ExitCode> {
  const request = copyRequestOf(source, destination)
  const { ref } = request
  const running = await runningIn(session, ref)
  const { id } =
    flags.index === undefined
      ? requireSingleReplica(ref, running, 'choose one with --index')
      : replicaOf(ref, running, flags.index)
  return await copyTaskFiles(session, { ...request, ref: id }, flags)
}

async function runningIn(session: CliSession, ref: string): Promise<readonly [Task, ...Task[]]> {
  const stack = await projectName(session)
  const known = (await servicesOf(session, await session.cluster(), stack)).items.map(({ name }) => name)
  const [name = ref] = membersNamed(stack, [ref], known)
  return await runningTasksOf(session, name)
}

function replicaOf(service: string, running: readonly Task[], index: number): Task {
  const task = running.find(({ slot }) => slot === index)
  if (task !== undefined) return task
  const message = `${service} has no running replica ${index}; it has ${running.map(({ slot }) => slot).join(', ')}`
  throw new SkeinError('ERR_SKEIN_NOT_FOUND', message, { kind: 'task', ref: `${service}.${index}` })
}
