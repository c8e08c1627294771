/** Wraps a command's action, so that it gets its `CliSession`. */
import type { Command } from 'commander'
import { allOptions, type WithSession } from './command.js'
import type { CliDeps } from './deps.js'
import type { ExitCode } from './exit-codes.js'
import { CliSession } from './session.js'

export function createWithSession(deps: CliDeps, finish: (code: ExitCode) => void): WithSession {
  return <Args extends readonly unknown[]>(work: (session: CliSession, ...args: Args) => Promise<ExitCode>) =>
    async (...callArgs: unknown[]): Promise<void> => {
      const command = callArgs.at(-1) as Command
      await using session = new CliSession(deps, allOptions(command))
      // commander passes the declared arguments, the options and the command. `Args` must match that declaration.
      const args = callArgs.slice(0, -1) as unknown as Args
      finish(await session.untilStopped(work(session, ...args)))
    }
}
