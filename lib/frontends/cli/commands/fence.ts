/**
 * `skein fence`: removes this node's self-fencing containers after its skein process has exited. Such a container must stop when
 * its node loses contact with the cluster, so that it never runs alongside its replacement.
 */

import type { Command } from 'commander'
import { defaultImageDriver } from '../../../model/nodes/driver-abilities.js'
import { removeGuarded } from '../../../runtime/drivers/docker/container-guard.js'
import { driverDirOf } from '../../../runtime/drivers/driver-dir.js'
import { formatOption, type WithSession } from '../command.js'
import { type ExitCode, exitCodes } from '../exit-codes.js'
import { addExamples } from '../help/examples.js'
import { type CliSession, dataDir } from '../session.js'

export function addFenceCommand(program: Command, withSession: WithSession): void {
  addExamples(program, ['skein fence --dir /var/lib/skein'])
  program
    .command('fence')
    .description('remove the self-fencing containers of a peer that has exited; intended for ExecStopPost= in a systemd unit')
    .option('--dir <dir>', 'data directory of the peer (env SKEIN_DIR, default ./.skein)')
    .addOption(formatOption())
    .action(withSession(fence))
}

async function fence({ deps, options, output }: CliSession): Promise<ExitCode> {
  const removed = await removeGuarded(driverDirOf(dataDir(deps, options), defaultImageDriver))
  output.value({ removed }, `self-fencing containers removed: ${removed.length}`, removed)
  return exitCodes.done
}
