/**
 * `skein duty`: shows an app's "duties", which are work that runs in one process at a time: leader callbacks, singletons, cron
 * jobs and locks. The FENCE column is the fencing token, which increases each time a duty is acquired.
 */

import type { Command } from 'commander'
import { SkeinError } from '../../../base/errors.js'
import type { Duty, DutyRun } from '../../../protocol/contract/apps/leases.js'
import { addSharedOptions, allNamespacesOption, type WithSession } from '../command.js'
import { type ExitCode, exitCodes } from '../exit-codes.js'
import { addExamples } from '../help/examples.js'
import { age, type Column } from '../print/print.js'
import type { CliSession } from '../session.js'

export function addDutyCommands(program: Command, withSession: WithSession): void {
  addExamples(program, ['skein duty ls', 'skein duty runs report', 'skein duty run report', 'skein duty release exporter'])
  const duty = program.command('duty').description('manage the leader work, singletons, cron jobs and locks of your apps')
  const add = (usage: string, description: string): Command => addSharedOptions(duty.command(usage).description(description))
  add('ls', 'list leader work, singletons, cron jobs and locks, and who holds them')
    .addOption(allNamespacesOption())
    .action(withSession(list))
  add('runs <name>', 'list recent runs of leader work, a singleton or a cron job').action(withSession(runs))
  add('run <name>', 'run a cron job now, in addition to its schedule').action(withSession(runNow))
  add('release <name>', 'free a name from work that ignores its abort signal').action(withSession(release))
}

function holderText({ holder, holders, slots }: Duty): string {
  if (holders === undefined) return holder?.nodeName ?? '-'
  const names = [...new Set(holders.map(({ nodeName }) => nodeName))]
  return `${names.slice(0, 3).join(', ')}${names.length > 3 ? ', …' : ''} (${holders.length} of ${slots} slots)`
}

async function list(session: CliSession): Promise<ExitCode> {
  const duties = await (await session.cluster()).duties.list(session.call)
  const nowMs = session.deps.clock.wallMs()
  const columns: readonly Column<Duty>[] = [
    { head: 'NAME', text: ({ name }) => name },
    { head: 'KIND', text: ({ kind }) => kind },
    { head: 'NODE', text: holderText },
    { head: 'SINCE', text: ({ holder }) => (holder === undefined ? '-' : `${age(holder.since, nowMs)} ago`) },
    // Each run of a cron job has its own fencing token.
    {
      head: 'FENCE',
      text: ({ holder, runs }) => String(runs.find(({ outcome }) => outcome !== 'skipped')?.fence ?? holder?.fence ?? '-'),
    },
    { head: 'WAITING', text: ({ waiting }) => String(waiting.length) },
    { head: 'SCHEDULE', text: ({ schedule }) => (schedule === undefined ? '-' : `${schedule.expression} ${schedule.timezone}`) },
    { head: 'LAST OUTCOME', text: (duty) => lastOutcome(duty, nowMs) },
  ]
  session.output.list(duties, columns, ({ name }) => name)
  return exitCodes.done
}

async function runs(session: CliSession, name: string): Promise<ExitCode> {
  const duties = await (await session.cluster()).duties.list(session.call)
  const duty = duties.items.find((each) => each.name === name)
  if (duty === undefined)
    throw new SkeinError('ERR_SKEIN_NOT_FOUND', `no duty is named ${name}; see skein duty ls`, { kind: 'duty', ref: name })
  const columns: readonly Column<DutyRun>[] = [
    { head: 'FENCE', text: ({ fence }) => String(fence) },
    { head: 'NODE', text: ({ nodeName }) => nodeName },
    { head: 'SCHEDULED', text: scheduledTimes },
    { head: 'STARTED', text: ({ startedAt }) => startedAt.toISOString() },
    { head: 'OUTCOME', text: ({ outcome, error }) => (error === undefined ? outcome : `${outcome}: ${error}`) },
  ]
  session.output.list({ ...duties, items: duty.runs }, columns, ({ fence }) => String(fence))
  return exitCodes.done
}

async function runNow(session: CliSession, name: string): Promise<ExitCode> {
  await (await session.cluster()).duties.run(name, session.call)
  session.output.value({ name }, `Requested a run of ${name}. See skein duty runs ${name}.`, name)
  return exitCodes.done
}

async function release(session: CliSession, name: string): Promise<ExitCode> {
  await (await session.cluster()).duties.release(name, session.call)
  session.output.value({ name }, `Released ${name}. The aborted work may still be running.`, name)
  return exitCodes.done
}

function scheduledTimes({ scheduledFor, skippedUntil = scheduledFor }: DutyRun): string {
  return [...new Set([scheduledFor?.toISOString(), skippedUntil?.toISOString()])].join(' to ') || '-'
}

function lastOutcome({ runs }: Duty, nowMs: number): string {
  const ended = runs.find(({ endedAt }) => endedAt !== undefined)
  if (ended?.endedAt === undefined) return runs[0]?.outcome ?? '-'
  const text = `${ended.outcome} ${age(ended.endedAt, nowMs)} ago${ended.error === undefined ? '' : `: ${ended.error}`}`
  return ended === runs[0] && !runs.some(({ outcome }) => outcome === 'running') ? text : `running; ${text}`
}
