/** `skein compose logs`. */
import type { Command } from 'commander'
import { addSharedOptions, type WithSession } from '../../command.js'
import type { CliSession } from '../../session.js'
import { addStackLogOptions, printStackLogs, type StackLogFlags } from '../stacks/stack-logs.js'
import { projectName } from './project.js'

export function addLogsCommand(compose: Command, withSession: WithSession): void {
  addStackLogOptions(addSharedOptions(compose.command('logs [service...]')))
    .description("show the logs of the project's services")
    .action(
      withSession(async (session: CliSession, services: readonly string[], flags: StackLogFlags) =>
        printStackLogs(session, await projectName(session), services, flags),
      ),
    )
}
