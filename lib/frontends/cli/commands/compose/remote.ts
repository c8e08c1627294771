/**
 * Asks for confirmation before a `skein compose` command changes the cluster of a saved context that the command line does not
 * name. Compose instructions assume the local machine, and a forgotten `skein context use` must not send them to production.
 */
import { Option } from 'commander'
import { SkeinError } from '../../../../base/errors.js'
import { chosenContext } from '../../contexts.js'
import type { CliSession } from '../../session.js'

export function yesOption(): Option {
  return new Option('-y, --yes', 'do not prompt before changing the cluster of the current context')
}

/** The context in use, unless the command line names it. */
export function implicitContext({ deps, options }: CliSession): string | undefined {
  return options.context === undefined ? chosenContext(deps, options)?.name : undefined
}

/**
 * Names the cluster and asks, if the command line does not name the context.
 * @param action Such as "stop shop".
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION without a terminal or a yes
 */
export async function confirmRemote(session: CliSession, action: string, { yes }: { readonly yes?: boolean }): Promise<void> {
  const { deps, output } = session
  const context = implicitContext(session)
  if (context === undefined) return
  output.print(`this will ${action} on the cluster of context ${context}`)
  // `isTyped` means that stdin is a terminal.
  if (yes || (deps.isTyped && (await isConfirmed(session, 'Continue?')))) return
  const reason = deps.isTyped ? 'not confirmed' : `there is no terminal to ask on; add --yes or --context ${context}`
  throw new SkeinError('ERR_SKEIN_INVALID_OPTION', `${reason}; nothing was changed`, { option: 'yes' })
}

export async function isConfirmed({ deps }: CliSession, question: string): Promise<boolean> {
  deps.stderr.write(`${question} [y/N] `)
  return /^y(?:es)?$/i.test(new TextDecoder().decode(await deps.readStdin({ line: true })).trim())
}
