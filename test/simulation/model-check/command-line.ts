/** What the command lines of the two checks share. */
import { type ParseArgsOptionsConfig, parseArgs } from 'node:util'
import { messageOf } from '../../../lib/base/errors.js'
import { UsageError } from './replay.js'

/** Sets the exit code to the result of `main`, or to 2 for wrong flags. */
export async function runMain(main: () => Promise<number>): Promise<void> {
  try {
    process.exitCode = await main()
  } catch (error) {
    if (!(error instanceof UsageError)) throw error
    console.error(`${error.message}; see --help`)
    process.exitCode = 2
  }
}

/** @throws {UsageError} */
export function readFlags<const Options extends ParseArgsOptionsConfig>(options: Options) {
  try {
    return parseArgs({ options }).values
  } catch (error) {
    throw new UsageError(messageOf(error))
  }
}
