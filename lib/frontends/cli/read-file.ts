import { readAtMost } from '../../features/stacks/compose/source/read-at-most.js'
import type { ReadFile } from '../../features/stacks/compose/source/referenced-files.js'
import type { CliSession } from './session.js'

/** After this time the command prints which file it is waiting for. */
const noticeAfterMs = 2_000

/** Reads a file argument; `-` is stdin. Waiting for a pipe or a terminal prints a notice, and ends on Ctrl-C or `--timeout`. */
export function fileReader({ deps, output, signal }: CliSession): ReadFile {
  return async (file, bytesMax) => {
    const printWaiting = (): void =>
      output.print(
        `waiting for ${file === '-' ? 'standard input' : file}: it is a pipe or a terminal, and is still open; press Ctrl-C to cancel`,
      )
    const cancel = deps.clock.after(noticeAfterMs, printWaiting)
    try {
      return file === '-' ? await deps.readStdin() : await readAtMost(file, bytesMax, signal)
    } finally {
      cancel()
    }
  }
}
