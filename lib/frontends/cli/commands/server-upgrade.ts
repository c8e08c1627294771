/**
 * `skein server upgrade`: backs up the cluster, then upgrades a context's servers one at a time over SSH. A context is a
 * cluster's credential and SSH targets, saved under a name on the user's machine.
 */

import { dirname, join, resolve } from 'node:path'
import type { Command } from 'commander'
import { invalidOption } from '../../../model/options.js'
import type { WithSession } from '../command.js'
import { contextsFile } from '../contexts.js'
import type { ExitCode } from '../exit-codes.js'
import { type CliSession, passphraseIn } from '../session.js'
import {
  installerFlags,
  printServerChange,
  remoteCommand,
  routedOption,
  type ServerFlags,
  serverOptions,
  withNode,
  withPlan,
} from './server.js'

export function addUpgradeCommand(program: Command, withSession: WithSession): void {
  const server = program.commands.find((command) => command.name() === 'server') as Command
  withNode(
    withPlan(
      remoteCommand(
        server,
        'upgrade',
        'back up the cluster, then upgrade one server at a time to this version of skein or a new Node version',
      ),
    ),
  )
    .option(
      '--backup <file>',
      'backup file (default: next to the contexts file); encrypted with SKEIN_PASSPHRASE or a random passphrase',
    )
    .addOption(routedOption())
    .option('--no-firewall', 'do not add ufw firewall rules for routed networks')
    .action(withSession(upgrade))
}

async function upgrade(
  session: CliSession,
  flags: ServerFlags & { readonly node?: string; readonly backup?: string },
): Promise<ExitCode> {
  const { deps } = session
  const { context, ...options } = serverOptions(session, flags)
  if (context === undefined)
    throw invalidOption('context', 'context: none is in use; skein server add user@host creates one', undefined)
  // The file name contains the time, so resuming an upgrade does not overwrite the backup made before the first server was
  // upgraded.
  const time = new Date(deps.clock.wallMs()).toISOString().replace(/[-:]|\.\d+/g, '')
  const defaultBackupPath = join(dirname(contextsFile(deps) ?? ''), 'backups', `before-upgrade-${time}.skein`)
  const backup = resolve(deps.cwd, flags.backup ?? defaultBackupPath)
  const node = flags.node && resolve(deps.cwd, flags.node)
  const { upgradeServers } = await import('../../servers/index.js')
  const change = await upgradeServers({
    ...installerFlags(flags),
    ...options,
    context,
    backup,
    node,
    passphrase: passphraseIn(deps),
  })
  return printServerChange(session, change, flags, `the context's servers run skein ${deps.version}`)
}
