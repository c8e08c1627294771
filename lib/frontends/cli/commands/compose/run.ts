/**
 * `skein compose run`: runs a one-off command in a new container of one of the project's services, connected to this process's
 * stdin and output.
 */
import type { Command } from 'commander'
import { addSharedOptions, type WithSession } from '../../command.js'
import type { ExitCode } from '../../exit-codes.js'
import { collectValues } from '../../flags.js'
import { parseCommandLine } from '../../service-spec/setting.js'
import type { CliSession } from '../../session.js'
import { withStreams } from '../services/command-streams.js'
import { printRun } from '../services/service-run.js'
import { stackProgressOptions } from '../stacks/stack-progress.js'
import { addCommandOptions, type CommandFlags, commandIn, settingsOf } from './containers.js'
import { readProject } from './project.js'

interface RunFlags extends CommandFlags {
  readonly deps: boolean
  readonly entrypoint?: readonly string[]
  readonly volume?: readonly string[]
}

export function addRunCommand(compose: Command, withSession: WithSession): void {
  addCommandOptions(addSharedOptions(compose.command('run <service> [command...]')), 'allocate a TTY')
    .description('run a one-off command in a new container of a service, and exit with its exit code')
    .option('--rm', 'has no effect; the container is always removed')
    .option('--no-deps', 'do not start the services that it depends on')
    .option('--entrypoint <command>', "replace the image's entrypoint", (text) => (text === '' ? [] : parseCommandLine(text)))
    .option('-v, --volume <[source:]target[:ro]>', 'mount a volume or a path; may be repeated', collectValues)
    .action(withSession(run))
}

async function run(session: CliSession, service: string, command: readonly string[], flags: RunFlags): Promise<ExitCode> {
  const { deps } = session
  const loaded = await readProject(session, [service])
  const { stacks } = await session.cluster()
  const { deps: dependencies, entrypoint, volume: volumes } = flags
  const settings = { ...settingsOf(session, flags), dependencies, entrypoint, volumes, cwd: deps.cwd }
  // `isTyped` means that stdin is a terminal.
  const hasTerminal = flags.tty ?? (deps.isTyped && deps.stdout.isTTY)
  return await withStreams(session, { hasInput: true, hasTerminal }, async (streams) =>
    printRun(
      session,
      await stacks.run({ loaded }, service, commandIn(command), { ...stackProgressOptions(session), ...settings, ...streams }),
    ),
  )
}
