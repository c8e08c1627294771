/**
 * `skein down`: stops the skein process (peer) on this machine, with its containers and proxy. It is the opposite of `skein up`,
 * and unrelated to `docker compose down`.
 */

import type { Command } from 'commander'
import { isSkeinError, SkeinError } from '../../../base/errors.js'
import { formatOption, type WithSession } from '../command.js'
import { type ExitCode, exitCodes } from '../exit-codes.js'
import { addExamples } from '../help/examples.js'
import { type CliSession, dataDir } from '../session.js'

export function addDownCommand(program: Command, withSession: WithSession): void {
  addExamples(program, ['skein down --dir .skein'])
  program
    .command('down')
    .description(
      'stop the local peer, its containers and their proxy; keeps the data directory and volumes. To remove a stack, use skein stack rm',
    )
    .option('--dir <dir>', 'data directory of the peer (env SKEIN_DIR, default ./.skein)')
    .option('--docker <socket>', 'Docker socket (default: the one last used by skein up --keep-tasks)')
    .addOption(formatOption())
    .action(withSession(down))
}

async function down({ deps, options, output, signal }: CliSession): Promise<ExitCode> {
  const { bringDown } = await import('../../../peer/offline/down.js')
  const { docker: socket } = options as { readonly docker?: string }
  const ended = await bringDown({ dir: dataDir(deps, options), socket, usualSocket: deps.findEngine?.(), signal }).catch(
    (error: unknown) => {
      if (!isSkeinError(error, 'ERR_SKEIN_DIR_UNUSABLE')) throw error
      // Someone who has no peer here may have meant `docker compose down`.
      const message = `${error.message}. skein down stops a local peer; to remove a stack, use \`skein stack rm STACK\``
      throw new SkeinError(error.code, message, error.detail, { cause: error })
    },
  )
  const peer = ended.hasStoppedPeer ? 'the peer has stopped' : 'no peer was running'
  output.value(
    ended,
    `${peer}; containers removed: ${ended.containers.length}; proxies stopped: ${ended.proxies}`,
    ended.containers,
  )
  return exitCodes.done
}
