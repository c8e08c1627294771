/** `skein webhook …`: manages the URL that the cluster notifies when a problem (a built-in alert) opens or resolves. */

import type { Command } from 'commander'
import { SkeinError } from '../../../base/errors.js'
import { textOfStdin } from '../../../base/text/decode-text.js'
import type { Webhook } from '../../../protocol/contract/insight/problems.js'
import { addSharedOptions, type WithSession } from '../command.js'
import { type ExitCode, exitCodes } from '../exit-codes.js'
import { addExamples } from '../help/examples.js'
import type { CliSession } from '../session.js'

export function addWebhookCommands(program: Command, withSession: WithSession): void {
  addExamples(program, [
    'skein webhook set https://alerts.example.com/skein',
    'skein webhook test',
    'skein webhook show',
    'skein webhook rm',
  ])
  const webhook = program.command('webhook').description('manage the webhook that is notified when problems open and resolve')
  const add = (usage: string, description: string): Command => addSharedOptions(webhook.command(usage).description(description))
  add('set <url>', 'set the webhook URL; use - to read it from stdin')
    .option('--secret-stdin', 'sign messages with a secret read from stdin (after the URL, if both are read from stdin)')
    .action(withSession(set))
  add('show', 'show the webhook URL and the last delivery error').action(withSession(show))
  add('test', 'send a test message; exits 1 if the receiver does not accept it').action(withSession(test))
  add('rm', 'remove the webhook').action(withSession(remove))
}

async function set(session: CliSession, input: string, flags: { readonly secretStdin?: true }): Promise<ExitCode> {
  const { deps } = session
  deps.setTitle('skein webhook set')
  const isRead = (input === '-' || flags.secretStdin) && !deps.isTyped
  const lines = isRead ? textOfStdin(await deps.readStdin(), input === '-' ? 'url' : 'secret').split(/\r?\n/) : []
  const nextLine = (option: string): string => {
    const line = lines.shift()
    if (line) return line
    throw new SkeinError('ERR_SKEIN_INVALID_OPTION', `${option}: expected it on a line of stdin; pipe it in`, { option })
  }
  const spec = { url: input === '-' ? nextLine('url') : input, ...(flags.secretStdin && { secret: nextLine('secret') }) }
  const webhook = await (await session.cluster()).webhook.set(spec, session.call)
  session.output.value(webhook, `problems are reported to ${new URL(webhook.url).origin}; try it with skein webhook test`, [])
  return exitCodes.done
}

async function show(session: CliSession): Promise<ExitCode> {
  const webhook = await (await session.cluster()).webhook.get(session.call)
  session.output.value(webhook ?? {}, webhook === undefined ? 'no webhook is set' : linesOf(webhook), webhook?.url ?? [])
  return exitCodes.done
}

function linesOf({ url, isSigned, updatedAt, failure }: Webhook): readonly string[] {
  const failed = failure === undefined ? [] : [`failure  ✖ ${failure}`]
  return [`url      ${url}`, `signed   ${isSigned ? 'yes' : 'no'}`, `set      ${updatedAt.toISOString()}`, ...failed]
}

async function test(session: CliSession): Promise<ExitCode> {
  await (await session.cluster()).webhook.test(session.call)
  session.output.value({ delivered: true }, 'the receiver accepted the test message', [])
  return exitCodes.done
}

async function remove(session: CliSession): Promise<ExitCode> {
  await (await session.cluster()).webhook.remove(session.call)
  session.output.value({ removed: ['webhook'] }, 'the webhook is removed', [])
  return exitCodes.done
}
