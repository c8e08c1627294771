/** `skein events` and `skein audit`, which print or follow the cluster's event log and audit log. */

import type { Command } from 'commander'
import { namespaceOf } from '../../../model/tenants/namespace.js'
import type { ClusterEvent, EventOptions } from '../../../protocol/contract/insight/events.js'
import { addSharedOptions, allNamespacesOption, type WithSession } from '../command.js'
import { type ExitCode, exitCodes } from '../exit-codes.js'
import { addExamples } from '../help/examples.js'
import { printable } from '../print/print.js'
import { printStream } from '../print/print-stream.js'
import type { CliSession } from '../session.js'
import { type LogFlags, sinceOf } from './services/logs.js'

export function addHistoryCommands(program: Command, withSession: WithSession): void {
  addExamples(program, ['skein audit --since 24h', 'skein events --since 1h --follow'])
  addSharedOptions(
    program.command('events').description('show cluster events: changes, rollouts, task failures, node status and elections'),
  )
    .option('--since <when>', 'show events since a relative time (10m) or timestamp (2026-01-31T12:00:00Z)')
    .option('-f, --follow', 'stream new events until interrupted')
    .addOption(allNamespacesOption())
    .action(withSession(showEvents))
  addSharedOptions(
    program
      .command('audit')
      .description('show the audit log: who changed what and from where, including denied requests and exec'),
  )
    .option('--since <when>', 'show entries since a relative time (10m) or timestamp (2026-01-31T12:00:00Z)')
    .option('-f, --follow', 'stream new entries until interrupted; --format jsonl prints one object per line')
    .addOption(allNamespacesOption().hideHelp())
    .action(withSession(showAudit))
}

type Flags = Pick<LogFlags, 'since' | 'follow'>

async function showEvents(session: CliSession, flags: Flags): Promise<ExitCode> {
  const { events } = await session.cluster()
  return await showHistory(session, flags, events, (event) => textOf(event, session.options.allNamespaces))
}

async function showAudit(session: CliSession, flags: Flags): Promise<ExitCode> {
  const { audit } = await session.cluster()
  return await showHistory(session, flags, audit, ({ at, text }) => [printable(`${at.toISOString()} ${text}`)])
}

async function showHistory<Item extends Pick<ClusterEvent, 'id' | 'stale'>>(
  session: CliSession,
  flags: Flags,
  read: (o: EventOptions) => AsyncIterable<Item>,
  linesOf: (item: Item) => readonly string[],
): Promise<ExitCode> {
  const { output, signal } = session
  const options = { ...sinceOf(flags, session), follow: flags.follow ?? false, signal }
  const events = read(options)
  const print = (event: Item): void => output.value(event, linesOf(event), String(event.id))
  if (options.follow) return await printStream(session, events, print)
  const items: Item[] = []
  for await (const event of events) items.push(event)
  const stale = items.some((event) => event.stale)
  if (stale) output.printStale()
  if (output.options.format === 'json') output.value({ items, stale }, '', '')
  else for (const event of items) print(event)
  return exitCodes.done
}

function textOf(event: ClusterEvent, showsNamespace = false): readonly string[] {
  const { at, text, lines = [] } = event
  return [
    `${at.toISOString()} ${showsNamespace ? `[${namespaceOf(event)}] ` : ''}${text}`,
    ...lines.map((line) => `  | ${line}`),
  ].map(printable)
}
