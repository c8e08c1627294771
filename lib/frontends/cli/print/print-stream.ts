import { abortable } from '../../../base/async/abort.js'
import { isSkeinError } from '../../../base/errors.js'
import { type ExitCode, exitCodes } from '../exit-codes.js'
import type { CliSession } from '../session.js'

/** Prints an endless stream as fast as the output accepts it. Ctrl-C ends the command without an error message. */
export async function printStream<Item>(
  { output, signal }: CliSession,
  items: AsyncIterable<Item>,
  print: (item: Item) => void,
): Promise<ExitCode> {
  try {
    for await (const item of items) {
      print(item)
      await abortable(output.ready(), signal, 'output')
    }
    signal.throwIfAborted() // an aborted stream may end without an error
    return exitCodes.done
  } catch (error) {
    if (isSkeinError(signal.reason, 'ERR_SKEIN_ABORTED')) return exitCodes.interrupted
    throw error
  }
}
