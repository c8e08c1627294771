/** `skein compose stop`, `start` and `restart`. */
import { type Command, InvalidArgumentError, Option } from 'commander'
import { SkeinError } from '../../../../base/errors.js'
import { membersNamed } from '../../../../model/stacks/members.js'
import { stackLabel } from '../../../../model/stacks/stack-label.js'
import { addSharedOptions, type WithSession } from '../../command.js'
import { type ExitCode, exitCodes } from '../../exit-codes.js'
import type { CliSession } from '../../session.js'
import { changeServices, type StopCommand, stopCommands } from '../stacks/stack-stop.js'
import { projectName, readProject } from './project.js'
import { confirmRemote, yesOption } from './remote.js'

export function addComposeStopCommands(compose: Command, withSession: WithSession): void {
  const add = (subcommand: StopCommand): Command =>
    addSharedOptions(compose.command(`${subcommand} [service...]`).description(stopCommands[subcommand].help))
  rejectingGracePeriod(add('stop'))
    .addOption(yesOption())
    .action(
      withSession((session, services: readonly string[], flags: { readonly yes?: boolean }) =>
        change(session, 'stop', services, flags),
      ),
    )
  add('start')
    .option('--wait', 'has no effect; start always waits until the services are running')
    .action(withSession((session, services: readonly string[]) => change(session, 'start', services)))
  rejectingGracePeriod(add('restart'))
    .option('--no-deps', 'has no effect; only the named services restart')
    .action(withSession((session, services: readonly string[]) => change(session, 'restart', services)))
}

/** After the subcommand, Compose's `--timeout` is a grace period in seconds. skein's own time limit goes before the subcommand. */
function rejectingGracePeriod(command: Command): Command {
  const reject = (): never => {
    const limit = `skein compose --timeout 30s ${command.name()}`
    throw new InvalidArgumentError(`Set stop_grace_period in the Compose file instead. To limit the wait, use ${limit}.`)
  }
  command.options
    .find(({ long }) => long === '--timeout')
    ?.argParser(reject)
    .hideHelp()
  return command.addOption(new Option('-t <seconds>').argParser(reject).hideHelp())
}

async function change(
  session: CliSession,
  subcommand: StopCommand,
  refs: readonly string[],
  flags: { readonly yes?: boolean } = {},
): Promise<ExitCode> {
  const stack = await projectName(session)
  const { items, stale } = await (await session.cluster()).services.list({ labels: { [stackLabel]: stack } }, session.call)
  const deployed = items.map(({ name }) => name)
  // A stale list from a manager without a quorum may lack the stack, so pass the names on unchecked.
  const requested = stale ? refs : await resolveServiceNames(session, stack, refs, deployed)
  const missing = stale ? [] : requested.filter((name) => !deployed.includes(name))
  const names = requested.filter((name) => !missing.includes(name))
  const isEmpty = !stale && (refs.length > 0 ? names : deployed).length === 0
  if (isEmpty || (subcommand === 'start' && missing.length > 0)) return nothingDeployed(session, subcommand, stack, missing)
  // Prompts only if the cluster comes from a saved context that the command line does not name.
  if (subcommand === 'stop') await confirmRemote(session, `stop ${names.join(', ') || stack}`, flags)
  else {
    const { warnOfEdits } = await import('./edited-files.js')
    // A start includes the dependencies of the named services.
    const affected = subcommand === 'start' || names.length === 0 ? items : items.filter(({ name }) => names.includes(name))
    await warnOfEdits(session, stack, affected)
  }
  return await changeServices(session, subcommand, stack, names)
}

/** The files are read only for a name that the cluster does not know. @throws {SkeinError} ERR_SKEIN_NOT_FOUND */
async function resolveServiceNames(session: CliSession, stack: string, refs: readonly string[], deployed: readonly string[]) {
  if (refs.every((ref) => deployed.includes(`${stack}_${ref}`) || deployed.includes(ref)))
    return membersNamed(stack, refs, deployed)
  const { services, leftOut } = await readProject(session)
  return membersNamed(stack, refs, [...new Set([...deployed, ...services.map(({ name }) => name), ...leftOut])])
}

/** As in Compose, only a start fails. @throws {SkeinError} ERR_SKEIN_NOT_FOUND */
function nothingDeployed({ output }: CliSession, subcommand: StopCommand, stack: string, missing: readonly string[]): ExitCode {
  const summary = `${missing.join(', ') || stack}: not deployed`
  if (subcommand === 'start')
    throw new SkeinError('ERR_SKEIN_NOT_FOUND', `${summary}; use skein compose up -d`, { kind: 'stack', ref: stack })
  output.value({ stack, changed: [], services: [] }, `${summary}, so there is nothing to ${subcommand}`, [])
  return exitCodes.done
}
