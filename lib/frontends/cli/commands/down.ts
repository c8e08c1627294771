import type { Command } from 'commander'
import { type Act, formatOption } from '../command.js'
import { type ExitCode, exitCodes } from '../exit-codes.js'
import { dataDir, type Session } from '../session.js'

export function addDownCommand(program: Command, act: Act): void {
  program
    .command('down')
    .description('stop the peer of a directory, the containers that it has kept, and their proxy; the directory and volumes stay')
    .option('--dir <dir>', 'the data directory of that peer (env SKEIN_DIR, default ./.skein)')
    .option('--docker <socket>', "the Docker engine's socket (default: the one of the last skein up --keep-tasks)")
    .addOption(formatOption())
    .action(act(down))
}

async function down({ world, options, output, signal }: Session): Promise<ExitCode> {
  const { bringDown } = await import('../../../peer/offline/down.js')
  const { docker: socket } = options as { readonly docker?: string }
  const ended = await bringDown({ dir: dataDir(world, options), socket, usualSocket: world.findEngine?.(), signal })
  const peer = ended.hasStoppedPeer ? 'the peer has stopped' : 'no peer ran'
  output.value(
    ended,
    `${peer}; containers removed: ${ended.containers.length}; proxies ended: ${ended.proxies}`,
    ended.containers,
  )
  return exitCodes.done
}
