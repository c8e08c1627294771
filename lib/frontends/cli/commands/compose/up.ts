/**
 * `skein compose up`: deploys the project as a stack with Docker Compose's defaults, so stopped services start and existing
 * images are kept. Without `--detach`, it then follows the logs.
 */

import { type Command, Option } from 'commander'
import type { Stack } from '../../../../model/stacks/loaded-stack.js'
import { membersNamed } from '../../../../model/stacks/members.js'
import { addSharedOptions, type WithSession } from '../../command.js'
import type { ExitCode } from '../../exit-codes.js'
import type { CliSession } from '../../session.js'
import { showDeploy } from '../stacks/stack-deploy.js'
import { inForeground } from './foreground.js'
import { readProject } from './project.js'
import { confirmRemote, yesOption } from './remote.js'

interface UpFlags {
  readonly detach?: boolean
  readonly wait?: boolean
  readonly deps: boolean
  readonly forceRecreate?: boolean
  readonly renewAnonVolumes?: boolean
  readonly removeOrphans?: boolean
  readonly build?: boolean
  readonly pull?: 'always' | 'missing' | 'policy'
  readonly message?: string
  readonly revertAccessRules?: true
  readonly yes?: boolean
}

export function addUpCommand(compose: Command, withSession: WithSession): void {
  addSharedOptions(compose.command('up [service...]'))
    .description('deploy and start services, keeping the images that they have, and follow their logs')
    .option('-d, --detach', 'exit once the services are running, instead of following their logs')
    .option('--wait', 'the same as --detach')
    .option('--no-deps', 'do not deploy the dependencies of the named services')
    .option('--force-recreate', 'replace the containers even if nothing has changed; erases their files outside volumes')
    .option('-V, --renew-anon-volumes', 'replace the tasks, and give them new anonymous volumes')
    .option('--remove-orphans', 'remove services that are no longer in the Compose files')
    .option('--build', 'build images even if they exist')
    .option('--message <text>', 'record a note with the release, such as its commit')
    .option('--revert-access-rules', 'undo access rules that were set outside the Compose files')
    .option('--no-build', 'do not build missing images')
    .addOption(new Option('--pull <policy>', 'with always, look up each tag again').choices(['always', 'missing', 'policy']))
    .addOption(new Option('--quiet-pull').hideHelp())
    .addOption(yesOption())
    .action(withSession(up))
}

async function up(session: CliSession, named: readonly string[], flags: UpFlags): Promise<ExitCode> {
  const loaded = await readProject(session, named)
  // Prompts only if the cluster comes from a saved context that the command line does not name.
  await confirmRemote(session, `deploy ${loaded.name}`, flags)
  if (flags.detach || flags.wait) return await deploy(session, loaded, named, flags)
  const all = loaded.services.map(({ name }) => name)
  const selected = named.length === 0 ? all : membersNamed(loaded.name, named, all)
  return await inForeground(session, loaded.name, selected, () => deploy(session, loaded, named, flags))
}

async function deploy(session: CliSession, loaded: Stack, named: readonly string[], flags: UpFlags): Promise<ExitCode> {
  const { stacks } = await session.cluster()
  return await showDeploy(session, (call) =>
    stacks.deploy(
      { loaded },
      {
        ...call,
        services: named.length > 0 ? named : undefined,
        dependencies: flags.deps,
        start: true,
        // Stopped or removed services may start even if their data has been deleted since.
        allowEmpty: true,
        recreate: flags.forceRecreate,
        anonymousVolumes: flags.renewAnonVolumes ? 'renew' : 'keep',
        prune: flags.removeOrphans,
        message: flags.message,
        ...(flags.revertAccessRules && { revertAccessRules: true }),
        build: flags.build ?? 'missing',
        pull: flags.pull === 'always' ? 'always' : 'missing',
      },
    ),
  )
}
