import type { Command } from 'commander'
import type { ClusterEvent } from '../../contract/events.js'
import { namespaceOf } from '../../model/namespace.js'
import { type Act, addSharedOptions, allNamespacesOption } from '../command.js'
import { type ExitCode, exitCodes } from '../exit-codes.js'
import { printable } from '../print.js'
import { printStream } from '../print-stream.js'
import type { Session } from '../session.js'
import { type LogFlags, sinceOf } from './logs.js'

export function addEventsCommand(program: Command, act: Act): void {
  addSharedOptions(program.command('events').description('what happened: changes, rollouts, failed tasks, nodes, elections'))
    .option('--since <when>', 'only events since, as 10m or 2026-01-31T12:00:00Z')
    .option('-f, --follow', 'go on with new events until interrupted')
    .addOption(allNamespacesOption())
    .action(act(showEvents))
}

async function showEvents(session: Session, flags: Pick<LogFlags, 'since' | 'follow'>): Promise<ExitCode> {
  const { output, signal } = session
  const options = { ...sinceOf(flags, session), follow: flags.follow ?? false, signal }
  const events = (await session.cluster()).events(options)
  const print = (event: ClusterEvent): void => output.value(event, textOf(event, session.options.allNamespaces), String(event.id))
  if (options.follow) return await printStream(session, events, print)
  const items: ClusterEvent[] = []
  for await (const event of events) items.push(event)
  const stale = items.some((event) => event.stale)
  if (stale) output.sayStale()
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
