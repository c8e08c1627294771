/**
 * `skein stack move`: moves a stack in Compose mode to another node, with its volumes and project files. Such a stack runs on a
 * single node, as it would under Docker Compose.
 */

import type { StackMove } from '../../../../protocol/contract/data/stack-moves.js'
import { type ExitCode, exitCodes } from '../../exit-codes.js'
import { TransferProgress } from '../../print/transfer-progress.js'
import type { CliSession } from '../../session.js'
import { printRetainedCopies } from '../data/volume-transfers.js'

interface Flags {
  readonly to: string
  readonly force?: boolean
  readonly detach?: boolean
}

export async function moveStack(
  session: CliSession,
  name: string,
  { to, force = false, detach = false }: Flags,
): Promise<ExitCode> {
  const { stacks, volumes } = await session.cluster()
  const run = async (): Promise<StackMove> => {
    using progress = new TransferProgress(session)
    const { onProgress, onWarning } = progress
    return await stacks.move(name, to, { ...session.call, force, wait: !detach, onProgress, onWarning })
  }
  const move = await run()
  const moved = [...(move.transfer?.volumes ?? []), ...move.files]
  const way = `from ${move.from} to ${move.to}${moved.length > 0 ? `, with ${moved.join(', ')}` : ''}`
  const text =
    move.from === move.to ? `${name} is on ${move.to} already` : detach ? `${name} is moving ${way}` : `✔ ${name}: moved ${way}`
  session.output.value(move, text, name)
  // Tell the user about old data that stays on the source node, which the API lists as copies of the kind `replaced`.
  if (move.transfer?.phase === 'done') {
    const { items } = await volumes.copies(session.call)
    printRetainedCopies(
      session,
      items.filter(({ kind, volumes: names }) => kind === 'replaced' && names.some((each) => moved.includes(each))),
    )
  }
  return exitCodes.done
}
