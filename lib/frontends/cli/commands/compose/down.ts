/** `skein compose down` and `skein compose rm`. */
import type { Command } from 'commander'
import { isSkeinError } from '../../../../base/errors.js'
import { declaredVolumesOf } from '../../../../model/stacks/members.js'
import type { RemoveStackOptions } from '../../../../protocol/contract/stacks.js'
import { addSharedOptions, type WithSession } from '../../command.js'
import { type ExitCode, exitCodes } from '../../exit-codes.js'
import type { CliSession } from '../../session.js'
import { removeStacks } from '../stacks/stack-remove.js'
import { hasEnded, readDeployed } from './deployed.js'
import { confirmRemote, implicitContext, isConfirmed, yesOption } from './remote.js'

interface DownFlags {
  readonly volumes?: boolean
  readonly removeOrphans?: boolean
  readonly yes?: boolean
}

interface RmFlags {
  readonly stop?: boolean
  readonly force?: boolean
  readonly yes?: boolean
}

export function addRemovalCommands(compose: Command, withSession: WithSession): void {
  addSharedOptions(compose.command('down [service...]'))
    .description('remove services and networks; the history, images, secrets and configs stay for the next up')
    .option('-v, --volumes', 'also delete the named volumes, except external ones, and the history')
    .option('--remove-orphans', 'also remove services that are no longer in the Compose files')
    .addOption(yesOption())
    .action(withSession(down))
  addSharedOptions(compose.command('rm [service...]'))
    .description('remove stopped services; named volumes stay')
    .option('-s, --stop', 'also remove running services')
    .option('-f, --force', 'do not prompt for confirmation')
    .option('-v, --volumes', 'has no effect; anonymous volumes are always retired')
    .addOption(yesOption())
    .action(withSession(rm))
}

async function down(session: CliSession, refs: readonly string[], flags: DownFlags): Promise<ExitCode> {
  const { stack, files, services, named, orphans } = await readDeployed(session, refs)
  const leaving = [...named, ...(flags.removeOrphans ? orphans : [])]
  if (!flags.removeOrphans && orphans.length > 0)
    session.output.print(`${orphans.join(', ')}: not in the Compose files; --remove-orphans removes such services`)
  const isEntireStack = refs.length === 0 && services.every(({ name }) => leaving.includes(name))
  const declared =
    files &&
    declaredVolumesOf(
      stack,
      files.services.filter(({ name }) => named.includes(name)),
    )
  return await remove(session, stack, {
    services: isEntireStack ? undefined : services.flatMap(({ name }) => (leaving.includes(name) ? name : [])),
    // The cluster remembers the removed services' specs for the next `up`.
    keepSettings: true,
    keepHistory: !(flags.volumes && isEntireStack),
    volumes: flags.volumes && (declared ?? true),
    // Prompts only if the cluster comes from a saved context that the command line does not name.
    confirm: () => confirmRemote(session, `remove ${isEntireStack ? stack : leaving.join(', ')}`, flags).then(() => true),
  })
}

async function rm(session: CliSession, refs: readonly string[], flags: RmFlags): Promise<ExitCode> {
  const { stack, services, named } = await readDeployed(session, refs)
  const leaving = services
    .filter((service) => named.includes(service.name) && (flags.stop || hasEnded(service)))
    .map(({ name }) => name)
  if (leaving.length === 0) return reportNothingRemoved(session, `${stack} has no stopped service to remove`)
  const action = `remove ${leaving.join(', ')}`
  // A saved context that the command line does not name needs a confirmation or `--yes`, even with `--force`.
  if (implicitContext(session) !== undefined) await confirmRemote(session, action, flags)
  else if (!flags.force && !flags.yes && !(await isConfirmed(session, `This will ${action}. Continue?`)))
    return reportNothingRemoved(session, 'nothing was removed; --force removes without asking')
  return await remove(session, stack, { services: leaving, keepHistory: true })
}

/** As in Compose, removing a project that does not exist succeeds. */
async function remove(session: CliSession, stack: string, o: RemoveStackOptions): Promise<ExitCode> {
  return await removeStacks(session, [stack], o).catch((error: unknown) => {
    if (!isSkeinError(error, 'ERR_SKEIN_NOT_FOUND') || error.detail.kind !== 'stack') throw error
    return reportNothingRemoved(session, `the cluster has no stack ${stack}, so nothing was removed`)
  })
}

function reportNothingRemoved({ output }: CliSession, reason: string): ExitCode {
  output.print(reason)
  if (output.options.format !== 'table') output.value({ removed: [], configsRemoved: [], networksRemoved: [] }, [], [])
  return exitCodes.done
}
