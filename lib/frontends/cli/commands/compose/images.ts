/** `skein compose pull` and `skein compose build`. */
import type { Command } from 'commander'
import type { PreparedImage } from '../../../../protocol/contract/stacks.js'
import { addSharedOptions, type WithSession } from '../../command.js'
import { type ExitCode, exitCodes } from '../../exit-codes.js'
import type { CliSession } from '../../session.js'
import { stackProgressOptions } from '../stacks/stack-progress.js'
import { readProject } from './project.js'

export function addImageCommands(compose: Command, withSession: WithSession): void {
  addSharedOptions(compose.command('pull [service...]'))
    .description('look up the newest images for the next skein compose up; nothing restarts')
    .option('--ignore-buildable', 'has no effect; images that are built are always skipped')
    .action(withSession(pull))
  addSharedOptions(compose.command('build [service...]'))
    .description('build images for the next skein compose up; nothing restarts')
    .option('--pull', 'look for newer base images')
    .option('--no-cache', 'run every step again')
    .action(withSession(build))
}

async function pull(session: CliSession, named: readonly string[]): Promise<ExitCode> {
  const loaded = await readProject(session, named)
  const { stacks } = await session.cluster()
  return print(session, await stacks.pull({ loaded }, callFor(session, named)))
}

async function build(
  session: CliSession,
  named: readonly string[],
  flags: { readonly pull?: boolean; readonly cache: boolean },
): Promise<ExitCode> {
  const loaded = await readProject(session, named)
  const { stacks } = await session.cluster()
  return print(session, await stacks.build({ loaded }, { ...callFor(session, named), pull: flags.pull, noCache: !flags.cache }))
}

function callFor(session: CliSession, named: readonly string[]) {
  return { ...stackProgressOptions(session), services: named.length > 0 ? named : undefined }
}

function print({ output }: CliSession, items: readonly PreparedImage[]): ExitCode {
  const lines = items.map(({ service, image, isNew }) =>
    isNew ? `+ ${service}: ${image}` : `= ${service} has this image already`,
  )
  if (items.some(({ isNew }) => isNew)) lines.push('skein compose up -d deploys the new images')
  if (!output.options.quiet) output.value({ items }, items.length === 0 ? 'no service has such an image' : lines, [])
  return exitCodes.done
}
